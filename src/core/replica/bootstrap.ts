/**
 * Rules that check the data directory and fill an empty one by bootstrap or clone (contract 5.3.10–11, 5.7; rules S4, S7;
 * field D20).
 */

import { returnBackupKey } from '../dcs-reset/restored.ts';
import { moveLeaderKey } from '../leader/leading.ts';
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
import { isNamed, withdraw } from '../sync/leave-sync.ts';
import { includesName } from '../sync/quorum.ts';

const SOON_MS = 250;

export const joining: readonly Rule[] = [
  unheardKey,
  ({ observation }) => unreadableDirectory(observation),
  ({ observation }) => foreignDirectory(observation),
  otherCluster,
  finishBootstrap,
  bootstrapFailed,
  lostDirectory,
  lostServer,
  bootstrap,
  clone,
  cloneWithoutLeader,
  waitForLeader,
];

/**
 * Won without an answer, the key lives for as long as the member key does, and the rules below would never let it come
 * to those of a leader. Only who holds it can release it (simulator, test-9593).
 */
function unheardKey(s: Situation): Decision | null {
  const { observation, cluster, ours } = s;
  if (ours || cluster.leader?.leaseId !== observation.lease.leaseId) return null;
  const settle = (known: Situation, ...first: Step[]): Decision | null => {
    const decided = returnBackupKey(known) ?? moveLeaderKey(known);
    return decided && { ...decided, rule: 'join.unheard-key', steps: [...first, ...decided.steps] };
  };
  const unusable =
    unreadableDirectory(observation) ?? foreignDirectory(observation) ?? otherCluster(s);
  // A primary has its deadline, or is left alone in pause; the lease of a daemon that ends runs out.
  if (unusable === null ? !empty(observation) : runsAsPrimary(s) || unusable.steps.length > 0)
    return null;
  // The key of a backup waits for word that no primary runs, and a disk that hangs gives none.
  const waits = returnBackupKey(s)?.steps.length === 0;
  const mayWrite =
    observation.settings.paused || observation.now < (observation.lease.deadline ?? 0);
  if (unusable !== null && (mayWrite || !waits)) return settle(s);
  // With SIGKILL pending it is as good as gone, and on a lost volume it may never be more than that (rule S1).
  const postgres = { ...observation.postgres, postmaster: { kind: 'none' }, orphans: 0 } as const;
  return settle(
    { ...s, sql: null, observation: { ...observation, postgres } },
    { do: 'killEverything' },
  );
}

/**
 * Whatever is in it: never touched, never guessed at (S4, S7). Below a server that runs it is the disk that
 * hangs or fails; how long a leader may go on like that is for leader/unhealthy.ts to say.
 */
export function unreadableDirectory(observation: Observation): Decision | null {
  const { dataDirectory, diskPendingSince: since } = observation.postgres;
  if (dataDirectory.kind !== 'unreadable') return null;
  const { why, late } = dataDirectory;
  if (since === undefined && late !== true)
    return keptOut(observation, 'join.unreadable', `data directory: ${why}`);
  // It may only be slow, as after a crash of the whole machine: that ends no daemon, not even at its start. And it
  // may have answered since the look gave it up.
  const said =
    since === undefined
      ? `data directory: ${why}`
      : `the data disk has not answered for ${Math.round((observation.now - since) / 1000)} s; waiting for it to respond`;
  return decision(observation, 'join.unreadable', said, [], 1000);
}

/** Not a PostgreSQL cluster: never touched either. */
export function foreignDirectory(observation: Observation): Decision | null {
  const { dataDirectory, interrupted } = observation.postgres;
  if (dataDirectory.kind !== 'foreign' || interrupted !== null) return null;
  return keptOut(observation, 'join.foreign-directory', `data directory: ${dataDirectory.why}`);
}

/** At its start the daemon says so and ends; later there may be a server to look after. */
function keptOut(observation: Observation, rule: RuleId, why: string): Decision {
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
  const why = `the data directory has system identifier ${own}, but the cluster's is ${expected}: it belongs to another cluster. If that is intended, as after pg_upgrade, see docs/guide/operations.md, "Major upgrade or point-in-time restore"`;
  if (observation.settings.paused) {
    // Whoever is the cluster's own may have it (contract 5.3.11).
    const resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;
    return decision(observation, 'join.other-cluster', why, ours ? [resign] : []);
  }
  return decision(observation, 'join.other-cluster', why, [{ do: 'exit', code: 1, message: why }]);
}

