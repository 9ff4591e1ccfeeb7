/** What a look at the simulated server and its disk shows. */

import type { ProcessIdentity } from '../../../src/base/proc.ts';
import type {
  ControlFile,
  DataDirectory,
  Known,
  PostgresFacts,
  SqlFacts,
  WalSenderFacts,
} from '../../../src/core/model/model.ts';
import { slotName } from '../../../src/core/model/names.ts';
import type { Machine } from '../world.ts';
import { abandoned } from './disk.ts';
import { slotFacts } from './recycling.ts';
import type { Replication } from './replication.ts';

export const PORT = 5432;
const DAMAGED_CONTROL = 'global/pg_control is damaged';
const STARTED = '2026-11-20 11:35:41';

export function factsOf(
  machine: Machine,
  ask: { readonly searchWalEnd: boolean; readonly working: boolean },
): PostgresFacts {
  const { server, disk } = machine;
  server.replication.advance();
  const marker = ask.working ? null : abandoned(disk.marker);
  const { pid, startTicks } = processOf(server);
  return {
    dataDirectory: directoryOf(machine),
    control: controlOf(machine),
    standbySignal: disk.standbySignal,
    postmaster: server.alive
      ? { kind: 'alive', pid, startTicks, adopted: false }
      : { kind: 'none' },
    orphans: server.alive ? 0 : server.orphans,
    ready: readiness(machine),
    sql: sqlOf(machine),
    interrupted: marker?.kind ?? null,
    incarnation: disk.incarnation,
    ...(disk.controlDamaged && { damagedFiles: DAMAGED_CONTROL }),
    walEnd: walEnd(machine, ask.searchWalEnd),
    ...(server.replay.conditions.needsSetting && { replayNeeds: { max_connections: 200 } }),
    ...(disk.full && disk.standbySignal && { noRoomToPromote: true }),
    ...(server.doorShut && server.alive && server.state !== 'starting' && { doorShut: true }),
  };
}

function directoryOf({ disk }: Machine): DataDirectory {
  if (disk.kind === 'empty' || disk.unlinked !== null) return { kind: 'empty' };
  // A copy that has begun in place is no cluster yet, and no longer empty.
  if (disk.broken === 'clone') return { kind: 'foreign', why: 'not empty and without PG_VERSION' };
  return { kind: 'cluster', majorVersion: 15 };
}

function readiness({ server }: Machine): PostgresFacts['ready'] {
  if (!server.alive || server.stopped) return 'no answer';
  if (server.state === 'starting' || server.stopping !== null) return 'rejecting';
  return 'accepting';
}

function controlOf({ disk, server }: Machine): Known<ControlFile> {
  if (disk.kind === 'empty' || disk.unlinked !== null || disk.broken === 'clone')
    return { known: false, why: 'there is no data directory' };
  if (disk.controlDamaged) return { known: false, why: DAMAGED_CONTROL };
  const { control } = disk;
  const state = server.state === 'standby' ? 'in archive recovery' : control.state;
  return {
    known: true,
    value: {
      systemIdentifier: disk.systemIdentifier,
      state,
      timeline: control.timeline,
      checkpointLsn: control.checkpointLsn,
      redoLsn: control.checkpointLsn,
      minRecoveryEndLsn: control.minRecoveryEndLsn,
      minRecoveryEndTimeline: control.minRecoveryEndTimeline,
      dataChecksums: true,
      walLogHints: true,
    },
  };
}

function sqlOf(machine: Machine): Known<SqlFacts> {
  const { server, disk } = machine;
  const serves = server.state === 'standby' || server.state === 'promoting' || server.serves;
  // A stopped postmaster keeps no session from going on: only new ones are refused.
  if (!serves || server.stopped || server.stopping !== null)
    return { known: false, why: server.alive ? '57P03' : 'PostgreSQL does not run' };
  if (disk.controlDamaged) return { known: false, why: DAMAGED_CONTROL };
  const { inRecovery, replication, replay } = server;
  const { end } = disk.wal;
  const walReceiver = receiverOf(machine);
  // As in ReceivedWal: a restarted standby without an upstream reports the end of the WAL on its disk.
  const isFoundOnDisk =
    replication.received === null && disk.upstream === null && disk.wal.end > replay.position.end;
  const received = isFoundOnDisk ? disk.wal.end : replication.received;
  // As in the probe, the timeline of the last walreceiver still counts after that has exited.
  const replays = inRecovery && walReceiver === null && received === null;
  const { timeline } = replays ? replay.position : disk.wal;
  const { delayMs } = replay.conditions;
  return {
    known: true,
    value: {
      inRecovery,
      serverVersion: 150_020,
      systemIdentifier: disk.systemIdentifier,
      postmasterStartTime: `${STARTED}.${String(server.generation).padStart(6, '0')}+00:00`,
      timeline,
      currentLsn: inRecovery ? null : end,
      receiveLsn: inRecovery ? received : null,
      replayLsn: inRecovery ? replay.position.end : null,
      replayTimestamp: null,
      replayPaused: replay.paused,
      ...(inRecovery && replay.blocked && { replayBlocked: true }),
      ...(inRecovery && delayMs > 0 && { applyDelayMs: delayMs }),
      walReceiver,
      walSenders: inRecovery ? [] : server.followers().map(senderOf),
      follows: inRecovery && disk.upstream !== null,
      synchronousStandbyNames: server.commits.names,
      commitsWait: server.commits.wait,
      waitingCommits: server.commits.waiting,
      slots: slotFacts(machine),
      pendingRestart: [],
    },
  };
}

/** The upstream's view of a standby that streams from it. */
export function senderOf(follower: Replication): WalSenderFacts {
  // Each standby counts its own connections, and no two walsenders may share a pid.
  const standby = [...follower.name].reduce((sum, letter) => 31 * sum + letter.charCodeAt(0), 0);
  return {
    pid: 10_000 * (standby % 100_000) + follower.connection,
    applicationName: follower.name,
    userName: 'replicator',
    clientAddress: null,
    state: 'streaming',
    syncState: 'async',
    syncPriority: 0,
    flushLsn: follower.confirmed(),
    slotName: slotName(follower.name),
    startedAt: `${STARTED} ${follower.name} ${String(follower.connection).padStart(6, '0')}`,
  };
}

function receiverOf({ server, disk, name }: Machine): SqlFacts['walReceiver'] {
  const { replication } = server;
  if (server.state !== 'standby' || !replication.streaming || disk.upstream === null) return null;
  return {
    status: 'streaming',
    timeline: disk.wal.timeline,
    host: replication.host ?? disk.upstream,
    port: PORT,
    slotName: slotName(name),
    latestEndLsn: replication.sourceEnd,
  };
}

function walEnd({ server, disk }: Machine, wanted: boolean): PostgresFacts['walEnd'] {
  if (server.alive || server.orphans > 0) return { known: false, why: 'PostgreSQL is not stopped' };
  if (!wanted || disk.kind === 'empty' || disk.controlDamaged)
    return { known: false, why: 'not looked for' };
  return { known: true, value: { timeline: disk.wal.timeline, lsn: disk.wal.end } };
}

/** Its postmaster, as the agent knows it. */
export function processOf({ generation }: Machine['server']): ProcessIdentity {
  return { pid: 100 + generation, startTicks: generation };
}
