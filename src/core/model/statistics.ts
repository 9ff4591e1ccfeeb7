/** What monitoring reads from one PostgreSQL server in one query. LSNs are bytes. No decision uses it. */

export interface Statistics {
  readonly inRecovery: boolean;
  /** PostgreSQL's clock, ISO 8601. */
  readonly time: string;
  /** The flush LSN of a primary, the replay LSN of a standby. */
  readonly lsn: number | null;
  readonly receiveLsn: number | null;
  readonly replayPaused: boolean;
  /** Null: no WAL receiver is streaming. */
  readonly receiver: { readonly host: string | null; readonly port: number | null } | null;
  readonly connections: {
    readonly used: number;
    readonly max: number;
    readonly byState: Readonly<Record<string, number>>;
  };
  /** Newest connection first. */
  readonly senders: readonly SenderStatistics[];
  readonly slots: readonly {
    readonly name: string;
    readonly type: 'physical' | 'logical';
    readonly active: boolean;
    readonly retainedBytes: number | null;
    readonly lost: boolean;
  }[];
  readonly archive: {
    readonly state: 'off' | 'ok' | 'failing';
    readonly pendingFiles: number | null;
    readonly lastArchivedWal: string | null;
    readonly lastArchivedAt: string | null;
    readonly lastFailedWal: string | null;
  };
  readonly walDisk: { readonly freeBytes: number; readonly totalBytes: number } | null;
}

export interface SenderStatistics {
  /** The standby's application_name. */
  readonly name: string;
  readonly syncState: string | null;
  readonly sentLsn: number | null;
  readonly writeLsn: number | null;
  readonly flushLsn: number | null;
  readonly replayLsn: number | null;
  readonly replayLagSeconds: number | null;
}

export type StatisticsResult =
  | { readonly known: true; readonly value: Statistics }
  /** `serving`: the failure affects only monitoring, as a slow login or a full max_connections does. */
  | { readonly known: false; readonly why: string; readonly serving: boolean };
