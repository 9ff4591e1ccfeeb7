/** What `tenurectl import` was asked to do. */
export interface ImportRequest {
  readonly method: 'dump' | 'logical' | 'sqlite';
  /** A connection URL, which may contain a password, or the path of an SQLite file. Only `finish` allows ''. */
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
  /** After the cut-over, the source subscribes to the target until a `rollback` or `finish`. */
  readonly reversible?: boolean;
  readonly rollback?: boolean;
  readonly finish?: boolean;
  /** Copy only rows and sequence values, into tables that the target database already has. */
  readonly dataOnly?: boolean;
  /** With `dataOnly`: delete the rows that those tables hold. */
  readonly truncate?: boolean;
  /** SQLite only: fold the names of tables, columns and indexes to lower case. */
  readonly lowerCaseNames?: boolean;
  /** Names in which `*` matches any text. SQLite has only tables. */
  readonly excludeTable?: readonly string[];
  readonly excludeSchema?: readonly string[];
  readonly excludeExtension?: readonly string[];
  readonly excludeRole?: readonly string[];
}
