import type { ClusterView, Known, PostgresFacts } from '../../core/model/model.ts';

/** The first half of an observation, from which the memory is updated. */
export interface PartialObservation {
  /** When the observation began. Later events may be missing from it. */
  readonly since: number;
  readonly now: number;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  /** When the server or its disk was found unresponsive. Absent if both answered. */
  readonly silentAt?: number;
  /** The daemon has suspended PostgreSQL, and did so before `cluster` was read. */
  readonly suspended?: true;
}
