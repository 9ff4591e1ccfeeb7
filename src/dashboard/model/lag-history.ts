/** The replication lag that the page has seen since it was opened. */
import type { ClusterStatus, ReplicationStatus } from '../../protocol/cluster-status.ts';

const WINDOW_MS = 10 * 60_000;
/** A longer interval between two samples is drawn as a gap. */
const GAP_MS = 10_000;

export type LagMeasure = 'lagBytes' | 'lagSeconds';

export interface LagSample {
  /** Milliseconds since the epoch. */
  readonly at: number;
  readonly standbys: ReadonlyMap<string, Pick<ReplicationStatus, LagMeasure>>;
}

export function withSample(history: readonly LagSample[], status: ClusterStatus): LagSample[] {
  const at = Date.parse(status.collectedAt);
  // The plot needs ascending times, also after the daemon's clock was set back.
  const kept = history.filter((sample) => sample.at < at && sample.at > at - WINDOW_MS);
  const last = kept.at(-1);
  if (last !== undefined && at - last.at > GAP_MS)
    kept.push({ at: last.at + 1, standbys: new Map() });
  const standbys = new Map(
    status.members.flatMap(({ name, replication, health }) =>
      replication === null || health.failureCount > 0 ? [] : [[name, replication] as const],
    ),
  );
  return [...kept, { at, standbys }];
}

/** One value per sample; null where the member was no standby or its lag was unknown. */
export function lagSeries(
  history: readonly LagSample[],
  name: string,
  measure: LagMeasure,
): (number | null)[] {
  return history.map(({ standbys }) => standbys.get(name)?.[measure] ?? null);
}
