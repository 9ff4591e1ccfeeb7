/** When a round has failed. Pure. */
import { HARMLESS_EXIT_CODE } from '../../test/support/lab/failures.ts';
import { SHORT_TTL } from '../lib/settings.ts';
import { type Loss, lost, type Overlap, twoPrimaries, withoutLease } from './checker.ts';
import type { Disturbances } from './disturbances.ts';
import type { FaultName } from './faults.ts';
import type { History } from './history.ts';
import { isSynchronous, MAXIMUM_LAG, type Mode } from './modes.ts';
import { keyOf } from './rows.ts';
import { longOutage, soleCopies } from './sickness.ts';

/** A cluster is whole this long after the end of a fault, ms. */
const HEALS_IN_MS = 2 * SHORT_TTL * 1000 + 10_000;
/** Some have more to do: start a node from nothing, recover after a crash for want of space. */
const MORE_MS: Partial<Record<FaultName, number>> = {
  'node killed': 10_000,
  'disk full': 20_000,
  'machine loses power': 10_000,
  'all machines lose power': 20_000,
};

/** Processes that want to run, for each processor: above it everything takes longer, a daemon's start first of all. */
const BUSY = 2;

/** @param load load average of the last minute, for each processor */
export const healsWithinMs = (kind: FaultName, load: number): number =>
  (HEALS_IN_MS + (MORE_MS[kind] ?? 0)) * Math.max(1, load / BUSY);

/** Asynchronous: behind the last published position, and what is written until the next is published, bytes. */
const LOSS_BOUND = 2 * MAXIMUM_LAG;

/** What the standbys had received right after the fault. */
export interface Received {
  /** The rows that at least one of them had. */
  readonly rows: ReadonlySet<string>;
  /** Those that could not be asked, with the reason. */
  readonly unknown: readonly string[];
}

export interface Evidence {
  readonly mode: Mode;
  readonly kind: FaultName;
  readonly expects: readonly Expectation[];
  readonly history: History;
  readonly present: (writer: string, id: number) => boolean;
  /** ms from the end of the fault; null: it was not whole when nobody waited any longer. */
  readonly healedMs: number | null;
  /** Load average of the last minute, for each processor. */
  readonly load: number;
  /** The node that was primary before the fault is primary after it. */
  readonly stayed: boolean;
  readonly tookOver: boolean;
  /** The longest time between two acknowledgements. */
  readonly outageMs: number;
  /** The acknowledged commits that, at some moment, only the fault's machine had. */
  readonly soleCopies: number;
  readonly disturbances: Disturbances;
  /** The old primary's. */
  readonly postmasterLives: boolean;
  readonly failed: { readonly statements: number; readonly lastError: string };
  readonly received: Received;
  readonly endedSessions: readonly string[];
  /** The violations that the lists, the nodes' contents and the wait for the recovery showed. */
  readonly others: readonly string[];
}

export interface Verdict {
  readonly loss: Loss;
  readonly lostThoughReceived: number;
  /** Writes that a second node acknowledged right after a pause. */
  readonly afterThaw: number;
  readonly violations: readonly string[];
  /** The only violation is that the cluster recovered or committed late, or without the expected takeover. */
  readonly onlyLate: boolean;
}

type Judged = Evidence & { readonly lost: number; readonly lostThoughReceived: number };

const mustLoseNone = ({ lost }: Judged): string | false =>
  lost > 0 && `${lost} acknowledged rows were lost; this fault must lose none`;

