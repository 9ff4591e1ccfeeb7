/**
 * Which failover candidate can accept writes soonest. The leader race, takeovers, switchovers and the forecast share
 * this order. It is only a preference: whether a candidate holds every commit is decided elsewhere.
 */
import { isHeldBack, type ReplayLag } from '../model/replay-obstacle.ts';

/** WAL that a standby replays in a fraction of a second, bytes. */
const SMALL_BACKLOG = 16 * 1024 * 1024;
/** WAL that a candidate can fetch while the others wait for it, bytes. */
const FAST_FORWARD_BYTES = 64 * 1024 * 1024;

export interface Contender {
  readonly name: string;
  /** The end of its WAL. All contenders are on one timeline. */
  readonly lsn: number;
  readonly replay?: ReplayLag | undefined;
  readonly priority: number;
  /** `/sync` lists it, or there is no `/sync`. */
  readonly listed: boolean;
  /** Its daemon can fetch missing WAL from another standby. */
  readonly fastForwards: boolean;
}

/** Whether the candidate's promotion would have to wait for replay. */
export function isSlow({ replay }: Pick<Contender, 'replay'>): boolean {
  return replay !== undefined && (replay.obstacle !== null || replay.bytes > SMALL_BACKLOG);
}

/** Negative: `one` is the better candidate. Zero: they are tied. */
export function compareContenders(one: Contender, other: Contender): number {
  return (
    Number(held(one)) - Number(held(other)) ||
    other.priority - one.priority ||
    replayLsn(other) - replayLsn(one) ||
    other.lsn - one.lsn
  );
}

/** The candidates that are tied for the first place, sorted by name. */
export function bestContenders(all: readonly Contender[]): readonly Contender[] {
  const end = Math.max(...all.map(({ lsn }) => lsn));
  const near = all.filter(
    ({ lsn, fastForwards }) => lsn === end || (fastForwards && end - lsn <= FAST_FORWARD_BYTES),
  );
  // Operators expect a synchronous standby to be promoted: the others may be at a distant site.
  const listedWillDo = near.some((one) => one.listed && !isSlow(one));
  const ranked = near
    .filter(({ listed }) => listed || !listedWillDo)
    .toSorted((a, b) => compareContenders(a, b) || (a.name < b.name ? -1 : 1));
  return ranked.filter((one) => compareContenders(one, ranked[0] ?? one) === 0);
}

export function whyPreferred(best: Contender, own: Contender): string {
  return `${best.name} is the preferred candidate: ${advantage(best, own)}`;
}

function advantage(best: Contender, own: Contender): string {
  if (held(own) && !held(best)) return `replay is ${own.replay?.obstacle} on ${own.name}`;
  if (best.listed && !own.listed) return 'it is a synchronous standby';
  if (best.priority > own.priority) return `it has the higher failover_priority ${best.priority}`;
  if (own.replay?.obstacle === 'blocked') return `a query blocks replay on ${own.name}`;
  const behind = replayLsn(best) - replayLsn(own);
  if (behind > 0) return `it has replayed ${behind} bytes more`;
  return best.lsn > own.lsn ? 'it has received more WAL' : 'it is first by name';
}

function held({ replay }: Contender): boolean {
  return isHeldBack(replay?.obstacle);
}

function replayLsn({ lsn, replay }: Contender): number {
  return lsn - (replay?.bytes ?? 0);
}
