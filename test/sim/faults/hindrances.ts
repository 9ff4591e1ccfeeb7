/** What keeps a member from leading while its daemon is well. */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import type { FaultTarget, Undo } from './target.ts';

/** Longest that a script takes, as a share of its fault: more than a ttl. */
const SCRIPT_SHARE = 0.4;

/** `pre_promote` of the next winner takes its time, and mostly says no. A leader that is hit goes down first, for a race. */
export function hinderPromotion(
  target: FaultTarget,
  node: SimNode,
  { amount, forMs }: Fault,
): Undo {
  const crashes = node === target.leader();
  if (crashes) node.crash();
  const takesMs = ((amount * 10) % 1) ** 3 * forMs * SCRIPT_SHARE;
  let hindered: SimNode | null = null;
  const cancel = target.trap('elected', 0, (winner) => {
    hindered = winner;
    winner.prePromote.does = { takesMs, allows: amount >= 0.7 };
  });
  return () => {
    cancel();
    if (hindered !== null) hindered.prePromote.does = null;
    if (crashes) node.boot();
  };
}

const FAILING_STEPS = [
  [0.25, 'exit'],
  [0.4, 'hang'],
  [0.7, 'names'],
] as const;

/** Every promotion of the next winner exits or hangs, or it cannot set `synchronous_standby_names` or its slots. */
export function failStep(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo {
  let hindered: SimNode | null = null;
  const cancel = target.trap('elected', 0, (winner) => {
    hindered = winner;
    winner.server.failingStep = FAILING_STEPS.find(([below]) => amount < below)?.[1] ?? 'slots';
  });
  return () => {
    cancel();
    if (hindered !== null) hindered.server.failingStep = null;
  };
}

export function failWatchdog(_target: FaultTarget, { watchdog }: SimNode): Undo | undefined {
  if (watchdog === null) return undefined;
  watchdog.fails = true;
  return () => {
    watchdog.fails = false;
  };
}

/** Nothing is left to end a primary but the hardware: the guard is killed, the daemon mostly stands still. */
export function leaveToWatchdog(_target: FaultTarget, node: SimNode, { amount }: Fault): Undo {
  const process = node.daemon?.process;
  if (process !== undefined && amount < 0.7) {
    process.stop('signal');
    node.killGuard();
    return () => process.goOn('signal');
  }
  node.killDaemon();
  node.killGuard();
  return () => node.startDaemon();
}

/** Seconds: the default of 300 is longer than a schedule. */
const PRIMARY_START_TIMEOUT = 10;
const LOOK_MS = 1000;

/**
 * The leader's daemon is started again beside a server that hangs, and so has never heard it. That lasts for as long as
 * it leads, where others are sure to be allowed to.
 */
export function hangUnheard(target: FaultTarget): Undo | undefined {
  const node = target.leader();
  if (node?.server.serves !== true) return undefined;
  const config = { ...target.config(), primary_start_timeout: PRIMARY_START_TIMEOUT };
  target.put('config', JSON.stringify(config));
  const { server } = node;
  const { generation } = server;
  node.killDaemon();
  server.hang();
  node.startDaemon();
  const look = (): void => {
    if (server.generation !== generation) return;
    const heirs = !target.synchronous && target.nodes.some((one) => one !== node && isHeir(one));
    const soon = target.config().primary_start_timeout === PRIMARY_START_TIMEOUT;
    if (heirs && soon && target.leader() === node) target.world.scheduler.after(LOOK_MS, look);
    else server.goOn();
  };
  return look;
}

function isHeir({ server, tags }: SimNode): boolean {
  return server.replication.streaming && Object.keys(tags).length === 0;
}
