/** Carries `/sync` and synchronous_standby_names over to a new leader, so that no acknowledged commit is lost (rule S5). */
import type { SyncKey, SyncWrite } from '../model/cluster.ts';
import type { Step } from '../model/model.ts';
import type { Situation } from '../situation.ts';
import { isBefore, isOwn } from './eligibility.ts';
import {
  formatRequirement,
  inherited,
  NO_PROMISE,
  NO_REQUIREMENT,
  NOBODY,
  type Promised,
  type Requirement,
  requirementOf,
  sameNames,
  union,
} from './quorum.ts';
import { mayConfirm, remoteStandbys } from './standbys.ts';
import { requireOneOf } from './zones.ts';

/**
 * Before a promotion: this node takes the old leader's place in `/sync`, and PostgreSQL requires
 * what that promises before it takes its first write (contract 5.15, prepromote; field D40).
 */
export function beforePromotion(s: Situation): {
  readonly sync: SyncWrite | null;
  readonly names: readonly Step[];
} {
  const { settings, name } = s.observation;
  const { cluster } = s;
  const { sync } = cluster;
  // Left there, it would speak for this leader's writes if the mode is on again before they are known (simulator, se1-58).
  if (settings.synchronousMode === 'off')
    return { sync: sync && { content: null, modRevision: sync.modRevision }, names: [] };
  const promised =
    sync === null || sync.unreadable || isFormer(sync, s)
      ? NO_PROMISE
      : inherited({ ...sync, voters: sync.standbys }, name);
  const same =
    sync !== null &&
    isOwn(sync, name) &&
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
  const nobody = settings.synchronousModeStrict || others ? NOBODY : NO_REQUIREMENT;
  const remote = remoteStandbys(s, promised.voters).map((member) => member.name);
  const required =
    promised.voters.length > 0 ? requireOneOf(remote, firstRequirement(s, promised)) : nobody;
  const text = formatRequirement(required, settings.synchronousMode === 'quorum');
  // Shown is not in force for every process yet, if waiting for that failed (see rememberStreaming).
  const known = text === '' || s.observation.memory.streaming.inForce?.names === text;
  const inForce = known && s.sql?.synchronousStandbyNames === text;
  return {
    sync: same ? null : { content, modRevision: sync?.modRevision ?? 0 },
    names: inForce ? [] : [{ do: 'setSynchronousNames', names: text }],
  };
}

/**
 * Another one has led since its leader, which a backup of the store, or a mode that was off for a while, leaves there:
 * neither that leader nor its standbys need to have what was written since (simulator, b7-3-1173).
 */
function isFormer(sync: SyncKey, { cluster, sql, observation: { name } }: Situation): boolean {
  // A store that was emptied knows no claim, but these data have come to a later timeline (simulator, h-4-2-205).
  const present = sql?.timeline ?? 0;
  // The timeline that this node has been elected for begins with this promotion.
  const [led] = cluster.timelines?.claims.findLast(
    ([timeline, winner]) => winner !== name || timeline <= present,
  ) ?? [0];
  return isBefore(Math.max(led, present), sync, cluster);
}

/**
 * The former leader has gone, and nothing is acknowledged before another standby takes its place. All who
 * may are required from the first commit on, so that the first of them can at once (F4).
 */
function firstRequirement(s: Situation, promised: Promised): Requirement {
  if (promised.quorum > 0) return requirementOf(promised);
  const others = s.cluster.members.filter(
    (member) => mayConfirm(s, member) && member.state === 'running',
  );
  const voters = union(
    promised.voters,
    others.map(({ name }) => name),
  );
  return requirementOf({ voters, quorum: 0 });
}
