/** Rules that check the data directory and fill an empty one by bootstrap or clone (rules S4, S7; field D20). */

import { resolveOwnRestoredKey } from '../dcs-reset/restored.ts';
import { moveLeaderKey } from '../leader/leading.ts';
import { pendingDiskText } from '../memory/unresponsive.ts';
import { backupOf } from '../model/backup.ts';
import { REPOSITORY } from '../model/job-texts.ts';
import type { Decision, Job, Member, Observation, Step, Upstream } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import { rejoinBackoffMs } from '../model/timing.ts';
import {
  decision,
  memberNamed,
  type Rule,
  runsAsPrimary,
  type Situation,
  upstreamOf,
} from '../situation.ts';
import { activeSync, electors } from '../sync/eligibility.ts';
import { isListedInSync, withdraw } from '../sync/leave-sync.ts';
import { includesName } from '../sync/quorum.ts';
import { unusableData } from './unusable-data.ts';

const SOON_MS = 250;

export const joinRules: readonly Rule[] = [
  releaseUnconfirmedKey,
  ({ observation }) => unreadableDirectory(observation),
  ({ observation }) => foreignDirectory(observation),
  otherCluster,
  finishBootstrap,
  bootstrapFailed,
  unusableData,
  lostDirectory,
  lostServer,
  heldClone,
  bootstrap,
  clone,
  cloneWithoutLeader,
  waitForLeader,
];

/**
 * Handles a leader key that this member won without receiving etcd's reply, when its data directory is empty or
 * unusable. The key lives as long as the member key, and the rules below would keep the leader's rules from releasing
 * it (test/sim/found/key-won-unheard-and-directory-lost.json).
 */
function releaseUnconfirmedKey(situation: Situation): Decision | null {
  const { observation, cluster, ours } = situation;
  if (ours || cluster.leader?.leaseId !== observation.lease.leaseId) return null;
  const settle = (known: Situation, ...first: Step[]): Decision | null => {
    const decided = resolveOwnRestoredKey(known) ?? moveLeaderKey(known);
    return decided && { ...decided, rule: 'join.unheard-key', steps: [...first, ...decided.steps] };
  };
  const unusable =
    unreadableDirectory(observation) ?? foreignDirectory(observation) ?? otherCluster(situation);
  // A primary is fenced at its deadline, or left alone in pause. If the daemon exits, its lease expires.
  if (
    unusable === null
      ? !hasEmptyDirectory(observation)
      : runsAsPrimary(situation) || unusable.steps.length > 0
  )
    return null;
  // A restored key is released only once it is known that no primary runs, which a hung disk never confirms.
  const waits = resolveOwnRestoredKey(situation)?.steps.length === 0;
  const mayWrite =
    observation.settings.paused || observation.now < (observation.lease.deadline ?? 0);
  if (unusable !== null && (mayWrite || !waits)) return settle(situation);
  // A process with SIGKILL pending counts as gone. On a lost volume it may never exit (rule S1).
  const postgres = { ...observation.postgres, postmaster: { kind: 'none' }, orphans: 0 } as const;
  return settle(
    { ...situation, sql: null, observation: { ...observation, postgres } },
    { do: 'killEverything' },
  );
}

/**
 * An unreadable data directory is never changed or assumed empty (S4, S7). Under a running server it means a hung or
 * failing disk; leader/unhealthy.ts decides how long a leader may continue.
 */
export function unreadableDirectory(observation: Observation): Decision | null {
  const { dataDirectory, diskPendingSince: since } = observation.postgres;
  if (dataDirectory.kind !== 'unreadable') return null;
  const { why, late } = dataDirectory;
  if (since === undefined && late !== true)
    return refuseDirectory(observation, 'join.unreadable', `data directory: ${why}`);
  // The disk may only be slow, as after a machine crash, or may have answered since the observation timed out. The
  // daemon therefore does not exit, even at startup.
  const message =
    since === undefined
      ? `data directory: ${why}`
      : `${pendingDiskText(observation.postgres, observation.now)}; waiting for it to finish`;
  return decision(observation, 'join.unreadable', message, [], 1000);
}