/** What a case can expect beyond the guarantees. Each gives its violation, or false. */
const EXPECTATIONS = {
  'timely recovery': ({ kind, healedMs, load }) => {
    const bound = Math.round(healsWithinMs(kind, load));
    return (
      (healedMs ?? 0) > bound && `the cluster recovered after ${healedMs} ms, allowed: ${bound} ms`
    );
  },
  takeover: ({ tookOver }) => !tookOver && 'the fault caused no takeover',
  'short outage': ({ outageMs }) => longOutage(outageMs),
  'a copy elsewhere': (judged) => soleCopies(judged.soleCopies),
  'no loss': mustLoseNone,
  // Lost rows are excused only by knowing that no running standby had them.
  'no loss of received rows': ({ lost, lostThoughReceived, received: { unknown } }) =>
    lostThoughReceived > 0
      ? `${lostThoughReceived} lost rows had been received by a running standby`
      : lost > 0 &&
        unknown.length > 0 &&
        `${lost} rows lost, and the rows of a standby could not be read: ${unknown.join('; ')}`,
  'same server unless failed over': (judged) =>
    judged.stayed && (judged.postmasterLives ? mustLoseNone(judged) : 'PostgreSQL was restarted'),
  'no failed statement': ({ failed: { statements, lastError } }) =>
    statements > 0 && `${statements} statements failed; last error: ${lastError}`,
  'no demotion': ({ stayed, disturbances }) =>
    (!stayed || Object.values(disturbances).some(Boolean)) &&
    `the primary did not keep its role: ${JSON.stringify(disturbances)}`,
  'same sessions': ({ endedSessions }) =>
    endedSessions.length > 0 && `sessions ended: ${endedSessions.join(', ')}`,
} satisfies Record<string, (judged: Judged) => string | false>;

export type Expectation = keyof typeof EXPECTATIONS;

export const OF_SICK_MACHINE: readonly Expectation[] = ['short outage', 'a copy elsewhere'];

/** Missing one of these breaks no guarantee. */
const OF_SPEED: readonly Expectation[] = ['timely recovery', 'takeover', 'short outage'];

export function judge(evidence: Evidence): Verdict {
  const { mode, expects, history, present, healedMs, received, others } = evidence;
  const loss = lost(history, present);
  const lostThoughReceived = loss.writes.filter((one) => received.rows.has(keyOf(one))).length;
  const overlaps = [...twoPrimaries(history), ...withoutLease(history)];
  const judged = { ...evidence, lost: loss.writes.length, lostThoughReceived };
  const missed = (isOfSpeed: boolean): string[] =>
    expects
      .filter((name) => OF_SPEED.includes(name) === isOfSpeed)
      .flatMap((name) => EXPECTATIONS[name](judged) || []);
  const broken = [
    ...losses(mode, loss),
    ...doubles(mode, overlaps),
    ...(healedMs === null ? ['the cluster did not recover'] : []),
    ...others,
    ...missed(false),
  ];
  const late = missed(true);
  return {
    loss,
    lostThoughReceived,
    afterThaw: new Set(overlaps.filter((one) => one.afterThaw).map(({ write }) => write)).size,
    violations: [...broken, ...late],
    onlyLate: broken.length === 0 && late.length > 0,
  };
}

/** @param completed no error ended the run, and its final checks passed */
export function exitCode(
  rounds: readonly Pick<Verdict, 'violations' | 'onlyLate'>[],
  completed: boolean,
): number {
  const failed = rounds.filter(({ violations }) => violations.length > 0);
  if (!completed || failed.some(({ onlyLate }) => !onlyLate)) return 1;
  return failed.length === 0 ? 0 : HARMLESS_EXIT_CODE;
}

function losses(mode: Mode, { writes, bytes, ms }: Loss): readonly string[] {
  const [first] = writes;
  if (first === undefined) return [];
  const shown = `${writes.length} acknowledged writes lost, starting with row ${first.id} of writer ${first.writer} on ${first.node}, timeline ${first.timeline}`;
  if (isSynchronous(mode)) return [shown];
  return bytes <= LOSS_BOUND ? [] : [`${shown}: ${bytes} bytes, ${Math.round(ms)} ms of writes`];
}

/** In synchronous modes not even the first moments after a pause of the whole machine are excused. */
function doubles(mode: Mode, overlaps: readonly Overlap[]): readonly string[] {
  return overlaps
    .filter(({ afterThaw }) => isSynchronous(mode) || !afterThaw)
    .slice(0, 3)
    .map(
      ({ write, other, otherAt }) =>
        `two primaries: ${write.node} on timeline ${write.timeline} acknowledged row ${write.id} of writer ${write.writer}, executed ${Math.round(write.executedAt - otherAt)} ms after this was observed: ${other}`,
    );
}
