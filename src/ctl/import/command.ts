/** `import`: connects the work in src/importer to the cluster's leader, the terminal and signals. */
import type { Clock } from '../../base/clock.ts';
import { mayLead } from '../../core/election/candidacy.ts';
import type { Upstream } from '../../core/model/model.ts';
import { upstreamOf } from '../../core/situation.ts';
import type { ClusterSlot } from '../../importer/job.ts';
import type { ImportRequest } from '../../importer/request.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Session } from '../../procedures/session.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { addressOf } from '../member-selection.ts';

export type RunImport = (request: ImportRequest, operator: TerminalOperator) => Promise<void>;

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

class TerminalOperator {
  readonly clock: Clock;
  readonly terminal: Terminal;
  readonly stop = new AbortController();
  readonly #session: Session;
  readonly #force: boolean;

  constructor(session: Session, force: boolean) {
    this.clock = session.clock;
    this.terminal = session.terminal;
    this.#session = session;
    this.#force = force;
  }

  async leader(): Promise<Upstream> {
    const leader = addressOf(await this.#session.store.read(), {});
    if (leader === null) throw new CtlError(`cluster ${this.#session.scope} has no leader`);
    return leader;
  }

  /** A typing error must neither start an outage nor discard hours of copying. */
  async approved(word: string, effect: string): Promise<void> {
    const question = `Type "${word}" to ${effect}, or press Ctrl-C to cancel`;
    let approved = this.#force;
    while (!approved) approved = (await this.terminal.ask(question)) === word;
  }

  async slot(name: string): Promise<ClusterSlot> {
    const { members, leader, config, status } = await this.#session.store.read();
    const primary = members.filter((one) => one.name === leader?.name);
    const standbys = members.filter((one) => one.name !== leader?.name);
    const tenure = config.kind === 'valid' ? config.values.tenure : undefined;
    return {
      members: [...primary, ...standbys].flatMap((one) => upstreamOf(one) ?? []),
      kept: !/^(false|off|no|0)$/i.test(String(Object(tenure).keep_logical_slots)),
      lacking: standbys
        .filter((one) => mayLead(one) && !one.tenure?.usableSlots?.includes(name))
        .map((one) => one.name),
      forked: status.logical?.primary !== leader?.name || status.logical?.forks[name] !== undefined,
    };
  }
}

export async function importCommand(
  session: Session,
  runImport: RunImport,
  request: ImportRequest,
  force: boolean,
): Promise<void> {
  const operator = new TerminalOperator(session, force);
  // Further signals are ignored: the cleanup that follows has its own time limit.
  const cancel = (signal: string): void =>
    operator.stop.abort(new CtlError(`cancelled by ${signal}`));
  for (const signal of SIGNALS) process.on(signal, cancel);
  try {
    await runImport(request, operator);
  } finally {
    for (const signal of SIGNALS) process.off(signal, cancel);
  }
}
