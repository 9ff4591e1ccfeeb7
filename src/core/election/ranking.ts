/**
 * Which failover candidate can serve all the data, accepts writes soonest, and keeps the most logical slots. The leader
 * race, takeovers, switchovers and the forecast share this order. It is only a preference: whether a candidate holds
 * every commit is decided elsewhere.
 */
import { HAS_DAMAGED_DATA } from '../model/damage.ts';
import { isHeldBack, type ReplayLag } from '../model/replay-obstacle.ts';
import { DAMAGED, OTHER_SORT_ORDER } from './missing-software.ts';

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
  /** How many of the primary's logical slots would survive its promotion. */
  readonly slotCopies: number;
  /** How many of the extensions, libraries, locales and files that the data need its machine lacks, as `missingOn` counts them. */
  readonly missing: number;
  /** See last-choice.ts. */
  readonly suspect?: boolean;
  readonly deposed?: boolean;
}

/** Whether the candidate's promotion would have to wait for replay. */
export function isSlow({ replay }: Pick<Contender, 'replay'>): boolean {
  return replay !== undefined && (replay.obstacle !== null || replay.bytes > SMALL_BACKLOG);
}

/** The candidate has damaged data, or sorts text differently. */
export function wouldCorrupt({ missing }: Pick<Contender, 'missing'>): boolean {
  return missing >= OTHER_SORT_ORDER;
}

/** A primary that corrupts tables or indexes is worse than any wait for replay. */
export function withoutLastChoices(all: readonly Contender[]): readonly Contender[] {
  const preferred = [OTHER_SORT_ORDER, DAMAGED].map((limit) =>
    all.filter(({ missing }) => missing < limit),
  );
  return preferred.find((some) => some.length > 0) ?? all;
}

/** Negative: `one` is the better candidate. Zero: they are tied. */
export function compareContenders(one: Contender, other: Contender): number {
  return (
    Number(held(one)) - Number(held(other)) ||
    one.missing - other.missing ||
    suspicion(one) - suspicion(other) ||
    other.priority - one.priority ||
    compareDeposed(one, other) ||
    replayLsn(other) - replayLsn(one) ||
    other.lsn - one.lsn
  );
}

/** The candidates that are tied for the first place, sorted by name. */
export function bestContenders(all: readonly Contender[]): readonly Contender[] {
  const end = Math.max(...all.map(({ lsn }) => lsn));
  const withAllWal = all.filter(
    ({ lsn, fastForwards }) => lsn === end || (fastForwards && end - lsn <= FAST_FORWARD_BYTES),
  );
  const near = withoutSlowLeads(withoutLastChoices(withAllWal));
  // Operators expect a synchronous standby to be promoted: the others may be at a distant site.
  const willDo = near.filter((one) => one.listed && !isSlow(one));
  const ranked = near
    .filter(
      (one) =>
        one.listed ||
        willDo.every((listed) => one.missing < listed.missing || savesSlots(one, listed)),
    )
    .toSorted((a, b) => compareContenders(a, b) || (a.name < b.name ? -1 : 1));
  const prompt = ranked.filter((one) => isAlmostAsGood(one, ranked[0] ?? one));
  const most = Math.max(...prompt.map(({ slotCopies }) => slotCopies));
  const keepers = prompt.filter(({ slotCopies }) => slotCopies === most);
  return keepers
    .filter((one) => compareContenders(one, keepers[0] ?? one) === 0)
    .flatMap((best) => all.filter(({ name }) => name === best.name));
}

/** Replay can prolong an outage without a limit, so software gives a slow candidate no lead over the prompt ones. */
function withoutSlowLeads(all: readonly Contender[]): readonly Contender[] {
  const prompt = all.filter((one) => !isSlow(one)).map(({ missing }) => missing);
  const least = prompt.length === 0 ? 0 : Math.min(...prompt);
  return all.map((one) => ({ ...one, missing: Math.max(one.missing, least) }));
}

function savesSlots(one: Contender, other: Contender): boolean {
  return one.slotCopies > other.slotCopies && isAlmostAsGood(one, other);
}

/** Preferring `one` for its slots overrides no choice of the operator, and delays the failover by a moment at most. */
function isAlmostAsGood(one: Contender, other: Contender): boolean {
  if (compareContenders(one, other) <= 0) return true;
  return (
    one.missing <= other.missing &&
    suspicion(one) <= suspicion(other) &&
    one.priority >= other.priority &&
    (one.replay?.obstacle ?? other.replay?.obstacle) === other.replay?.obstacle &&
    replayLsn(other) - replayLsn(one) <= SMALL_BACKLOG
  );
}

export function whyPreferred(best: Contender, own: Contender): string {
  return `${best.name} is the preferred candidate: ${advantage(best, own)}`;
}

function advantage(best: Contender, own: Contender): string {
  if (own.missing >= DAMAGED && best.missing < DAMAGED) return `${own.name} ${HAS_DAMAGED_DATA}`;
  if (wouldCorrupt(own) && !wouldCorrupt(best)) return `${own.name} has other collation versions`;
  if (held(own) && !held(best)) return `replay is ${own.replay?.obstacle} on ${own.name}`;
  if (best.missing < own.missing) return `${own.name} lacks software that the data need`;
  if (best.listed && !own.listed) return 'it is a synchronous standby';
  if (own.suspect && !best.suspect) return `${own.name} is sick, or gave way a moment ago`;
  if (best.priority > own.priority) return `it has the higher failover_priority ${best.priority}`;
  if (best.slotCopies > own.slotCopies) return 'it has usable copies of more logical slots';
  if (compareDeposed(best, own) < 0 && own.deposed) return `${own.name} was deposed a moment ago`;
  if (own.replay?.obstacle === 'blocked') return `a query blocks replay on ${own.name}`;
  const behind = replayLsn(best) - replayLsn(own);
  if (behind > 0) return `it has replayed ${behind} bytes more`;
  return best.lsn > own.lsn ? 'it has received more WAL' : 'it is first by name';
}

/** A member that was just deposed comes last, but not after one whose promotion would be slow. */
function compareDeposed(one: Contender, other: Contender): number {
  const isLast = (contender: Contender): number => Number(contender.deposed || isSlow(contender));
  return one.deposed || other.deposed ? isLast(one) - isLast(other) : 0;
}

function suspicion({ suspect = false }: Contender): number {
  return Number(suspect);
}

function held({ replay }: Contender): boolean {
  return isHeldBack(replay?.obstacle);
}

function replayLsn({ lsn, replay }: Contender): number {
  return lsn - (replay?.bytes ?? 0);
}
