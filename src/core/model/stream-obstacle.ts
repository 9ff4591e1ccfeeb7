/** Why a standby will not stream soon. It publishes this, so that the leader does not hold commits for it. */
import type { ReplayObstacle } from './replay-obstacle.ts';

/** `replay`: PostgreSQL starts a walreceiver only after it has replayed the WAL that it already has. */
export const STREAM_OBSTACLES = ['replay', 'crash-loop', 'disk-full'] as const;
export type StreamObstacle = (typeof STREAM_OBSTACLES)[number];

const REPLAY_TEXTS: Readonly<Record<ReplayObstacle, string>> = {
  paused: 'WAL replay is paused',
  delayed: 'WAL replay is delayed by recovery_min_apply_delay',
  blocked: 'WAL replay is blocked by a query',
};

export function describeStreamObstacle(
  obstacle: StreamObstacle,
  replay?: ReplayObstacle | null,
): string {
  if (obstacle === 'crash-loop') return 'PostgreSQL keeps crashing';
  if (obstacle === 'disk-full') return 'the WAL disk is full';
  return replay ? REPLAY_TEXTS[replay] : 'WAL replay is behind';
}
