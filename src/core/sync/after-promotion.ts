/** Carries `/sync` and synchronous_standby_names over to a new leader, so that no acknowledged commit is lost (rule S5). */
import type { SyncKey, SyncWrite } from '../model/cluster.ts';
import type { Step } from '../model/model.ts';
import type { Situation } from '../situation.ts';
import { isOwnSync, syncPredates } from './eligibility.ts';
import {
  BLOCK_COMMITS,
  formatRequirement,
  inheritedGuarantee,
  NO_GUARANTEE,
  NO_REQUIREMENT,
  type Requirement,
  requirementOf,
  type SyncGuarantee,
  sameNames,
  union,
} from './quorum.ts';
import { mayConfirm, remoteStandbys } from './standbys.ts';
import { requireOneOf } from './zones.ts';

/**
 * Before a promotion, this member takes the old leader's place in `/sync` and sets synchronous_standby_names, so that
 * the guarantee holds from the first write (field D40).
 * @param hasAllCommits the election has shown that this member has every acknowledged commit
 */
export function beforePromotion(
  situation: Situation,
  hasAllCommits = false,
): {
  readonly sync: SyncWrite | null;
  readonly names: readonly Step[];
} {
  const { settings, name } = situation.observation;
  const { cluster } = situation;
  const { sync } = cluster;
  // A leftover `/sync` would wrongly cover this leader's writes if the mode were turned on again.
  if (settings.synchronousMode === 'off')
    return { sync: sync && { content: null, modRevision: sync.modRevision }, names: [] };
  const promised =
    sync === null || sync.unreadable || isOfEarlierLeader(sync, situation)
      ? NO_GUARANTEE
      : inheritedGuarantee({ ...sync, voters: sync.standbys }, name, hasAllCommits);
  const same =
    sync !== null &&
    isOwnSync(sync, name) &&
    sync.quorum === promised.quorum &&
    sameNames(sync.standbys, promised.voters);
  const content = { leader: name, standbys: union(promised.voters), quorum: promised.quorum };
  const others = cluster.members.some(
    (member) =>
      member.name !== name &&
      member.leaseId !== null &&
      !member.tags.nosync &&
      !member.tags.nostream,
  );
  const withoutVoters = settings.synchronousModeStrict || others ? BLOCK_COMMITS : NO_REQUIREMENT;
  const remote = remoteStandbys(situation, promised.voters).map((member) => member.name);
  const required =
    promised.voters.length > 0
      ? requireOneOf(remote, firstRequirement(situation, promised))
      : withoutVoters;
  const text = formatRequirement(required, settings.synchronousMode === 'quorum');
  // SHOW may report the value before every process applies it, if the wait for that failed (see rememberStreaming).
  const known = text === '' || situation.observation.memory.streaming.inForce?.names === text;
  const inForce = known && situation.sql?.synchronousStandbyNames === text;
  return {
    sync: same ? null : { content, modRevision: sync?.modRevision ?? 0 },
    names: inForce ? [] : [{ do: 'setSynchronousNames', names: text }],
  };
}

/**
 * Whether another member has led since `/sync` was written, as after an etcd restore or a period with the mode off. The
 * members that it lists may then lack later commits.
 */
function isOfEarlierLeader(
  sync: SyncKey,
  { cluster, sql, observation: { name } }: Situation,
): boolean {
  // An emptied etcd has no timeline reservations, but the local timeline still shows later promotions.
  const present = sql?.timeline ?? 0;
  // This member's reservation for the coming promotion is skipped.
  const [led] = cluster.timelines?.claims.findLast(
    ([timeline, winner]) => winner !== name || timeline <= present,
  ) ?? [0];
  return syncPredates(Math.max(led, present), sync, cluster);
}

/**
 * No commit is acknowledged until another standby replaces the former leader. In priority mode all eligible standbys
 * are required from the first commit, so that the first to connect can replace it at once (F4).
 */
function firstRequirement(situation: Situation, promised: SyncGuarantee): Requirement {
  if (promised.quorum > 0) return requirementOf(promised);
  const others = situation.cluster.members.filter(
    (member) => mayConfirm(situation, member) && member.state === 'running',
  );
  const voters = union(
    promised.voters,
    others.map(({ name }) => name),
  );
  return requirementOf({ voters, quorum: 0 });
}
