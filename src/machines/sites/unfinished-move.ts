/**
 * Ends a `switchover-site` whose command has died, by running that command again. The command promotes a site only if
 * that site has the other's shutdown checkpoint. Two commands may run at once, even in opposite directions, and at most
 * one of them promotes a site.
 */
import { packageFile } from '../../base/assets.ts';
import { clock } from '../../base/clock.ts';
import { lastLines, run } from '../../postgres/exec/run.ts';
import type { Layout } from '../layout.ts';
import type { Side } from './report.ts';
import { isMoveUnfinished } from './roles.ts';

/**
 * How long a site waits before it resumes the move. A command that still runs promotes the target within about a
 * second. The former primary site waits less, so that the two sites do not step in together.
 */
const WAIT_MS = { source: 10_000, target: 30_000, most: 300_000 };
const STALL_SECONDS = 60;
const RUN_MS = 10 * 60_000;

/** The site that a move leads to: the recorded target, or else the site that did not lead last. */
export function targetOf(own: Side, other: Side, begun: string | undefined): string {
  const ledHere = own.leads === other.leads ? own.term > other.term : own.leads;
  return begun ?? (ledHere ? other.scope : own.scope);
}

/** Decides when an interrupted move is resumed, and in which direction. Pure. */
export class MoveSchedule {
  #since: number | null = null;
  #attempts = 0;

  /** @returns the target of an attempt that is due now, or null */
  due(own: Side, other: Side | null, begun: string | undefined, now: number): string | null {
    if (other !== null && !isMoveUnfinished(own, other)) this.#attempts = 0;
    // The source's shutdown may take minutes, and no command can go on before both leaders run as standbys.
    const isStalled =
      other !== null &&
      isMoveUnfinished(own, other) &&
      [own, other].every(({ server }) => server?.inRecovery);
    this.#since = isStalled ? (this.#since ?? now) : null;
    if (other === null || this.#since === null) return null;
    const firstMs = own.term > other.term ? WAIT_MS.source : WAIT_MS.target;
    // Each direction gets one attempt before the pauses grow.
    const pauseMs = Math.min(WAIT_MS.most, firstMs * 2 ** Math.floor(this.#attempts / 2));
    if (now - this.#since < pauseMs) return null;
    const forwards = targetOf(own, other, begun);
    const back = forwards === own.scope ? other.scope : own.scope;
    this.#since = null;
    return this.#attempts++ % 2 === 0 ? forwards : back;
  }
}

/** Never rejects. */
export async function resumeMove(
  layout: Layout,
  target: string,
  log: (line: string) => void,
): Promise<void> {
  log(`the move of the primary site was interrupted; making ${target} the primary site`);
  const options = ['--resume', '--force', `--to=${target}`, `--timeout=${STALL_SECONDS}`];
  const { exitCode, stderr, notStarted } = await run({
    file: packageFile('bin/tenurectl') ?? 'tenurectl',
    args: ['-c', layout.tenure, 'switchover-site', ...options],
    env: process.env.TENURE_NODE ? { TENURE_NODE: process.env.TENURE_NODE } : {},
    clock,
    timeoutMs: RUN_MS,
  });
  const cause = notStarted ? `: ${notStarted}` : lastLines(stderr);
  log(exitCode === 0 ? `the move to ${target} has ended` : `the move to ${target} failed${cause}`);
}
