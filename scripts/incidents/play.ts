/** Plants one incident, acts on its messages as an operator would, and reports what was wrong with them. */
import { messageOf } from '../../src/base/errors.ts';
import { subjectOf } from '../../src/notify/format.ts';
import { keyOf } from '../../src/notify/incidents.ts';
import { CHANGES_NOTHING } from '../../test/health/typed-remedies.ts';
import { pause, waitFor } from '../../test/support/lab/index.ts';
import type { Receiver } from '../../test/support/lab/receiver.ts';
import type { Fault, Heal, Incident } from './catalogue.ts';
import { socketOf } from './control.ts';
import {
  FIRST_MESSAGE_MS,
  isDestructive,
  judge,
  type Observed,
  type Step,
  stepsOf,
} from './judge.ts';
import type { Scene } from './scene.ts';
import { typeOn } from './shell.ts';

type Received = Receiver['messages'][number];

/** A late message still shows what it would have said. */
const LATE_MS = FIRST_MESSAGE_MS + 20_000;
const ALL_CLEAR_MS = 180_000;
/** The application writes four times a second, and gives up on a machine after 3 s. */
const WRITES_MS = 5000;

export const textOf = (message: Received): string =>
  [subjectOf(message), ...message.details.map((line) => `    ${line}`)].join('\n');

/** The last message of each incident that still lacks its all-clear. */
export function openIn(messages: readonly Received[]): Received[] {
  const about = messages.filter(({ finding }) => finding !== undefined);
  const latest = new Map(about.map((one) => [keyOf(one.finding ?? {}), one]));
  return [...latest.values()].filter(({ state }) => state !== 'cleared');
}

/** The catalogue hits one machine several times in an hour. The message then says for how long its all-clear is held back. */
export function allClearMs(messages: readonly Received[]): number {
  const minutes = messages.map((one) => /has been gone for (\d+) minutes/.exec(textOf(one))?.[1]);
  return ALL_CLEAR_MS + 60_000 * Math.max(0, ...minutes.map((one) => Number(one ?? 0)));
}

export class Play {
  readonly #scene: Scene;
  readonly #say: (text: string) => void;
  readonly #earlier: ReadonlySet<string>;
  readonly #failures: string[] = [];
  #plantedAt = performance.now();
  #shown = 0;

  constructor(scene: Scene, say: (text: string) => void) {
    this.#scene = scene;
    this.#say = say;
    this.#earlier = new Set(scene.receiver.messages.map(({ id }) => id));
  }

