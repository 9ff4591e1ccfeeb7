import type { ClusterView, Known, PostgresFacts } from '../../core/model/model.ts';

/** The first half of an observation: what memory is brought up to date with. */
export interface PartialObservation {
  /** When the look began: what happened since is not in it. */
  readonly since: number;
  readonly now: number;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  /** When it was found that the server or its disk gives no answer. Absent: both did. */
  readonly silentAt?: number;
}