/** A directory that holds something other than a PostgreSQL cluster is never changed. */
export function foreignDirectory(observation: Observation): Decision | null {
  const { dataDirectory, interrupted, damagedFiles } = observation.postgres;
  if (dataDirectory.kind !== 'foreign' || interrupted !== null || damagedFiles !== undefined)
    return null;
  return refuseDirectory(
    observation,
    'join.foreign-directory',
    `data directory: ${dataDirectory.why}`,
  );
}

/** At startup the daemon logs the reason and exits. Later it keeps running, as it may have a server to manage. */
function refuseDirectory(observation: Observation, rule: RuleId, why: string): Decision {
  const neverRan =
    observation.memory.lastRole === null && observation.postgres.postmaster.kind !== 'alive';
  return decision(
    observation,
    rule,
    why,
    neverRan ? [{ do: 'exit', code: 1, message: why }] : [],
    1000,
  );
}

function otherCluster({ observation, cluster, ours }: Situation): Decision | null {
  if (cluster.initialize.kind !== 'initialized') return null;
  if (observation.postgres.interrupted !== null || !observation.postgres.control.known) return null;
  const own = observation.postgres.control.value.systemIdentifier;
  const expected = cluster.initialize.systemIdentifier;
  if (own === expected) return null;
  const why = `the data directory has system identifier ${own}, but the cluster's is ${expected}: it belongs to another cluster. If that is intended, as after pg_upgrade, see docs/recovery/own-data.md`;
  if (observation.settings.paused) {
    // The leader key is released so that a member with this cluster's data can take it.
    const resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;
    return decision(observation, 'join.other-cluster', why, ours ? [resign] : []);
  }
  return decision(observation, 'join.other-cluster', why, [{ do: 'exit', code: 1, message: why }]);
}

function finishBootstrap(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (
    cluster.leader !== null ||
    !bootstrapIsOurs(situation) ||
    observation.postgres.interrupted !== null
  )
    return null;
  if (situation.sql === null) return awaitFirstAnswer(observation);
  if (!runsAsPrimary(situation)) return null;
  return decision(
    observation,
    'join.finish-bootstrap',
    'initialized a new cluster',
    [{ do: 'finishBootstrap', systemIdentifier: situation.sql.systemIdentifier }],
    0,
  );
}

/** On a busy machine the first login outlasts an HA cycle, which does not mean that the bootstrap failed. */
function awaitFirstAnswer(observation: Observation): Decision | null {
  const { job, postgres, settings, now } = observation;
  if (job?.kind !== 'bootstrap' || !job.outcome?.ok) return null;
  const overdue = now - job.outcome.endedAt >= settings.retryTimeoutMs;
  if (overdue || postgres.postmaster.kind === 'none') return null;
  const why = 'waiting for PostgreSQL to answer after the bootstrap';
  return decision(observation, 'join.finish-bootstrap', why, [], SOON_MS);
}

export function bootstrapIsOurs({ observation, cluster }: Situation): boolean {
  return (
    cluster.initialize.kind === 'bootstrapping' && cluster.initialize.owner === observation.name
  );
}

/** After this member's bootstrap has failed, in this run or a previous one, releases `/initialize` for a retry. */
function bootstrapFailed(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (
    !bootstrapIsOurs(situation) ||
    cluster.initialize.kind !== 'bootstrapping' ||
    runsAsPrimary(situation)
  )
    return null;
  if (observation.postgres.postmaster.kind !== 'none') {
    return decision(
      observation,
      'join.bootstrap-failed',
      'the bootstrap did not finish; stopping PostgreSQL',
      [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: false } }],
      SOON_MS,
    );
  }
  const { modRevision } = cluster.initialize;
  const kept = keepBootstrapped(situation, modRevision);
  if (kept !== null) return kept;
  const why =
    observation.job?.kind === 'bootstrap' || observation.job?.kind === 'clone'
      ? (observation.job.outcome?.why ?? '')
      : 'interrupted in a previous run of the daemon';
  return decision(
    observation,
    'join.bootstrap-failed',
    `the bootstrap did not finish (${why}); releasing /initialize`,
    [{ do: 'releaseInitialize', modRevision }],
    SOON_MS,
  );
}

