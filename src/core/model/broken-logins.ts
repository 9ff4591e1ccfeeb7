/**
 * A server on which every new login fails with an internal or I/O error, while its open sessions may still work. A
 * refusal because of a password, a rule or a limit is not such a failure.
 */

/** A restart creates the shared memory anew, but brings back no file. */
export const BROKEN_PARTS = ['shared-memory', 'files'] as const;
export type BrokenPart = (typeof BROKEN_PARTS)[number];

/** Every daemon logs in anew to its own server at least this often. */
export const LOGIN_PROBE_MS = 10_000;

export interface BrokenLogins {
  readonly part: BrokenPart;
  /** The server's latest message. */
  readonly error: string;
  /** From the first to the latest of the consecutive failures. It grows only with a further failure. */
  readonly forMs: number;
  /** When the latest of them began. */
  readonly triedAt: number;
}

/** What a leader whose logins fail has learned about those of its peers. */
export interface WorkingLogins {
  /** The end of its WAL when the failures began. Their cause may lie in that WAL, as after ALTER ROLE. */
  readonly lsn: number;
  /** The peers were last asked no earlier than this. */
  readonly askedAt: number;
  /** By name, the peers that have replayed up to `lsn`. */
  readonly peers: Readonly<Record<string, PeerLogins>>;
  /** Since when a failover candidate has been known to admit logins; null while none is. */
  readonly candidateSince: number | null;
}

export interface PeerLogins {
  /** How many of its trials in a row are known to have worked since it replayed that WAL. */
  readonly worked: number;
  /** Only a trial that began after this adds to the count. */
  readonly countedAt: number;
}
