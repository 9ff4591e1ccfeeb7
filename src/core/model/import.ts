/** What `tenurectl import` was asked to do. */
export interface ImportRequest {
  readonly method: 'dump' | 'logical' | 'sqlite';
  /** A connection URL, which may contain a password, or the path of an SQLite file. */
  readonly source: string;
  /** The source's password, if it was typed at the prompt. */
  readonly password?: string | undefined;
  /** The target database. Default: the name of the source. */
  readonly dbname?: string;
  readonly owner?: string;
  readonly binDir?: string;
  readonly cutoverTimeoutMs: number;
  readonly dryRun?: boolean;
  readonly cleanup?: boolean;
}