/**
 * PostgreSQL exited after the bootstrap, before it was recorded in etcd. A clone never replaces complete data, so this
 * member would be locked out if another one bootstrapped now (S7, S8;
 * test/sim/found/crash-at-the-end-of-a-bootstrap.json).
 */
function keepBootstrapped(situation: Situation, modRevision: number): Decision | null {
  const { observation, cluster } = situation;
  const { dataDirectory, interrupted, control, standbySignal } = observation.postgres;
  if (dataDirectory.kind !== 'cluster' || interrupted !== null || !control.known) return null;
  const keep = (how: string, ...steps: Step[]): Decision =>
    decision(
      observation,
      'join.bootstrap-failed',
      `PostgreSQL exited after the bootstrap; ${how}`,
      steps,
      1000,
    );
  if (!standbySignal && cluster.leader === null && evidenceOfCluster(situation) === null) {
    const leaving = control.value.systemIdentifier;
    return keep('writing its system identifier to /initialize', {
      do: 'releaseInitialize',
      modRevision,
      leaving,
    });
  }
  // Another member may lead or have led. The rules for an emptied etcd handle that, and they read the member keys.
  const shown = cluster.members.some(
    (member) => member.name === observation.name && showsData(member),
  );
  return shown
    ? null
    : keep('keeping /initialize until the member key shows that this member has a data directory');
}

function showsData({ leaseId, role, timeline }: Member): boolean {
  return leaseId !== null && (timeline !== null || !['', 'uninitialized'].includes(role));
}

export function hasEmptyDirectory(observation: Observation): boolean {
  const { dataDirectory, interrupted } = observation.postgres;
  return (
    dataDirectory.kind === 'absent' || dataDirectory.kind === 'empty' || interrupted === 'bootstrap'
  );
}

/**
 * The leader's data directory is gone, so it releases the key. A server may still accept writes if the directory was
 * moved or mounted over, so it is killed first.
 */
function lostDirectory({ observation, ours }: Situation): Decision | null {
  if (!ours || !hasEmptyDirectory(observation)) return null;
  const resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;
  return decision(
    observation,
    'join.lost-directory',
    'the data directory is empty; killing PostgreSQL and releasing the leader key',
    [{ do: 'killEverything' }, resign],
    SOON_MS,
  );
}

/** Kills the processes of a data directory that no longer exists. */
function lostServer({ observation }: Situation): Decision | null {
  const { postmaster, orphans } = observation.postgres;
  if (!hasEmptyDirectory(observation) || (postmaster.kind !== 'alive' && orphans === 0))
    return null;
  return decision(
    observation,
    'join.lost-server',
    'killing PostgreSQL: it is running, but its data directory is empty',
    [{ do: 'killEverything' }],
    SOON_MS,
  );
}

function heldClone({ observation }: Situation): Decision | null {
  const { cloneHold } = observation.settings;
  if (cloneHold === undefined || !hasEmptyDirectory(observation)) return null;
  return decision(observation, 'join.clone', cloneHold, [], observation.settings.loopWaitMs);
}

/**
 * Evidence that a cluster exists although etcd was wiped; null if there is none. A bootstrap would create an empty
 * cluster and lock out the members that have the data.
 */
export function evidenceOfCluster({ observation, cluster }: Situation): string | null {
  const holder = cluster.members.find(
    (member) => member.name !== observation.name && showsData(member),
  );
  if (holder !== undefined) return `${holder.name} has a data directory`;
  const last = observation.memory.lastLeader;
  // A leader that is only presumed (revision 0) may have failed its bootstrap.
  if (last === null || last.modRevision === 0) return null;
  return `${last.name} was its leader (to bootstrap a new cluster, restart this daemon)`;
}

