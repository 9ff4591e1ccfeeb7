/**
 * Keeps a member that may have lost WAL from deciding which commits survive (rule S14).
 *
 * `/sync` promises that any `quorum` + 1 of its members include one with every acknowledged commit. That holds only
 * while each of them still has what it once flushed, which a member with unverified WAL cannot know
 * (memory/verified-wal.ts). Such a member is therefore compared with `quorum` + 2 members, itself included: whichever
 * of them is damaged, the others still hold every commit. Without standbys in `/sync`, one other member has to do.
 *
 * The comparison must come before the first write. A primary that has started writes other records at the LSNs that it
 * lost, and soon passes its standbys.
 */
import { formatPosition, isAhead, type Position } from '../model/history.ts';
import { formatLsn, lacksRecordsUpTo } from '../model/lsn.ts';
import type { ClusterView } from '../model/model.ts';
import { namesOf, slotName } from '../model/names.ts';
import type { Settings } from '../model/settings.ts';
import { awaitOthersMs } from '../model/timing.ts';
import { activeSync, electors } from '../sync/eligibility.ts';
import { includesName, without } from '../sync/quorum.ts';
import { isRecorded } from '../timeline/reservations.ts';
import type { CandidateSituation } from './candidacy.ts';

/** `leaderlessMs` is 0 for the holder of the leader key. */
export type WalComparison = Pick<
  CandidateSituation,
  | 'name'
  | 'position'
  | 'unverifiedMs'
  | 'recovering'
  | 'peers'
  | 'cluster'
  | 'settings'
  | 'leaderlessMs'
  | 'memberMs'
>;

export type WalVerdict =
  | { readonly is: 'sufficient' }
  /** More members may still answer. `isEndless`: only such an answer ends the wait. */
  | { readonly is: 'undecided'; readonly why: string; readonly isEndless?: true }
  /** The wait for the others is over, and this member goes on without them. */
  | { readonly is: 'unconfirmed'; readonly why: string }
  /** `peer` has more WAL. It is absent if only etcd shows that WAL is missing. */
  | { readonly is: 'behind'; readonly why: string; readonly peer?: string };

const SUFFICIENT: WalVerdict = { is: 'sufficient' };

/** What a member has said about its WAL in this HA cycle. */
export interface WalReport {
  readonly name: string;
  /** False: its PostgreSQL is not up, or its replay has not reached the end of the local WAL. */
  readonly isEnd: boolean;
  /** It has records that this member lacks. */
  readonly ahead: Position | null;
  readonly unverifiedMs: number | undefined;
  readonly recovering: boolean;
}

export function compareWal(given: WalComparison): WalVerdict {
  const { name, cluster, settings, unverifiedMs } = given;
  if (settings.standbyCluster || hasReplacedData(name, cluster)) return SUFFICIENT;
  const { voters, quorum, guaranteed } = votersOf(given);
  const own = { name, isEnd: true, ahead: null, unverifiedMs, recovering: false };
  const reports = [own, ...walReports(given)];
  const ofVoters = reports.filter((one) => includesName(voters, one.name));
  const ages = [own, ...ofVoters].flatMap((one) => one.unverifiedMs ?? []);
  const leadsVerified =
    unverifiedMs === undefined && (!guaranteed || name === cluster.sync?.leader);
  if (ages.length === 0 || leadsVerified) return SUFFICIENT;
  const heard = ofVoters.filter((one) => one.isEnd);
  const sound = heard.filter((one) => one.unverifiedMs === undefined && one.ahead === null);
  if (sound.length > quorum && unverifiedMs === undefined) return SUFFICIENT;

  // The wait begins anew with each member that starts, but daemons that keep restarting must not prolong it for ever.
  const sinceStartMs = Math.max(Math.min(...ages), given.leaderlessMs - settings.ttlMs);
  const waitedMs = Math.min(given.memberMs, sinceStartMs);
  const patient = waitedMs <= settings.ttlMs;
  if (given.recovering && unverifiedMs !== undefined)
    return { is: 'undecided', why: 'this member has not replayed all its WAL yet' };
  // Without a guarantee that the missing WAL was acknowledged, it must not keep the cluster down for good.
  const isSynchronous = activeSync(given) !== null;
  const further = reports.find(
    (one) => one.ahead !== null && (patient || (isSynchronous && ofVoters.includes(one))),
  );
  if (further?.ahead) {
    const why = `${further.name} has WAL up to ${formatPosition(further.ahead)}, and the WAL of this member ends at ${formatPosition(given.position)}`;
    return { is: 'behind', why, peer: further.name };
  }
  // A member whose data directory is unusable will never answer.
  const unusable = cluster.members.filter(({ tenure }) => tenure?.unusable !== undefined);
  const silent = without(voters, [...namesOf(heard), ...namesOf(unusable)]);
  if (sound.length > quorum || heard.length >= quorum + 2 || silent.length === 0)
    return awaitStarting(reports, waitedMs, settings) ?? SUFFICIENT;
  const why = `${silent.join(', ')} may have more WAL, and ${silent.length === 1 ? 'has' : 'have'} not said where it ends`;
  const recovering = ofVoters.some((one) => one.recovering);
  if (patient || (recovering && waitedMs <= settings.primaryStartTimeoutMs))
    return { is: 'undecided', why };
  // In strict mode a primary without a standby could acknowledge nothing, so there is no gain in going on.
  const isAlone = reports.every((one) => one === own || !one.isEnd);
  if (guaranteed && settings.synchronousModeStrict && isAlone)
    return { is: 'undecided', why, isEndless: true };
  return behindPublishedLsn(given, why) ?? { is: 'unconfirmed', why };
}

