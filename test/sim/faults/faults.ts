/** Carries the faults of a schedule out, and undoes them. */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import { SLOT_FAULTS } from '../slots/consumers.ts';
import { STORE } from '../world.ts';
import { damageControlFile, damageRelation } from './damaged-data.ts';
import {
  breakBootstrap,
  fellSource,
  loseDirectory,
  loseDisk,
  mountAnother,
} from './directories.ts';
import {
  failStep,
  failWatchdog,
  hangUnheard,
  hinderPromotion,
  leaveToWatchdog,
} from './hindrances.ts';
import { breakAllLogins, breakLogins } from './logins.ts';
import { loseEndOfWal, restoreSnapshot } from './lost-wal.ts';
import { promoteByHand } from './manual-promotions.ts';
import {
  cancelWaits,
  changeSynchronousMode,
  deleteOneKey,
  startByHand,
  stopDaemonInPause,
  wipe,
} from './operators.ts';
import { blockReplay, delayReplay, pauseReplay, raiseSetting, slowReplay } from './replay.ts';
import { replace, restore } from './restores.ts';
import { revokeLeases } from './revoked.ts';
import { SICKNESSES } from './sickness.ts';
import { compactUnderWatch, staleReads } from './store-lags.ts';
import { ask, both, cut, type FaultTarget, type Undo } from './target.ts';
import { deleteAtElection, fallInTurn, pauseAt, restartPromisers, starve } from './traps.ts';

/** Seconds. */
const LEAST_TTL = 5;
/** How late WAL arrives on the present connection of a standby that falls behind. */
export const HELD_WALSENDER_MS = 1500;

/** Does it; what it returns ends it. */
export function inflict(target: FaultTarget, fault: Fault): { undo: Undo; on: string } {
  const node = chosen(target, fault);
  const undo = APPLY[fault.kind](target, node, fault) ?? (() => undefined);
  return { undo, on: node.name };
}

function chosen({ nodes, leader, world }: FaultTarget, { who, amount }: Fault): SimNode {
  const first = nodes[0] as SimNode;
  const leads = leader();
  if (who === 'leader') return leads ?? world.random('who').pick(nodes);
  if (who !== 'standby') return nodes.find(({ name }) => name === who) ?? first;
  const others = nodes.filter((node) => node !== leads);
  return others[Math.floor(amount * others.length)] ?? first;
}

type Apply = (target: FaultTarget, node: SimNode, fault: Fault) => Undo | undefined;