function bootstrap(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (
    !hasEmptyDirectory(observation) ||
    cluster.leader !== null ||
    cluster.initialize.kind !== 'absent'
  )
    return null;
  const pause = pauseAfterFailure(observation);
  if (
    evidenceOfCluster(situation) !== null ||
    !observation.settings.mayBootstrap ||
    observation.settings.standbyCluster ||
    observation.settings.tags.nofailover ||
    observation.settings.paused ||
    observation.watchdogFailure !== null ||
    pause > 0
  )
    return null;
  return decision(
    observation,
    'join.bootstrap',
    'trying to bootstrap a new cluster',
    [{ do: 'raceInitialize' }, { do: 'startJob', job: { kind: 'bootstrap' } }],
    SOON_MS,
  );
}

function clone(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  if (!hasEmptyDirectory(observation) || otherLeader === null || observation.settings.paused)
    return null;
  const pause = pauseAfterFailure(observation);
  const from = cloneSource(situation, otherLeader);
  if (from === null || pause > 0) {
    const why =
      from === null
        ? `${otherLeader.name} has not published a usable conn_url`
        : 'backing off after a failed attempt';
    return decision(
      observation,
      'join.clone',
      `waiting to clone: ${why}`,
      [],
      Math.max(SOON_MS, Math.min(pause, 1000)),
    );
  }
  const leaving = withdraw(situation, 'join.clone', 'cloning');
  if (leaving !== null) return leaving;
  return decision(
    observation,
    'join.clone',
    `the data directory is empty; cloning from ${sourceText(situation, from)}`,
    [{ do: 'startJob', job: cloneJob(situation, from, 'the data directory is empty') }],
    SOON_MS,
  );
}

function cloneWithoutLeader(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const { settings, postgres } = observation;
  if (!settings.clonesWithoutLeader || settings.paused || cluster.leader !== null) return null;
  const unfinished = postgres.interrupted === 'clone' && postgres.postmaster.kind === 'none';
  if (cluster.initialize.kind !== 'initialized' || !(hasEmptyDirectory(observation) || unfinished))
    return null;
  const obstacle =
    trustedWithCommits(situation) ??
    (pauseAfterFailure(observation) > 0 ? 'backing off after a failed attempt' : null);
  if (obstacle !== null)
    return decision(
      observation,
      'join.no-leader',
      `not restoring a backup yet: ${obstacle}`,
      [],
      1000,
    );
  const from = backupOf(cluster.initialize.systemIdentifier);
  return decision(
    observation,
    'join.no-leader',
    'trying to bootstrap (without leader): restoring a backup with the no_leader replica methods',
    [{ do: 'startJob', job: { kind: 'clone', from, why: 'there is no leader' } }],
    SOON_MS,
  );
}

/** Why this member could win the leader race without a check of its lag, even with an old backup. */
function trustedWithCommits({ observation, cluster }: Situation): string | null {
  const sync = activeSync({ settings: observation.settings, cluster });
  if (sync !== null && includesName(electors(sync), observation.name))
    return 'waiting for a leader to clone from: the cluster counts on this member to have every acknowledged commit, and a backup may lack some. If all other data are lost, turn synchronous_mode off';
  if (cluster.handover?.candidate === observation.name)
    return 'the last leader named this member as its successor, and a backup may lack its commits; waiting for a leader (if all other data is lost, restore on another member)';
  return null;
}

/**
 * Selects a running member with the clonefrom tag, or else the leader. The leader is also used after a failure, and
 * when this standby's next WAL is gone: a copy of another standby could lack the same WAL.
 */
export function cloneSource(situation: Situation, leader: Member): Upstream | null {
  const { observation, cluster } = situation;
  // A member of `/sync` may lead as soon as it is consistent, and only a copy of the leader has every commit (S5).
  if (isListedInSync(situation) || observation.memory.stranded !== null) return upstreamOf(leader);
  const tagged = cluster.members.filter(
    (member) =>
      member.tags.clonefrom &&
      !member.tags.nostream &&
      !staysBehind(member, situation) &&
      member.state === 'running' &&
      member.name !== observation.name &&
      member.name !== leader.name,
  );
  const source = observation.memory.failures.length > 0 ? undefined : tagged[0];
  const member = source ?? memberNamed(cluster, leader.name);
  return member === null ? null : upstreamOf(member);
}

