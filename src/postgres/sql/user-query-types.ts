/** What `tenurectl query` asks of the PostgreSQL driver, and its answer. */

export interface QueryRequest {
  readonly host: string;
  readonly port: number;
  readonly username: string | undefined;
  readonly password: string | undefined;
  readonly database: string | undefined;
  readonly sql: string;
  /** The SQL runs only if pg_is_in_recovery() returns this. Null: on any server. */
  readonly inRecovery: boolean | null;
}

export type QueryOutcome =
  | {
      readonly kind: 'rows';
      readonly columns: readonly string[];
      readonly rows: readonly (readonly unknown[])[];
    }
  | { readonly kind: 'wrong-role' }
  | { readonly kind: 'error'; readonly sqlState: string | null; readonly message: string };
