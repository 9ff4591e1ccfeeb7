/**
 * Counts commits whose wait for standbys was ended by a cancel or a terminated backend. They are visible, their clients
 * were warned, and a failover may lose them (field D38, promise P2). PostgreSQL does not count them, so the waiting
 * backends of consecutive HA cycles are compared.
 */
import type { Unconfirmed } from '../model/cluster.ts';
import type { SqlFacts } from '../model/server.ts';
import { includesName, parseRequirement } from './quorum.ts';

/** A commit that is waiting for standbys, or has just stopped waiting. */
interface Wait {
  readonly id: string;
  /** Lower bound of the commit's LSN: the flush LSN in the last cycle before it waited. */
  readonly low: number;
  /** Upper bound of the commit's LSN: the flush LSN when it was first seen waiting. */
  readonly high: number;
  /** Too few standbys were connected to confirm it when it was last seen waiting. */
  readonly alone: boolean;
}

export interface WaitMemory {
  /** The synchronous_standby_names under which these waits were observed. */
  readonly names: string;
  /** The primary's flush LSN in the last HA cycle. */
  readonly flushed: number;
  readonly waiting: readonly Wait[];
  /** The waits that ended between the last two HA cycles. */
  readonly ended: readonly Wait[];
  /** The cancelled waits whose commits are still unconfirmed; null if there are none. */
  readonly total: Pick<Unconfirmed, 'lsn' | 'count'> | null;
}

export const NO_WAITS: WaitMemory = {
  names: '',
  flushed: 0,
  waiting: [],
  ended: [],
  total: null,
};

/** The LSN that enough standbys have flushed; null if too few are connected or no fixed set is required. */
export function confirmedLsn(sql: SqlFacts): number | null {
  const required = parseRequirement(sql.synchronousStandbyNames);
  if (required === null || required.count === 0) return null;
  const byName = new Map<string, number>();
  for (const { applicationName, state, flushLsn } of sql.walSenders) {
    if (state !== 'streaming' || flushLsn === null) continue;
    if (!includesName(required.names, applicationName)) continue;
    const name = applicationName.toLowerCase();
    byName.set(name, Math.max(flushLsn, byName.get(name) ?? 0));
  }
  const flushed = [...byName.values()].sort((one, other) => other - one);
  return flushed[required.count - 1] ?? null;
}

/** @param published the total in etcd for this primary's timeline, used when none is remembered */
export function rememberWaits(
  before: WaitMemory,
  sql: SqlFacts,
  published: Unconfirmed | null,
): WaitMemory {
  const names = sql.synchronousStandbyNames;
  const flushed = sql.currentLsn ?? before.flushed;
  const confirmed = confirmedLsn(sql);
  // Waits can be compared only while the same fixed, non-empty set of standbys is required.
  const same = before.names === names && parseRequirement(names) !== null && names !== '';
  const known = new Map(before.waiting.map((wait) => [wait.id, wait]));
  const waiting = sql.waitingCommits.map(
    (id): Wait => ({
      ...(known.get(id) ?? { id, low: before.flushed, high: flushed }),
      alone: confirmed === null,
    }),
  );
  const present = new Set(sql.waitingCommits);
  const isConfirmed = ({ low }: Wait): boolean => confirmed !== null && confirmed > low;
  const ended = same
    ? before.waiting.filter((wait) => !present.has(wait.id) && !isConfirmed(wait))
    : [];
  // A wait is judged one cycle late, as its confirmation may have arrived just after the walsenders were read.
  const givenUp = same
    ? before.ended.filter((wait) => (confirmed === null ? wait.alone : !isConfirmed(wait)))
    : [];
  return {
    names,
    flushed,
    waiting,
    ended,
    total: total(before, givenUp, confirmed, published),
  };
}

function total(
  before: WaitMemory,
  givenUp: readonly Wait[],
  confirmed: number | null,
  published: Unconfirmed | null,
): WaitMemory['total'] {
  const former = before.total ?? published;
  const count = (former?.count ?? 0) + givenUp.length;
  const lsn = Math.max(former?.lsn ?? 0, ...givenUp.map(({ high }) => high));
  // The total is cleared once the standbys have flushed all of these commits.
  if (count === 0 || (confirmed !== null && confirmed >= lsn)) return null;
  return { count, lsn };
}

/** Describes, for the log, whether a former primary's unconfirmed commits survived the failover. */
export function fateOf(
  { leader, timeline, lsn, count }: Unconfirmed,
  switchLsn: number | null,
  at: string,
): string {
  const what = `${count} ${count === 1 ? 'commit' : 'commits'} visible on ${leader} up to ${at} on timeline ${timeline} had not been confirmed by standbys (their wait was cancelled)`;
  if (switchLsn === null) return `${what}; it is unknown whether they survived the failover`;
  return switchLsn >= lsn ? `${what}; they were kept` : `${what}; some or all of them are lost`;
}
