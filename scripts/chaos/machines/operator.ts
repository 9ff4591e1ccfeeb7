/** An operator who knows the manual's commands, repeats one that was interrupted, and types the remedies of `doctor`. */
import type { Finding } from '../../../src/protocol/health.ts';
import type { Machine, Outcome } from '../../../test/e2e/containers/machines.ts';
import { pause, waitFor, within } from '../../../test/support/lab/wait.ts';
import { announcedLoss } from './ledger.ts';
import { COMMANDS, PATIENCE_MS, RESTORE, type Scene, UPGRADE } from './scene.ts';
import { resubscribe, SLOT, unsubscribe } from './subscriber.ts';

/** Holds the process id of the shell that runs the operator's command. */
export const COMMAND_PID = '/run/lock/operator.pid';
/** The cluster gets this long to mend a finding by itself, and after each remedy. */
const GRACE_MS = 30_000;
const OVERLOADED = 'too little processor time';
const LOOK_MS = 8000;
/** Remedies that give something up, or need a terminal. */
const NOT_TYPED = /^Only if| -W$|edit-config shop$|journalctl/;
/** An error's remedy that gives nothing up but a rollback. */
const ADVICE =
  /(?:run|with) (?:sudo )?tenurectl ((?:upgrade|backup restore --in-place) --finish|restart --rolling(?: --pending)?)/;
/** The commands that may promote another member without a switchover. */
const PROMOTES = /tenurectl (--strict )?(recover|failover)\b|--rollback --force/;
/** What the plan of `recover` says if the machine that kept the data for a rollback is lost. */
const ENDED_BY_RECOVERY = [
  [UPGRADE, /The major upgrade (is finished, and cannot|or its rollback is given up)/],
  [RESTORE, /The restore in place is finished, and cannot/],
] as const;
const CONSUMER_WARNING = new RegExp(`[Ll]ogical (consumer|slot)|\\b${SLOT}\\b`);

export interface Attempt {
  /** Default: a standby's machine. */
  readonly on?: Machine;
  /** The error of a repeated command whose work is done. */
  readonly done?: RegExp;
  /** A refusal that the manual gives for this situation. The caller gets its text. */
  readonly refusal?: RegExp;
  /** A refusal that ends by itself. */
  readonly early?: RegExp;
  /** The arguments of a command to run before each repetition. */
  readonly cleanup?: string;
}

interface Diagnosis {
  readonly findings: readonly Finding[];
  readonly unchecked: readonly { readonly member: string | null; readonly reason: string }[];
}

const nameOf = ({ id, member, subject }: Finding): string =>
  [id, member, subject].filter(Boolean).join(' ');
const lastLines = (text: string): string => text.split('\n').slice(-4).join('\n    ');

export class Operator {
  readonly #scene: Scene;
  /** When each finding was first seen or last treated. */
  #waiting = new Map<string, number>();

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** Types a line, and takes note of what its plan announces. */
  async type(machine: Machine, line: string): Promise<Outcome> {
    const { report, clients, cues, failovers } = this.#scene;
    report.say(`${machine.name}$ ${line.replace(/--token \S+/, '--token …')}`);
    cues.dispatchEvent(new Event('command'));
    if (PROMOTES.test(line)) failovers.expect({ what: line, machines: [], endsLeases: true });
    const outcome = await within(
      PATIENCE_MS * 1.5,
      machine.type(`echo $$ > ${COMMAND_PID}; trap 'rm -f ${COMMAND_PID}' EXIT\n${line}`),
    );
    if (outcome === undefined) throw new Error(`${line} does not end`);
    const { code, output } = outcome;
    report.detail(output);
    if (code !== 0) report.say(`  exit code ${code}: ${lastLines(output)}`);
    const loss = announcedLoss(output);
    if (loss !== undefined) clients.ledger.allowLossFrom(loss - Date.now() + performance.now());
    if (/ (upgrade|restore|recover) /.test(line) && CONSUMER_WARNING.test(output))
      this.#scene.subscriberWarned = true;
    for (const [id, command] of Object.entries(COMMANDS))
      if (code === 0 && line.includes(`${command} --finish`)) this.#scene.intended.delete(id);
    for (const [id, text] of ENDED_BY_RECOVERY)
      if (text.test(output)) this.#scene.intended.delete(id);
    return outcome;
  }