  /** If a sender dies just after a delivery, another member repeats the message, which belongs to the previous incident. */
  get #messages(): Received[] {
    return this.#scene.receiver.messages.filter(({ id }) => !this.#earlier.has(id));
  }

  /**
   * @param lastsMs how long the fault stays after its first message, and how long maintenance must stay silent after its end
   * @returns one sentence for each broken rule
   */
  async run({ fault, plant }: Incident, lastsMs: number): Promise<string[]> {
    const scene = this.#scene;
    const roles = await scene.roles();
    const heal = await plant(roles, scene);
    this.#plantedAt = performance.now();
    this.#note(
      `planted; the primary was ${roles.primary.name}, and the standby is ${roles.standby.name}`,
    );
    if (fault) await this.#until('a message', LATE_MS, () => this.#messages.length > 0);
    const firstAt = this.#messages[0]?.arrivedAt ?? performance.now();
    await pause(Math.max(lastsMs, WRITES_MS));
    // A failover's message may come before the checks know what is still wrong, and only that gets an all-clear.
    const hasFinding = (): boolean => this.#messages.some(({ finding }) => finding !== undefined);
    if (fault) await this.#until('a message with a finding', FIRST_MESSAGE_MS, hasFinding);
    const status = await scene.status().catch(() => undefined);
    const open = (status?.health?.findings ?? []).filter(
      (one) => !one.silenced && !one.maintenance,
    );
    this.#note(`open findings: ${open.map(({ id }) => id).join(', ') || 'none'}`);
    if (fault) await this.#end(fault, heal, status?.leader?.name);
    await scene.quiet().catch((error: unknown) => this.#failures.push(messageOf(error)));
    this.#note('the cluster has no findings');
    // A message that was due and has arrived since is counted as a message, and must not count twice.
    const told = new Set(this.#messages.flatMap(({ findings = [] }) => findings.map(keyOf)));
    const observed: Observed = {
      messages: this.#messages.map((one) => ({ ...one, afterMs: one.arrivedAt - this.#plantedAt })),
      names: fault?.names.map((role) => roles[role].name) ?? [],
      couldWrite: scene.writer.within(firstAt, firstAt + WRITES_MS).length > 0,
      primary: status?.leader?.name,
      untold: open.filter((one) => !told.has(keyOf(one))).map(({ id }) => id),
    };
    return [...judge(fault, observed), ...this.#failures];
  }

  async #end(fault: Fault, heal: Heal, primary: string | undefined): Promise<void> {
    const { endedBy, needsDeletion, leaves } = fault;
    const steps = this.#messages
      .flatMap(stepsOf)
      .filter((step) => step.command !== null && (needsDeletion || !isDestructive(step)));
    const { looks = [], changes = [] } = Object.groupBy(steps, ({ command }) =>
      CHANGES_NOTHING.test(command ?? '') ? 'looks' : 'changes',
    );
    await this.#type(looks, primary);
    const isHealed = endedBy === 'hand' || changes.length === 0;
    if (isHealed && endedBy === 'commands') this.#failures.push('No command changes anything.');
    if (isHealed) await heal();
    await this.#type(changes, primary);
    this.#note(isHealed ? 'healed' : 'the remedies are typed');
    if (leaves !== undefined) return await this.#silence(leaves);
    const isClear = (): boolean => openIn(this.#messages).length === 0;
    if ((await this.#until('the all-clear', allClearMs(this.#messages), isClear)) || isHealed)
      return;
    this.#failures.push('The remedy did not end the fault.');
    await heal();
    await this.#until('the all-clear', allClearMs(this.#messages), isClear);
  }

  /** Types each command on the machine that its step names. */
  async #type(steps: readonly Step[], primary: string | undefined): Promise<void> {
    const scene = this.#scene;
    const typed = new Set<string>();
    for (const { text, command } of steps) {
      if (command === null) continue;
      const isLocal = /systemctl|journalctl|# on |\bdu\b|\bps\b/.test(command);
      const named = isLocal ? /\bdb\d\b/.exec(`${text} ${command}`)?.[0] : undefined;
      const machine = scene.machine(named ?? primary) ?? scene.site.machines[0];
      const line = `${machine.name}$ ${command}`;
      if (scene.off.has(machine) || typed.has(line)) continue;
      typed.add(line);
      const { code, text: output } = await typeOn(machine, command, socketOf(scene.site.lab));
      // doctor exits with 1 when it finds an error.
      const isFine = code === 0 || (code === 1 && /tenurectl doctor/.test(command));
      this.#note(isFine ? line : `${line}\n${output}`);
      if (!isFine) this.#failures.push(`This remedy exited with ${code}: ${command}`);
    }
  }

  async #silence(id: string): Promise<void> {
    const isTold = (): boolean =>
      this.#messages.flatMap(({ findings = [] }) => findings).some((one) => one.id === id);
    if (!(await this.#until(id, ALL_CLEAR_MS, isTold)))
      this.#failures.push(`No message had ${id}.`);
    await this.#scene.silenceOnceFound(id);
  }

  #until(what: string, ms: number, condition: () => boolean): Promise<boolean> {
    return waitFor(what, ms, condition, 250).catch(() => {
      this.#note(`waited in vain for ${what}`);
      return false;
    });
  }

  /** Prints the messages that have arrived since the last note, and then the note. */
  #note(text: string): void {
    const time = (at: number): string =>
      `${((at - this.#plantedAt) / 1000).toFixed(1).padStart(6)} s`;
    for (const message of this.#messages.slice(this.#shown))
      this.#say(`${time(message.arrivedAt)}  from ${message.sender}: ${textOf(message)}`);
    this.#shown = this.#messages.length;
    this.#say(`${time(performance.now())}  ${text}`);
  }
}
