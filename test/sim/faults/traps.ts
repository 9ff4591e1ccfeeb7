/** Faults that lie in wait for a moment that matters. */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import { STORE, type TrapEvent } from '../world.ts';
import { both, cut, type FaultTarget, type Undo } from './target.ts';

/** From step to step of a daemon that is hardly ever given the processor, ms, and how many those are. */
const STARVED_MS = 300;
const STARVED_STEPS = 30;

/** The daemon is stopped at a moment that matters. */
export function pauseAt(target: FaultTarget, event: TrapEvent, afterMs: number): Undo {
  let stopped: SimNode['daemon'] = null;
  const cancel = target.trap(event, afterMs, ({ daemon }) => {
    stopped = daemon;
    daemon?.process.stop('trap');
  });
  return () => {
    cancel();
    stopped?.process.goOn('trap');
  };
}

/** Stopped before it starts or promotes what it may; afterwards it gets on by single steps for a while. */
export function starve(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo {
  let starved: SimNode['daemon'] = null;
  const { scheduler } = target.world;
  const cancel = target.trap('permitted', amount * 3, ({ daemon }) => {
    starved = daemon;
    daemon?.process.stop('starved');
  });
  return () => {
    cancel();
    const process = starved?.process;
    let steps = STARVED_STEPS;
    const step = (): void => {
      steps -= 1;
      if (steps <= 0) process?.goOn('starved');
      else if (process?.step() === true) scheduler.after(STARVED_MS, step);
    };
    step();
  };
}

/**
 * The leader key goes before anybody but the winner has seen who won it: the others stand still till then.
 * A leader that is hit goes down first, for a race; half of the winners lose the store, and lead on.
 */
export function deleteAtElection(target: FaultTarget, node: SimNode, { amount }: Fault): Undo {
  const { scheduler } = target.world;
  const crashes = node === target.leader();
  if (crashes) node.crash();
  let undo: Undo = () => undefined;
  let over = false;
  const cancel = target.trap('elected', 0, (winner) => {
    const losers = target.nodes.filter((one) => one !== winner);
    const others = losers.flatMap(({ daemon }) => daemon?.process ?? []);
    for (const process of others) process.stop('election');
    scheduler.after(5 + amount * 40, () => {
      scheduler.entered = true;
      target.deleteLeaderKey();
      for (const process of others) process.goOn('election');
      if (amount % 0.2 < 0.1 && !over) undo = cut(target, both(winner.name, STORE));
    });
  });
  return () => {
    over = true;
    cancel();
    undo();
    if (crashes) node.boot();
  };
}

/**
 * Two leaders fall. The first has gone on without its standbys for a while, and is back when the next one falls, soon
 * after its promotion: what it has is on the older timeline, and may reach further.
 */
export function fallInTurn(target: FaultTarget, first: SimNode, { forMs, amount }: Fault): Undo {
  const others = target.nodes.filter((node) => node !== first);
  const links = others.flatMap(({ name }) => both(first.name, name));
  let heal: Undo | null = cut(target, links);
  const back = (): void => {
    heal?.();
    heal = null;
  };
  let next: SimNode | null = null;
  let cancelNext: Undo = () => undefined;
  const cancel = target.world.scheduler.after(forMs * (0.3 + amount * 0.2), () => {
    target.world.scheduler.entered = true;
    back();
    first.crash();
    cancelNext = target.trap('promoting', 200 + amount * 3000, (node) => {
      next = node;
      node.crash();
      first.boot();
    });
  });
  return () => {
    cancel();
    cancelNext();
    back();
    first.boot();
    next?.boot();
  };
}

/**
 * In failsafe mode the leader goes on without the store until its key has gone. Then it loses the others, whose daemons or
 * machines all begin anew: nothing but their disks knows what they have promised.
 */
export function restartPromisers(
  target: FaultTarget,
  node: SimNode,
  { forMs, amount }: Fault,
): Undo {
  const leader = target.leader() ?? node;
  const others = target.nodes.filter((one) => one !== leader);
  const heals = [cut(target, both(leader.name, STORE))];
  const cancel = target.world.scheduler.after(forMs / 2, () => {
    for (const other of others) {
      heals.push(cut(target, both(leader.name, other.name)));
      if (!other.up) continue;
      if (amount < 0.7) other.killDaemon();
      else other.crash();
      other.boot();
      other.startDaemon();
    }
  });
  return () => {
    cancel();
    for (const heal of heals) heal();
  };
}