  /** Runs `tenurectl` until it succeeds. Without a fault it must do so at once. @returns its output */
  async ctl(args: string, { on, done, refusal, early, cleanup }: Attempt = {}): Promise<string> {
    const scene = this.#scene;
    let end: number | undefined;
    for (;;) {
      const machine = on ?? scene.member('standby');
      const { code, output } = await this.type(machine, `sudo tenurectl --strict ${args}`);
      if (code === 0 || refusal?.test(output) || (end !== undefined && done?.test(output)))
        return output;
      const advice = ADVICE.exec(lastLines(output))?.[1];
      const isAdvised = advice !== undefined && !args.startsWith(advice);
      if (end === undefined && !scene.fault && !isAdvised && !early?.test(output))
        scene.report.violation(`tenurectl ${args} failed without a fault: ${lastLines(output)}`);
      await scene.fault?.over;
      end ??= performance.now() + PATIENCE_MS;
      if (performance.now() > end)
        throw new Error(`tenurectl ${args} keeps failing: ${lastLines(output)}`);
      if (isAdvised) {
        const other = scene.members.find((one) => one !== on) ?? machine;
        if ((await this.type(other, `sudo tenurectl ${advice} --force`)).code === 0) continue;
      }
      await pause(LOOK_MS);
      await this.#treat(['failover.unfinished-maintenance', 'certificates.rotation-unfinished']);
      if (cleanup) await this.type(machine, `sudo tenurectl ${cleanup}`);
    }
  }

  /** Follows `doctor` until it finds nothing but the operator's own work. */
  async restoreHealth(): Promise<void> {
    const end = performance.now() + PATIENCE_MS;
    for (;;) {
      await this.#awaitStandbys();
      const problems = await this.#treat([]);
      if (problems.length === 0) return;
      if (performance.now() > end)
        throw new Error(
          `doctor's remedies do not lead to a healthy cluster:\n  ${problems.join('\n  ')}`,
        );
      await pause(LOOK_MS);
    }
  }

  /** `doctor` costs the machines much more than this query. */
  async #awaitStandbys(): Promise<void> {
    const scene = this.#scene;
    const sql = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'";
    const bothStream = async (): Promise<boolean> =>
      (await scene.clients.query(scene.member('primary'), 5432, sql)).length === 2;
    await waitFor('two standbys', GRACE_MS, bothStream, 2000).catch(() => {});
  }

  /** Runs `doctor`, and applies the remedy that is most overdue. @returns the problems */
  async #treat(ignored: readonly string[]): Promise<string[]> {
    const scene = this.#scene;
    const { output } = await scene
      .member('primary')
      .type('sudo timeout 90 tenurectl doctor -f json');
    const json = /^\{.*\}$/ms.exec(output)?.[0];
    if (json === undefined) return [`doctor failed: ${output}`];
    const diagnosis = JSON.parse(json) as Diagnosis;
    const findings = diagnosis.findings.filter(
      ({ id, member }) =>
        !scene.intended.has(id) && !ignored.includes(id) && !scene.away.has(member ?? ''),
    );
    const now = performance.now();
    const isAnnounced = ({ id }: Finding): boolean =>
      scene.subscriberWarned && id === 'slots.logical-unusable';
    const since = (finding: Finding): number =>
      this.#waiting.get(nameOf(finding)) ?? (isAnnounced(finding) ? 0 : now);
    this.#waiting = new Map(findings.map((one) => [nameOf(one), since(one)]));
    const problems = [
      ...findings.map((one) => `${nameOf(one)}: ${one.problem}`),
      ...diagnosis.unchecked.map(
        ({ member, reason }) => `not checked on ${member ?? 'the cluster'}: ${reason}`,
      ),
    ];
    scene.report.detail(`doctor: ${problems.join('\n  ') || 'clean'}`);
    const [oldest] = findings.toSorted((one, other) => since(one) - since(other));
    if (oldest !== undefined && now - since(oldest) > GRACE_MS) {
      await this.#apply(oldest).catch((error: Error) => scene.report.say(error.message));
      this.#waiting.set(nameOf(oldest), performance.now());
    }
    // On a busy host, some of doctor's checks time out however often it runs.
    if (findings.length > 0 || !problems.some((one) => one.includes(OVERLOADED))) return problems;
    scene.report.say(
      `doctor finds nothing, but the host is too busy for ${problems.length} of its checks`,
    );
    return [];
  }

  async #apply(finding: Finding): Promise<void> {
    const scene = this.#scene;
    scene.report.say(`doctor: ${nameOf(finding)}: ${finding.problem}`);
    const machine =
      scene.members.find(({ name }) => name === finding.member) ?? scene.member('primary');
    for (const { text, command } of finding.remedy) {
      if (/stop (its|the) consumer/i.test(text)) await unsubscribe(scene);
      if (command !== null && !NOT_TYPED.test(text) && !NOT_TYPED.test(command))
        await this.type(machine, `yes | ${command}`);
      if (/resynchronize (its|the) consumer/i.test(text)) await resubscribe(scene);
      if (finding.id === 'etcd.no-quorum' && text.includes('tenurectl recover'))
        await this.#recover();
    }
    // The machines that can return have been started, so the last step of its runbook is left.
    if (finding.id === 'failover.isolated') await this.#recover();
  }

  /** The command refuses on a survivor that has less WAL than another. */
  async #recover(): Promise<void> {
    for (const machine of this.#scene.members)
      if ((await this.type(machine, 'sudo tenurectl recover --force')).code === 0) return;
  }
}