const APPLY: Readonly<Record<Fault['kind'], Apply>> = {
  ...SLOT_FAULTS,
  ...SICKNESSES,
  'kill postmaster': (_target, node, { amount }) => {
    node.server.killPostmaster(amount < 0.4 ? 1 + Math.floor(amount * 10) : 0);
    return undefined;
  },
  'stop postmaster': (_target, { server }) => {
    if (!server.alive) return undefined;
    server.postmasterStopped = true;
    const { generation } = server;
    return () => {
      if (server.generation === generation) server.postmasterGoesOn();
    };
  },
  'stop hangs': (_target, { server }) => {
    server.stopHangs = true;
    return () => {
      server.stopHangs = false;
    };
  },
  'machines starve': ({ nodes }, _node, { amount }) => {
    for (const { server } of nodes) server.namesTakeMs = amount * 10_000;
    return () => {
      for (const { server } of nodes) server.namesTakeMs = 0;
    };
  },
  'slow disk': (_target, { server }, { amount }) => {
    server.slowness = 1 + amount * 40;
    return () => {
      server.slowness = 1;
    };
  },
  // With the sessions of clients, or without: then only new connections get no answer.
  'server hangs': ({ hangs }, node, { amount }) =>
    hangs.begin(node, amount < 0.6 ? 'server' : 'postmaster', amount % 0.2 < 0.14, false),
  'disk hangs': ({ hangs }, node, { amount }) =>
    hangs.begin(node, 'disk', amount % 0.2 < 0.14, amount < 0.4),
  'kill at promotion': (target, _node, { amount }) =>
    target.trap('promoting', amount * 60, ({ server }) => server.killPostmaster(0)),
  'crash at promotion': (target, _node, { amount }) =>
    target.trap('promoting', amount * 60, (node) => {
      node.killDaemon();
      node.later(1000, () => node.startDaemon());
    }),
  'pause at hand-over': (target, _node, { amount }) => pauseAt(target, 'shut down', amount * 40),
  'pause at start': (target, _node, { amount }) => pauseAt(target, 'starting', amount * 40),
  'pause at promotion': (target, _node, { amount }) =>
    pauseAt(target, amount < 0.5 ? 'permitted' : 'promoting', amount * 20),
  'daemon starves': starve,
  'guard crash': (_target, node) => {
    node.killGuard();
    return undefined;
  },
  'guard pause': (_target, node) => node.stopGuard(),
  'daemon crash': (_target, node) => {
    node.killDaemon();
    return () => node.startDaemon();
  },
  'daemon pause': (_target, node) => {
    const process = node.daemon?.process;
    process?.stop('signal');
    return () => process?.goOn('signal');
  },
  'daemon restart': (_target, node) => {
    node.supervised = false;
    node.terminateDaemon();
    return () => {
      node.supervised = true;
      // Still busy with leaving: the supervisor has its turn when it is gone.
      node.startDaemon();
    };
  },
  'machine pause': (_target, node) => {
    node.freeze();
    return () => node.thaw();
  },
  'node crash': (_target, node) => {
    node.crash();
    return () => node.boot();
  },
  'disk lost': loseDisk,
  'directory lost': loseDirectory,
  'other cluster': mountAnother,
  'wal lost': loseEndOfWal,
  'older snapshot': restoreSnapshot,
  'page damaged': damageRelation,
  'file damaged': damageRelation,
  'control damaged': damageControlFile,
  'bootstrap breaks': breakBootstrap,
  'source falls': fellSource,
  'promotion hindered': hinderPromotion,
  'watchdog fails': failWatchdog,
  'watchdog alone': leaveToWatchdog,
  'setting raised': raiseSetting,
  'replay lags': slowReplay,
  'replay paused': pauseReplay,
  'replay delayed': delayReplay,
  'replay blocked': blockReplay,
  'standby falls behind': (_target, { server: { replication } }) => {
    const { connection, lagMs } = replication;
    replication.advance();
    replication.lagMs = HELD_WALSENDER_MS;
    return () => {
      if (replication.connection === connection) replication.lagMs = lagMs;
    };
  },
  'step fails at promotion': failStep,
  'hangs unheard': hangUnheard,
  'logins fail': breakLogins,
  'all logins fail': breakAllLogins,
  'promisers restart': restartPromisers,
  'cut from store': (target, { name }) => cut(target, [[STORE, name]]),
  'cut to store': (target, { name }) => cut(target, [[name, STORE]]),
  'cut off store': (target, { name }) => cut(target, both(name, STORE)),
  'cut nodes': (target, { name }, { other }) =>
    name === other ? undefined : cut(target, both(name, other)),
  'cut nodes one way': (target, { name }, { other }) =>
    name === other ? undefined : cut(target, [[name, other]]),
  isolate,
  'cut in turn': cutInTurn,
  'store outage': ({ world }) => {
    world.weather.outage = true;
    return () => {
      world.weather.outage = false;
      world.store.breakWatches('watch: the store was away');
    };
  },
  'store slow': ({ world }, _node, { amount }) => {
    world.weather.slowMs = 50 + amount * 2500;
    return () => {
      world.weather.slowMs = 0;
      world.weather.badUntil = world.scheduler.now;
    };
  },
  'store lossy': ({ world }, _node, { amount }) => {
    world.weather.lossRate = 0.05 + amount * 0.45;
    return () => {
      world.weather.lossRate = 0;
      world.weather.badUntil = world.scheduler.now;
    };
  },
  'store leader': ({ world }) => {
    world.store.changeLeader();
    world.store.breakWatches('watch: the store has a new leader');
    return undefined;
  },
  'deposed member': deposedMember,
  'no space': ({ world }) => {
    world.store.full = true;
    return () => {
      world.store.full = false;
    };
  },
  'watch break': ({ world }) => {
    world.store.breakWatches('watch: the stream ended');
    return undefined;
  },
  'watch compacted': compactUnderWatch,
  'stale reads': staleReads,
  'wall jump': (_target, node, { amount }) => {
    node.wallOffset += (amount - 0.5) * 7_200_000;
    return undefined;
  },
  'delete leader key': (target) => {
    target.deleteLeaderKey();
    return undefined;
  },
  'delete at election': deleteAtElection,
  'no room at promotion': (target) => {
    let full: SimNode | null = null;
    const cancel = target.trap('elected', 0, (node) => {
      full = node;
      node.disk.full = true;
    });
    return () => {
      cancel();
      if (full === null) return;
      full.disk.full = false;
      full.disk.roomSince = target.world.scheduler.now;
    };
  },
  'scheduled switchover': (target, _node, { other, amount, forMs }) => {
    const leads = target.leader();
    if (leads === null) return undefined;
    const member = amount < 0.5 && other !== leads.name ? other : undefined;
    const at = isoIn(leads, forMs);
    target.put('failover', JSON.stringify({ leader: leads.name, member, scheduled_at: at }));
    return undefined;
  },
  'scheduled restart': (_target, node, { forMs }) => {
    const { daemon } = node;
    const filter = { role: null, olderThan: null, pendingOnly: false };
    daemon?.process.deliver(() => {
      const { postgres } = daemon.runtime.status.snapshot();
      const sql = postgres?.sql.known === true ? postgres.sql.value : null;
      const postmasterStartTime = sql?.postmasterStartTime ?? null;
      const at = isoIn(node, forMs);
      daemon.runtime.requests.schedule({ filter, timeoutMs: null, at, postmasterStartTime });
    });
    return undefined;
  },
  switchover: (target, _node, { other, amount }) => {
    const candidate = amount < 0.5 ? other : undefined;
    const leads = target.leader()?.name;
    // Without a leader's name it is a failover, by which an operator takes losses upon himself.
    const named = target.synchronous || amount % 0.2 < 0.1;
    const from = named ? leads : undefined;
    if ((candidate === undefined || target.synchronous) && from === undefined) return undefined;
    target.put('failover', JSON.stringify({ leader: from, member: candidate }));
    return undefined;
  },
  restart: (_target, node) => {
    const filter = { role: null, olderThan: null, pendingOnly: false };
    return ask(node, { do: 'restart', filter, timeoutMs: null });
  },
  reinitialize: (_target, node, { amount }) =>
    ask(node, { do: 'reinitialize', force: amount < 0.3, fromLeader: amount % 0.2 < 0.1 }),
  pause: (target) => {
    target.put('config', JSON.stringify({ ...target.config(), pause: true }));
    return () => target.put('config', JSON.stringify({ ...target.config(), pause: undefined }));
  },
  'pause, then cut': pauseThenCut,
  'daemon stopped in a pause': stopDaemonInPause,
  ttl: changeTtl,
  'synchronous mode': changeSynchronousMode,
  'store wiped': wipe,
  'store restored': restore,
  'store replaced': replace,
  'leases revoked': revokeLeases,
  'leaders fall': fallInTurn,
  'started by hand': startByHand,
  'started as a primary': startByHand,
  'promoted by hand': promoteByHand,
  'key deleted': deleteOneKey,
  'waits cancelled': cancelWaits,
  changeover: (_target, node) => {
    node.installed = 'patroni';
    node.terminateDaemon();
    return () => {
      node.installed = 'tenure';
      node.terminateDaemon();
    };
  },
  'tags changed': (_target, node, { tags = {} }) => {
    node.retag(tags);
    return undefined;
  },
};

