/** The facts of one HA cycle from which Memory is updated. */
import type {
  ClusterView,
  JobState,
  Known,
  LeaseFacts,
  PostgresFacts,
  Upstream,
} from '../model/model.ts';

export interface CycleObservation {
  /** When it began; not there: at `now`. */
  readonly since?: number;
  readonly now: number;
  readonly name: string;
  /** Time that the lease is granted for; not there: as by default. */
  readonly ttlMs?: number;
  readonly standbyTimeoutMs?: number | undefined;
  /** Nobody takes a free leader key meanwhile; not there: the cluster is not paused. */
  readonly paused?: boolean;
  /** The configured servers of the remote cluster; absent: this is no standby cluster. */
  readonly remoteServers?: readonly Upstream[] | undefined;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  readonly lease: LeaseFacts;
  /** The job in progress, or the last one, as it was before the look. */
  readonly job: JobState | null;
  /** A job that has ended since the last look, null when none has. */
  readonly ended: JobState | null;
}
