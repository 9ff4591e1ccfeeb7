/** Types for a takeover: the replacement of an unreachable leader before its lease expires (rule S13). */
import type { ReplayLag } from './replay-obstacle.ts';

export interface TakeoverSettings {
  readonly afterMs: number;
  /** At most `limit` takeovers within `windowMs`. */
  readonly limit: number;
  readonly windowMs: number;
}

/** `tenure/votes/<name>`: while it exists, the standby does not reconnect to this leader. */
export interface Vote {
  readonly name: string;
  /** mod_revision of the leader key. Under any other the vote is void. */
  readonly leaderRevision: number;
  /** The standby has confirmed nothing above this. Null: it is still disconnecting, and the vote does not count. */
  readonly lsn: number | null;
  /** Absent: it has replayed all its WAL, or its version does not report this. */
  readonly replay?: ReplayLag | undefined;
  /** Its failover_priority; 0: it cannot be promoted. */
  readonly priority: number;
  readonly leaseId: string | null;
  readonly modRevision: number;
}

/** `tenure/takeovers/<timeline>`, which expires after `takeover_window`. */
export interface RecentTakeover {
  readonly timeline: number;
  /** The deposed leader. */
  readonly from: string;
  /** Absent: the record ends only with its lease. */
  readonly expiry?: { readonly afterMs: number; readonly modRevision: number };
}

/** What the transaction that replaces the leader key compares and records. */
export interface Takeover {
  readonly from: string;
  readonly leaderRevision: number;
  readonly configRevision: number;
  readonly votes: readonly Pick<Vote, 'name' | 'modRevision'>[];
  /** Lifetime of its {@link RecentTakeover}. */
  readonly recordMs: number;
}

/** When an unreachable member last answered a probe, and when it was found to be unreachable. */
export type UnreachableTimes = Pick<Unreachable, 'heardAt' | 'detectedAt'> &
  Partial<Pick<Unreachable, 'how'>>;

/** The ways in which a link passes small probes, but not the WAL. */
const LINK_FAULTS = ['lossy', 'large-packets', 'slow-link', 'port-blocked'] as const;
export type LinkFault = (typeof LINK_FAULTS)[number];

/** What the leader adds to its answer to a standby's probe. */
export interface LeaderReport {
  /** The standby is to try its links. */
  readonly commitsHeld: boolean;
  /** Present if it is starved and wants to give way: the mean of its `cpuWaitRatio`. */
  readonly cpuWaitRatio?: number;
}

/** The leader has reported the fault itself, so it is alive. */
export function isReported(how: Unreachable['how']): boolean {
  return how === 'starved' || isLinkFault(how);
}

export function isLinkFault(how: Unreachable['how']): how is LinkFault {
  return LINK_FAULTS.some((fault) => fault === how);
}

/** The result of one trial of the link to another member. */
export interface LinkTrial {
  /** How many TCP handshakes with its REST port lost a packet. */
  readonly lostHandshakes: number;
  /** The median time of the other handshakes. It only decides how a fault is named. */
  readonly handshakeMs?: number | undefined;
  readonly postgresAccepts: boolean;
  /** How much of a large answer of its daemon arrived, and in what time. Null: unknown. */
  readonly transfer: { readonly bytes: number; readonly ms: number } | null;
}

/** This standby reaches neither the leader's daemon nor its PostgreSQL, or has found the leader sick. */
export interface Unreachable {
  readonly leaderRevision: number;
  /** `hung`: its machine accepts connections, but nothing has answered for `hang_timeout`. */
  readonly how: 'refused' | 'silent' | 'hung' | 'starved' | LinkFault;
  /** The leader's last answer, or the start of the probes. For a sick leader, its first report. */
  readonly heardAt: number;
  readonly detectedAt: number;
}
