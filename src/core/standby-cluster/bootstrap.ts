/** Creates a standby cluster from the remote cluster, from a backup, or from an existing data directory. */
import { backupOf } from '../model/backup.ts';
import type { Decision, Job, Step } from '../model/model.ts';
import {
  bootstrapIsOurs,
  cloneJob,
  evidenceOfCluster,
  hasEmptyDirectory,
  pauseAfterFailure,
} from '../replica/bootstrap.ts';
import { decision, leaderlessMs, type Rule, runsAsPrimary, type Situation } from '../situation.ts';

const SOON_MS = 250;

export const standbyBootstrap: readonly Rule[] = [initialize, bootstrap];

/** No primary will come to write `/initialize`, so any member with data does. */
function initialize(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const { dataDirectory, interrupted, control } = observation.postgres;
  if (dataDirectory.kind !== 'cluster' || interrupted !== null || !control.known) return null;
  const { systemIdentifier } = control.value;
  const write = (step: Step): Decision =>
    decision(
      observation,
      'standby.initialize',
      `recording the standby cluster with system identifier ${systemIdentifier}`,
      [step],
      0,
    );
  const { initialize: key, leader, members } = cluster;
  if (key.kind === 'bootstrapping' && bootstrapIsOurs(situation))
    return write({
      do: 'releaseInitialize',
      modRevision: key.modRevision,
      leaving: systemIdentifier,
    });
  const primary = runsAsPrimary(situation) || members.some(({ role }) => role === 'primary');
  if (key.kind !== 'absent' || leader !== null || primary) return null;
  return write({ do: 'restoreInitialize', systemIdentifier });
}

function bootstrap(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (!mayCopy(situation)) return null;
  const job = copyJob(situation);
  if (typeof job === 'string')
    return {
      ...decision(
        observation,
        'standby.bootstrap',
        `cannot bootstrap the standby leader yet: ${job}`,
        [],
        1000,
      ),
      level: 'warning',
    };
  const lock = cluster.initialize.kind === 'absent' ? [{ do: 'raceInitialize' } as const] : [];
  return decision(
    observation,
    'standby.bootstrap',
    'trying to bootstrap a new standby leader',
    [...lock, { do: 'startJob', job }],
    SOON_MS,
  );
}

function mayCopy(situation: Situation): boolean {
  const { observation, cluster } = situation;
  const { settings, postgres } = observation;
  if (!hasEmptyDirectory(observation) && postgres.interrupted === null) return false;
  if (postgres.postmaster.kind !== 'none' || postgres.orphans > 0) return false;
  if (cluster.leader !== null || settings.paused || settings.tags.nofailover) return false;
  if (settings.cloneHold !== undefined) return false;
  if (cluster.initialize.kind === 'absent')
    return settings.mayBootstrap && evidenceOfCluster(situation) === null;
  // Unlike a primary cluster, one that has lost all its data can get it again.
  return cluster.initialize.kind === 'initialized' && leaderlessMs(situation) > settings.ttlMs;
}

/** Returns the clone job, or the reason why none can start now. */
function copyJob(situation: Situation): Job | string {
  const {
    observation,
    cluster: { initialize: key },
  } = situation;
  const { remote, upstream, settings, memory, postgres } = observation;
  const why = 'the standby cluster has no leader';
  if (pauseAfterFailure(observation) > 0)
    return `backing off after a failed attempt (${memory.failures.at(-1)?.why})`;
  if (remote !== undefined) return cloneJob(situation, remote, why);
  if (settings.clonesWithoutLeader && postgres.interrupted !== 'rewind')
    return {
      kind: 'clone',
      from: backupOf(key.kind === 'initialized' ? key.systemIdentifier : null),
      why,
    };
  if (settings.remoteServers?.length && !upstream.known) return upstream.why;
  return 'standby_cluster has no usable host, and no method in create_replica_methods has no_leader';
}
