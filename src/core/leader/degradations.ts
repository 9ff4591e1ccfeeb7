/** Finds this member's degradation, and whether it is the machine's own or has come with the role (rule S11). */
import { flappingLinks } from '../memory/lost-links.ts';
import { hungAfterMs } from '../memory/unresponsive.ts';
import {
  type BadPeriod,
  DEGRADATION_SHARE,
  type DegradationCause,
  type DegradationReport,
} from '../model/degradation.ts';
import type { ClusterView, Observation } from '../model/model.ts';

export interface Degradation extends BadPeriod {
  readonly cause: DegradationCause;
}

type Local = Pick<Observation, 'name' | 'postgres' | 'settings' | 'memory' | 'now'>;

/** A degradation that begins so soon after a promotion may have come with the clients. */
const WITH_THE_ROLE_MS = 60_000;
/** After this many members have given way for one cause, a further move is not expected to help. */
const MOST_MOVES = 2;

/** Null: nothing has been wrong for long enough. */
export function degradationOf({
  postgres: { pace, shortage },
  settings,
}: Pick<Local, 'postgres' | 'settings'>): Degradation | null {
  const periods = [
    ['shortage', shortage],
    ['starved', pace?.starved],
    ['slow-disk', pace?.slowDisk],
  ] as const;
  for (const [cause, period] of periods)
    if (period !== undefined && period.forMs >= DEGRADATION_SHARE * hungAfterMs(settings))
      return { cause, since: period.since, forMs: period.forMs };
  return null;
}

/**
 * Whether the leader's degradation is the one that an earlier leader gave way for, and lost with the role. A former leader
 * that still has it had a fault of its own.
 */
export function followsRole(
  { cause, since }: Degradation,
  { memory }: Pick<Local, 'memory'>,
  { members }: ClusterView,
): boolean {
  const recovered = members.filter(
    ({ tenure }) => tenure?.gaveWay === cause && tenure.degradation !== cause,
  );
  const cameWithRole = since - (memory.streaming.primarySince ?? since) < WITH_THE_ROLE_MS;
  return recovered.length >= (cameWithRole ? 1 : MOST_MOVES);
}

/** This member's part of its member key. */
export function degradationReport(local: Local, cluster: ClusterView | null): DegradationReport {
  const { name, memory, now } = local;
  const degradation = degradationOf(local);
  const stays =
    degradation && cluster?.leader?.name === name && followsRole(degradation, local, cluster);
  const flapping = flappingLinks(memory, now);
  return {
    ...(degradation && { degradation: degradation.cause }),
    ...(stays && { followsRole: true }),
    ...(memory.gaveWay && { gaveWay: memory.gaveWay.reason }),
    ...(flapping.length > 0 && { flapping }),
  };
}
