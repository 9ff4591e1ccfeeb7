/** Where to follow, clone or rewind from. */
export interface Upstream {
  readonly name: string;
  /** Empty only with `remote`: no server is streamed from. */
  readonly host: string;
  readonly port: number;
  /** It is outside this standby cluster, and is followed as the standby leader or as a replica. */
  readonly remote?: 'leader' | 'replica';
  /** A failover candidate fetches missing WAL from it, so recovery_min_apply_delay does not apply. */
  readonly fastForward?: true;
}