/** The members whose answers count, and whether `/sync` guarantees that they have every acknowledged commit. */
export function votersOf(given: Pick<WalComparison, 'name' | 'cluster' | 'settings'>): {
  readonly voters: readonly string[];
  readonly quorum: number;
  readonly guaranteed: boolean;
} {
  const sync = activeSync(given);
  if (sync !== null && sync.standbys.length > 0)
    return { voters: electors(sync), quorum: sync.quorum, guaranteed: true };
  return { voters: [given.name, ...otherCopies(given)], quorum: 0, guaranteed: false };
}

/** The other members that have data, as far as their keys tell. */
export function otherCopies({
  name,
  cluster,
}: Pick<WalComparison, 'name' | 'cluster'>): readonly string[] {
  const withData = cluster.members.filter(
    ({ role, state }) => role !== 'uninitialized' && state !== 'creating replica',
  );
  return without(namesOf(withData), [name]);
}

/** The answers of this cycle. Member keys do not count: after a power loss they are as old as the loss. */
export function walReports({
  peers,
  position,
  cluster,
}: Pick<WalComparison, 'peers' | 'position' | 'cluster'>): readonly WalReport[] {
  return peers.map(({ name, answer, told, toldAt }) => {
    const { unverifiedMs, walEnd } = (toldAt === undefined && told) || {};
    const report = { name, unverifiedMs, recovering: walEnd === 'recovering' };
    if (!answer.known) return { ...report, isEnd: false, ahead: null };
    const { timeline, position: lsn, replay } = answer.value;
    const theirs = { timeline: timeline ?? position.timeline, lsn };
    // A crash drops an incomplete record, of which a standby may have received a part.
    const hasMore =
      theirs.timeline === position.timeline
        ? lsn - (replay?.bytes ?? 0) > position.lsn || lacksRecordsUpTo(position.lsn, lsn)
        : isAhead(theirs, position) && isRecorded(theirs.timeline, cluster, peers);
    return { ...report, isEnd: walEnd === undefined, ahead: hasMore ? theirs : null };
  });
}

/** An upgrade or a restore in place has just given this member data that no other member has. */
export function hasReplacedData(name: string, { upgrade, restore }: ClusterView): boolean {
  if (restore?.last?.source === name && !restore.last.served) return true;
  return upgrade?.source === name && upgrade.phase === 'switched' && !upgrade.ready.includes(name);
}

/** Several members may have lost WAL in one power loss, so one that is about to answer gets a moment too. */
function awaitStarting(
  reports: readonly WalReport[],
  waitedMs: number,
  { ttlMs }: Settings,
): WalVerdict | null {
  const starting = reports.find((one) => one.recovering);
  if (starting === undefined || waitedMs > awaitOthersMs(ttlMs)) return null;
  return { is: 'undecided', why: `${starting.name} is starting, and may have more WAL` };
}

/**
 * The leader publishes how far each member has flushed. A member far below its own entry is probably an old snapshot,
 * which must not lead unasked. The limit is the one that an asynchronous failover accepts.
 */
function behindPublishedLsn(
  { name, position, cluster, settings }: WalComparison,
  unheard: string,
): WalVerdict | null {
  const { slots, optime } = cluster.status;
  const published = slots[slotName(name)] ?? (cluster.sync?.leader === name ? optime : null);
  if (published === null || published - position.lsn <= settings.maximumLagOnFailover) return null;
  return {
    is: 'behind',
    why: `the WAL of this member ends at ${formatPosition(position)}, although it once reached ${formatLsn(published)}; ${unheard}`,
  };
}
