/** What operators seldom do: change the synchronous mode while the cluster runs, delete keys by hand. */

import type { SimNode } from '../node.ts';
import { deletedKey, type Fault } from '../schedule.ts';
import { both, cut, type FaultTarget, type Undo } from './target.ts';

/** How long a client waits before it cancels, and how often one looks at its watch, ms. */
const PATIENCE_MS = 1000;
const WATCH_MS = 200;

const MODES = ['off', 'on', 'quorum'] as const;

/** To any other of the modes, node counts and strict or not; half of those that were synchronous stay changed. */
export function changeSynchronousMode(
  target: FaultTarget,
  _node: SimNode,
  { amount }: Fault,
): Undo {
  const { synchronous_mode, synchronous_mode_strict, synchronous_node_count } = target.config();
  const before = { synchronous_mode, synchronous_mode_strict, synchronous_node_count };
  const pick = Math.floor(amount * 1000);
  const present = MODES.findIndex((mode) => mode === (synchronous_mode ?? 'off'));
  // Of six, two leave the mode as it is, and change the rest.
  const mode = MODES[(present + ((pick % 6) >> 1)) % MODES.length];
  // Only a cluster that is, or once was, synchronous has a node count.
  const wasSynchronous = synchronous_node_count !== undefined;
  const same = wasSynchronous && mode === synchronous_mode;
  const changed = {
    synchronous_mode: mode,
    synchronous_mode_strict: same ? synchronous_mode_strict !== true : pick % 7 < 2,
    synchronous_node_count: 1 + (pick % 2),
  };
  target.put('config', JSON.stringify({ ...target.config(), ...changed }));
  if (wasSynchronous && amount < 0.5) return () => undefined;
  return () => target.put('config', JSON.stringify({ ...target.config(), ...before }));
}

/** By hand, with etcdctl; of the members that of the node which is hit. */
export function deleteOneKey(target: FaultTarget, { name }: SimNode, fault: Fault): undefined {
  const wanted = deletedKey(fault);
  target.deleteKeys((key) => key === (wanted === 'members/' ? wanted + name : wanted));
}

const MOMENTS = ['elected', 'promoting', 'shut down'] as const;

/** All keys of the cluster, at once or at the next moment that matters; leases and members live on. */
export function wipe(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo | undefined {
  const deleteAll = (): void => target.deleteKeys(() => true);
  const moment = MOMENTS[Math.floor(amount * 2 * MOMENTS.length)];
  if (moment !== undefined) return target.trap(moment, (amount * 100) % 40, deleteAll);
  deleteAll();
  return undefined;
}

/** The leader loses its standbys, and clients do not wait; half of the time it is lost itself before that ends. */
export function cancelWaits(target: FaultTarget, node: SimNode, { forMs, amount }: Fault): Undo {
  const { scheduler } = target.world;
  const leader = target.leader() ?? node;
  const others = target.nodes.filter((one) => one !== leader);
  const heal = cut(
    target,
    others.flatMap(({ name }) => both(leader.name, name)),
  );
  let over = false;
  const look = (): void => {
    if (over) return;
    leader.server.commits.giveUp(PATIENCE_MS);
    scheduler.after(WATCH_MS, look);
  };
  look();
  const crashes = amount < 0.5;
  const cancel = crashes ? scheduler.after(forMs * 0.8, () => leader.crash()) : () => undefined;
  return () => {
    over = true;
    cancel();
    heal();
    if (crashes) leader.boot();
  };
}

/** Between the steps of an operator who updates the daemons, ms. */
const STEP_MS = 3000;

/**
 * The cluster is paused, the leader's daemon is stopped, and the cluster is resumed without it. Half of the time the
 * other daemons are restarted after its keys have gone, so that they know nothing of the pause.
 */
export function stopDaemonInPause(
  target: FaultTarget,
  node: SimNode,
  { forMs, amount }: Fault,
): Undo {
  const { scheduler } = target.world;
  const leader = target.leader() ?? node;
  const put = (pause: true | undefined): void => {
    scheduler.entered = true;
    target.put('config', JSON.stringify({ ...target.config(), pause }));
  };
  put(true);
  const pending = [
    scheduler.after(STEP_MS, () => {
      leader.supervised = false;
      leader.terminateDaemon();
    }),
    scheduler.after(2 * STEP_MS, () => put(undefined)),
    scheduler.after(forMs / 2, () => {
      if (amount < 0.5) return;
      for (const other of target.nodes) if (other !== leader) other.terminateDaemon();
    }),
  ];
  return () => {
    for (const cancel of pending) cancel();
    put(undefined);
    leader.supervised = true;
    leader.startDaemon();
  };
}

/** From look to look whether a server that is being stopped is down, and for how long one looks, ms. */
const DOWN_MS = 50;
const DOWN_LOOKS = 400;

/**
 * The daemon is stopped, and PostgreSQL started without it, as by its own service after a reboot: whoever was demoted or
 * stopped in order comes up as a standby (S8). Later the daemon finds that server.
 */
export function startByHand({ world, leader }: FaultTarget, node: SimNode, { kind }: Fault): Undo {
  const { scheduler } = world;
  const { server, disk, kills } = node;
  let looks = DOWN_LOOKS;
  const look = (): void => {
    looks -= 1;
    if (node.supervised || looks <= 0) return;
    if (node.up && !node.frozen && node.daemon === null && !server.alive) {
      if (disk.kind !== 'cluster' || disk.broken !== null || disk.hangs !== null) return;
      // The daemon has exited on finding another cluster's data, without making them a standby.
      if (node.kills > kills || disk.ofAnotherCluster) return;
      const beside = kind === 'started as a primary' && ![null, node].includes(leader());
      if (beside) disk.standbySignal = false;
      const how = disk.standbySignal ? '' : ', as a primary';
      if (beside) {
        node.adoptedUntil = Number.POSITIVE_INFINITY;
        node.besideLeader = true;
      }
      world.witness.note('FAULT', `PostgreSQL of ${node.name} is started by hand${how}`);
      server.start(disk.standbySignal ? 'standby' : 'primary', 100);
    } else scheduler.after(DOWN_MS, look);
  };
  node.supervised = false;
  // A daemon that was killed has left the data as they were, perhaps as a primary's; also one that is
  // killed while it stops.
  const wasThere = node.daemon !== null;
  node.terminateDaemon();
  if (wasThere) look();
  return () => {
    node.supervised = true;
    node.startDaemon();
  };
}