/** By the clock of that node's daemons. */
function isoIn({ daemon }: SimNode, ms: number): string {
  return new Date((daemon?.clock.wall().getTime() ?? 0) + ms).toISOString();
}

function isolate(target: FaultTarget, { name }: SimNode): Undo {
  return cut(target, [
    ...both(name, STORE),
    ...target.nodes.flatMap((other) => (other.name === name ? [] : both(name, other.name))),
  ]);
}

/** First the store cannot be reached, then nobody. */
function cutInTurn(target: FaultTarget, node: SimNode, { forMs, amount }: Fault): Undo {
  const first = cut(target, both(node.name, STORE));
  let then: Undo = () => undefined;
  const cancel = target.world.scheduler.after(forMs * amount, () => {
    then = isolate(target, node);
  });
  return () => {
    cancel();
    first();
    then();
  };
}

/**
 * As short as it may be, or back to what the other times need. Often the leader loses the store in the moment
 * in which its key moves to the new lease.
 */
function changeTtl(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo | undefined {
  const { ttl, loop_wait, retry_timeout } = target.config();
  const longer = Math.max(LEAST_TTL + 1, Number(loop_wait) + 2 * Number(retry_timeout));
  const changed = Number(ttl) > LEAST_TTL ? LEAST_TTL : longer;
  target.put('config', JSON.stringify({ ...target.config(), ttl: changed }));
  if (amount < 0.4) return undefined;
  let undo: Undo | null = null;
  const cancel = target.trap('elected', (amount - 0.4) * 10, ({ name }) => {
    undo = cut(target, both(name, STORE));
  });
  return () => {
    cancel();
    undo?.();
  };
}

/** Maintenance mode ends, and the leader loses the store before it could renew. */
function pauseThenCut(target: FaultTarget, { name }: SimNode, { forMs, amount }: Fault): Undo {
  const { scheduler } = target.world;
  const put = (pause: true | undefined): void =>
    target.put('config', JSON.stringify({ ...target.config(), pause }));
  let undo: Undo | null = null;
  let over = false;
  put(true);
  scheduler.after(forMs * 0.2, () => {
    scheduler.entered = true;
    put(undefined);
  });
  scheduler.after(forMs * 0.2 + amount * 1500, () => {
    if (!over) undo = cut(target, both(name, STORE));
  });
  return () => {
    over = true;
    undo?.();
  };
}

/**
 * The store's leader changes, and the member that led does not know it for a while: it goes on
 * answering this node's keep-alives. Soon after, the node loses sight of the store altogether.
 */
function deposedMember(
  target: FaultTarget,
  { name }: SimNode,
  { forMs, amount }: Fault,
): Undo | undefined {
  const { store, weather, scheduler } = target.world;
  store.changeLeader();
  weather.deposed.set(name, scheduler.now + forMs);
  if (amount < 0.3) return undefined;
  let undo: Undo | null = null;
  let over = false;
  scheduler.after(forMs * amount, () => {
    if (!over) undo = cut(target, both(name, STORE));
  });
  return () => {
    over = true;
    weather.deposed.delete(name);
    undo?.();
  };
}
