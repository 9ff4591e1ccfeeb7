/** The steps in which a full import of a PostgreSQL database differs from one with --data-only. */

import type { Connection } from './connection.ts';
import type { DumpTools } from './dump.ts';
import type { Excluded } from './exclusions.ts';
import type { Job } from './job.ts';
import type { ImportRequest } from './request.ts';
import type { Table } from './tables.ts';
import type { Target } from './target.ts';

export interface CopyContext {
  readonly job: Job;
  readonly request: ImportRequest;
  readonly source: Connection;
  readonly target: Target;
  readonly tables: readonly Table[];
  readonly tools: DumpTools;
  readonly excluded: Excluded;
}

/** `copy` is connected to the target database. */
export interface CopyPlan {
  /** For the dry run. */
  rehearse?(): Promise<void>;
  /** @param replicates the name of the source database, with the logical method */
  begin(replicates: string | undefined): Promise<void>;
  copy(copy: Connection, snapshot: string): Promise<void>;
  refreshViews(copy: Connection): Promise<void>;
  /** Checks again what the operator can still correct before the cut-over. */
  remind?(): Promise<void>;
  /** Copies the changes to the source's roles and settings. */
  updateGlobals?(): Promise<void>;
  /** The source must be in a transaction with TEXT_FORMATS. */
  recopy(copy: Connection, tables: readonly Table[]): Promise<void>;
  copySequences(copy: Connection): Promise<void>;
}
