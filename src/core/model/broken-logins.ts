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
}
