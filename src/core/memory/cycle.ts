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
  /** When the observation began. Defaults to `now`. */
  readonly since?: number;
  readonly now: number;
  readonly name: string;
  /** The lease's TTL. Defaults to that of `ttl`. */
  readonly ttlMs?: number;
  readonly standbyTimeoutMs?: number | undefined;
  /** The cluster is paused, so no member acquires a free leader key. */
  readonly paused?: boolean;
  /** The configured servers of the remote cluster; absent: this is no standby cluster. */
  readonly remoteServers?: readonly Upstream[] | undefined;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  readonly suspended?: true;
  readonly lease: LeaseFacts;
  /** The running job, or else the last one, as it was before the observation. */
  readonly job: JobState | null;
  /** A job that has ended since the last cycle; null if none has. */
  readonly ended: JobState | null;
}
