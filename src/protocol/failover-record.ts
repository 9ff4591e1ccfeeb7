/** One change of the primary, as the new primary measured it. Null means unknown. */
export interface FailoverRecord {
  /** The timeline that the promotion began. */
  readonly timeline: number;
  /** `unknown`: only `/history` has it, as when Patroni promoted or the primary stayed the same. */
  readonly kind: 'failover' | 'switchover' | 'unknown';
  readonly from: string | null;
  readonly to: string | null;
  readonly cause: string | null;
  /** When the new primary began to accept writes, ISO 8601. */
  readonly at: string | null;
  /**
   * Consecutive; the last one ends at `at`. One of `lease expiry`, `detection`, `shutdown` and `primary down`, then
   * `election` and `promotion`. Leading phases that nobody observed are left out.
   */
  readonly phases: readonly { readonly name: string; readonly ms: number }[];
  /** WAL of the old primary that the new one lacks. */
  readonly bytesLost: number | null;
  /** False: `bytesLost` is a lower bound, from the old primary's last published LSN. */
  readonly bytesLostExact: boolean;
}

const FIRST_PHASES: readonly string[] = ['lease expiry', 'detection', 'shutdown', 'primary down'];

/** The duration of the whole change. Null: its start was not observed. */
export function totalMs(phases: FailoverRecord['phases']): number | null {
  return FIRST_PHASES.includes(phases[0]?.name ?? '')
    ? phases.reduce((sum, { ms }) => sum + ms, 0)
    : null;
}
