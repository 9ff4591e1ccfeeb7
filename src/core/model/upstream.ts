/** Where to follow, clone or rewind from. */
export interface Upstream {
  readonly name: string;
  /** Empty only with `remote`, if there is no server to stream from. */
  readonly host: string;
  readonly port: number;
  /** Set for a server outside this standby cluster: the role in which this member follows it. */
  readonly remote?: 'leader' | 'replica';
  /** A failover candidate fetches missing WAL from it, so recovery_min_apply_delay does not apply. */
  readonly fastForward?: true;
}