function finishBootstrap(s: Situation): Decision | null {
  const { observation, cluster } = s;
  if (cluster.leader !== null || !bootstrapIsOurs(s) || observation.postgres.interrupted !== null)
    return null;
  if (s.sql === null) return awaitFirstAnswer(observation);
  if (!runsAsPrimary(s)) return null;
  return decision(
    observation,
    'join.finish-bootstrap',
    'initialized a new cluster',
    [{ do: 'finishBootstrap', systemIdentifier: s.sql.systemIdentifier }],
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

/** Our own bootstrap failed, now or in an earlier life: give the key back, then pause, then try again. */
function bootstrapFailed(s: Situation): Decision | null {
  const { observation, cluster } = s;
  if (!bootstrapIsOurs(s) || cluster.initialize.kind !== 'bootstrapping' || runsAsPrimary(s))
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
  const kept = keepBootstrapped(s, modRevision);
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
 * PostgreSQL has ended between its bootstrap and the word of that in the store. No clone replaces whole data: beside a
 * cluster that another member made now, this one would stay out (S7, S8; simulator, bootstrapbreaks-232).
 */
function keepBootstrapped(s: Situation, modRevision: number): Decision | null {
  const { observation, cluster } = s;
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
  if (!standbySignal && cluster.leader === null && forgotten(s) === null) {
    const leaving = control.value.systemIdentifier;
    return keep('writing its system identifier to /initialize', {
      do: 'releaseInitialize',
      modRevision,
      leaving,
    });
  }
  // Somebody else may lead, or have led: that is for the rules of an emptied store, which go by member keys.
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

export function empty(observation: Observation): boolean {
  const { dataDirectory, interrupted } = observation.postgres;
  return (
    dataDirectory.kind === 'absent' || dataDirectory.kind === 'empty' || interrupted === 'bootstrap'
  );
}

/**
 * The leader's data directory is gone: nobody can be served by this key. A server that was started
 * there before (something was mounted over it, it was moved) goes on taking writes, so it is ended
 * first (contract 5.3.10).
 */
function lostDirectory({ observation, ours }: Situation): Decision | null {
  if (!ours || !empty(observation)) return null;
  const resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;
  return decision(
    observation,
    'join.lost-directory',
    'the data directory is empty; killing PostgreSQL and releasing the leader key',
    [{ do: 'killEverything' }, resign],
    SOON_MS,
  );
}

/** Whatever still runs there belongs to a data directory that is no more. */
function lostServer({ observation }: Situation): Decision | null {
  const { postmaster, orphans } = observation.postgres;
  if (!empty(observation) || (postmaster.kind !== 'alive' && orphans === 0)) return null;
  return decision(
    observation,
    'join.lost-server',
    'killing PostgreSQL: it is running, but its data directory is empty',
    [{ do: 'killEverything' }],
    SOON_MS,
  );
}

/**
 * Why there is a cluster already, though the store does not know it any more: it was wiped. A new one
 * beside it would be empty, and shut out all that have the data. Null: nobody knows of any.
 */
export function forgotten({ observation, cluster }: Situation): string | null {
  const holder = cluster.members.find(
    (member) => member.name !== observation.name && showsData(member),
  );
  if (holder !== undefined) return `${holder.name} has a data directory`;
  const last = observation.memory.lastLeader;
  // One that is only presumed may have failed to make the cluster.
  if (last === null || last.modRevision === 0) return null;
  return `${last.name} was its leader (to bootstrap a new cluster, restart this daemon)`;
}

function bootstrap(s: Situation): Decision | null {
  const { observation, cluster } = s;
  if (!empty(observation) || cluster.leader !== null || cluster.initialize.kind !== 'absent')
    return null;
  const pause = pauseAfterFailure(observation);
  if (
    forgotten(s) !== null ||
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

function clone(s: Situation): Decision | null {
  const { observation, otherLeader } = s;
  if (!empty(observation) || otherLeader === null || observation.settings.paused) return null;
  const pause = pauseAfterFailure(observation);
  const from = cloneSource(s, otherLeader);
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
  const leaving = withdraw(s, 'join.clone', 'cloning');
  if (leaving !== null) return leaving;
  return decision(
    observation,
    'join.clone',
    `the data directory is empty; cloning from ${sourceText(s, from)}`,
    [{ do: 'startJob', job: cloneJob(s, from, 'the data directory is empty') }],
    SOON_MS,
  );
}

function cloneWithoutLeader(s: Situation): Decision | null {
  const { observation, cluster } = s;
  const { settings, postgres } = observation;
  if (!settings.clonesWithoutLeader || settings.paused || cluster.leader !== null) return null;
  const unfinished = postgres.interrupted === 'clone' && postgres.postmaster.kind === 'none';
  if (cluster.initialize.kind !== 'initialized' || !(empty(observation) || unfinished)) return null;
  const obstacle =
    trustedWithCommits(s) ??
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
    return '/sync says that this member has every acknowledged commit, which a backup may not; waiting for a leader (if all other data is lost, turn synchronous_mode off)';
  if (cluster.handover?.candidate === observation.name)
    return 'the last leader named this member as its successor, and a backup may lack its commits; waiting for a leader (if all other data is lost, restore on another member)';
  return null;
}

/**
 * A running member with the clonefrom tag, else the leader; the leader after a failure (contract 2.8). No slot keeps
 * the WAL after a copy of a member that does not stream, and after that of our own data it is gone: another such copy
 * would get nothing either (simulator, x-727).
 */
export function cloneSource(s: Situation, leader: Member): Upstream | null {
  const { observation, cluster } = s;
  // Whom /sync names may lead as soon as it is consistent: only the leader's copy has everything (S5).
  if (isNamed(s) || observation.memory.stranded !== null) return upstreamOf(leader);
  const tagged = cluster.members.filter(
    (member) =>
      member.tags.clonefrom &&
      !member.tags.nostream &&
      !staysBehind(member, s) &&
      member.state === 'running' &&
      member.name !== observation.name &&
      member.name !== leader.name,
  );
  const source = observation.memory.failures.length > 0 ? undefined : tagged[0];
  const member = source ?? memberNamed(cluster, leader.name);
  return member === null ? null : upstreamOf(member);
}

/**
 * No slot goes back: that of this node may be further on than a copy of such a member, at this leader or at the next
 * (simulator, test-193283, cf-1682).
 */
function staysBehind(member: Member, { cluster }: Situation): boolean {
  // A copy of a standby is sure to reach only what that one has replayed.
  const copied = member.replayLsn ?? member.position ?? 0;
  return member.replicationState !== 'streaming' && copied < (cluster.status.optime ?? 0);
}

/** What an archive has may be of yesterday, and is consistent all the same: see {@link cloneSource}. */
export function cloneJob(s: Situation, from: Upstream, why: string): Job {
  return {
    kind: 'clone',
    from,
    why,
    ...(isNamed(s) && { basebackup: true }),
    ...(mustKeepData(s.observation) && { oldData: 'keep' }),
  };
}

export function sourceText(s: Situation, from: Upstream): string {
  const restores = s.observation.settings.clonesFromRepository && !isNamed(s);
  return restores ? `${REPOSITORY} (if that fails, from ${from.name})` : from.name;
}

/** An unfinished rewind calls for a clone, but gives no permission to delete what it left (rule S7). */
function mustKeepData(observation: Observation): boolean {
  const { postgres, settings } = observation;
  const mayRemove =
    settings.removeDataDirectoryOnRewindFailure || settings.removeDataDirectoryOnDivergedTimelines;
  return postgres.interrupted === 'rewind' && !empty(observation) && !mayRemove;
}

/** Remaining pause after failed work, ms; 0 when the next try is due. */
export function pauseAfterFailure(observation: Observation): number {
  const { failures } = observation.memory;
  const last = failures.at(-1);
  // The first failure is repeated at once: two clones on a fresh primary can step on each other.
  if (last === undefined || failures.length < 2) return 0;
  return Math.max(0, last.at + rejoinBackoffMs(failures.length - 1) - observation.now);
}

function waitForLeader(s: Situation): Decision | null {
  const { observation, cluster } = s;
  if (!empty(observation)) return null;
  const wiped = cluster.initialize.kind === 'absent' ? forgotten(s) : null;
  const why =
    cluster.initialize.kind === 'bootstrapping'
      ? `${cluster.initialize.owner ?? 'another member'} is bootstrapping`
      : observation.settings.paused
        ? 'paused with an empty data directory'
        : wiped !== null
          ? `etcd has no record of this cluster, but ${wiped}; waiting for its leader`
          : `waiting for leader to bootstrap${ownerless(cluster)}`;
  return decision(observation, 'join.wait-for-leader', why, [], 1000);
}

/** All nodes were emptied to begin anew, say, and the store still has the keys of before. */
function ownerless({ initialize, leader, members }: Situation['cluster']): string {
  const holders = members.some(({ role }) => !['', 'uninitialized'].includes(role));
  if (initialize.kind !== 'initialized' || leader !== null || holders) return '';
  return `: etcd records a cluster with system identifier ${initialize.systemIdentifier}, but no registered member has its data; start a member that does. To start over with an empty cluster instead, remove the keys (tenurectl remove)`;
}

/** For another member to take a key that was given away, before its last holder races for it again, ms. */
const HEIR_MS = 3000;

/**
 * A primary that crashed may have a record that nobody else has. Started now it would recover that, and then
 * stand beside the new leader's history; compared first, it is rewound.
 */
export function awaitsHeir({ observation, cluster }: Situation): boolean {
  const { control } = observation.postgres;
  const crashed = control.known && control.value.state === 'in production';
  const since = observation.memory.leaderlessSince ?? observation.now;
  return (
    crashed && cluster.handover?.leader === observation.name && observation.now - since < HEIR_MS
  );
}
