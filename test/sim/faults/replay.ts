/** What holds up a standby's replay. A fault that is aimed at the leader takes effect if it becomes a standby. */
import type { SimNode } from '../node.ts';
import type { ReplayConditions } from '../postgres/replay.ts';
import type { Fault } from '../schedule.ts';
import type { FaultTarget, Undo } from './target.ts';

export const LONGEST_REPLAY_LAG_MS = 5000;
const LONGEST_APPLY_DELAY_MS = 60_000;

export function slowReplay(_target: FaultTarget, node: SimNode, { amount }: Fault): Undo {
  return hinder(node, { lagMs: Math.ceil(amount * LONGEST_REPLAY_LAG_MS) }, { lagMs: 0 });
}

export function delayReplay(_target: FaultTarget, node: SimNode, { amount }: Fault): Undo {
  return hinder(node, { delayMs: Math.ceil(amount * LONGEST_APPLY_DELAY_MS) }, { delayMs: 0 });
}

export function pauseReplay(_target: FaultTarget, node: SimNode): Undo | undefined {
  if (node.server.state !== 'standby') return undefined;
  return hinder(node, { paused: true }, { paused: false });
}

/** The query runs until the fault ends, unless it is terminated. */
export function blockReplay(_target: FaultTarget, node: SimNode): Undo | undefined {
  if (node.server.state !== 'standby') return undefined;
  return hinder(node, { conflict: true }, { conflict: false });
}

/** Replay meets a higher `max_connections` than the standby runs with, and pauses until a restart. */
export function raiseSetting(_target: FaultTarget, { server }: SimNode): undefined {
  if (server.state === 'standby') server.replay.change({ needsSetting: true });
}

function hinder(
  { server }: SimNode,
  during: Partial<ReplayConditions>,
  after: Partial<ReplayConditions>,
): Undo {
  server.replay.change(during);
  return () => server.replay.change(after);
}