/**
 * A slot cannot move backwards, so this member's slot may already be past a copy of a lagging standby that does not
 * stream (test/sim/found/copy-of-a-member-that-stays-behind.json).
 */
function staysBehind(member: Member, { cluster }: Situation): boolean {
  // A copy of a standby is sure to reach only what that one has replayed.
  const copied = member.replayLsn ?? member.position ?? 0;
  return member.replicationState !== 'streaming' && copied < (cluster.status.optime ?? 0);
}

/** A member of `/sync` uses pg_basebackup, since an old backup is consistent too: see {@link cloneSource}. */
export function cloneJob(situation: Situation, from: Upstream, why: string): Job {
  return {
    kind: 'clone',
    from,
    why,
    ...(isListedInSync(situation) && { basebackup: true }),
    ...(mustKeepData(situation.observation) && { oldData: 'keep' }),
  };
}

export function sourceText(situation: Situation, from: Upstream): string {
  const restores =
    situation.observation.settings.clonesFromRepository && !isListedInSync(situation);
  return restores ? `${REPOSITORY} (if that fails, from ${from.name})` : from.name;
}

/** An unfinished rewind calls for a clone, but gives no permission to delete what it left (rule S7). */
function mustKeepData(observation: Observation): boolean {
  const { postgres, settings } = observation;
  const mayRemove =
    settings.removeDataDirectoryOnRewindFailure || settings.removeDataDirectoryOnDivergedTimelines;
  return postgres.interrupted === 'rewind' && !hasEmptyDirectory(observation) && !mayRemove;
}

/** Remaining pause after failed work, ms; 0 when the next try is due. */
export function pauseAfterFailure(observation: Observation): number {
  const { failures } = observation.memory;
  const last = failures.at(-1);
  // The first failure is retried at once, because two clones from a new primary can interfere with each other.
  if (last === undefined || failures.length < 2) return 0;
  return Math.max(0, last.at + rejoinBackoffMs(failures.length - 1) - observation.now);
}

function waitForLeader(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (!hasEmptyDirectory(observation)) return null;
  const wiped = cluster.initialize.kind === 'absent' ? evidenceOfCluster(situation) : null;
  const why =
    cluster.initialize.kind === 'bootstrapping'
      ? `${cluster.initialize.owner ?? 'another member'} is bootstrapping`
      : observation.settings.paused
        ? 'paused with an empty data directory'
        : wiped !== null
          ? `etcd has no record of this cluster, but ${wiped}; waiting for its leader`
          : `waiting for leader to bootstrap${describeLeftoverKeys(cluster)}`;
  return decision(observation, 'join.wait-for-leader', why, [], 1000);
}

/** A hint for the case that all data directories were emptied while etcd kept the old keys. */
function describeLeftoverKeys({ initialize, leader, members }: Situation['cluster']): string {
  const holders = members.some(({ role }) => !['', 'uninitialized'].includes(role));
  if (initialize.kind !== 'initialized' || leader !== null || holders) return '';
  return `: etcd records a cluster with system identifier ${initialize.systemIdentifier}, but no registered member has its data; start a member that does. To start over with an empty cluster instead, remove the keys (tenurectl remove)`;
}

/** How long a member that released the leader key leaves it to others before it rejoins the race. */
const SUCCESSOR_WAIT_MS = 3000;

/**
 * A crashed primary may have WAL that no other member has. If it started now, it would replay that WAL and diverge from
 * the new leader. By waiting, it is compared and rewound first.
 */
export function awaitsSuccessor({ observation, cluster }: Situation): boolean {
  const { control } = observation.postgres;
  const crashed = control.known && control.value.state === 'in production';
  const since = observation.memory.leaderlessSince ?? observation.now;
  return (
    crashed &&
    cluster.handover?.leader === observation.name &&
    observation.now - since < SUCCESSOR_WAIT_MS
  );
}
