/** What can happen in a schedule, how often, and for how long. */
import type { SlotFaultKind } from './slots/consumers.ts';

/** Slow or half broken. Only where they are asked for, so that each seed keeps its schedule. */
export const SICKNESS_KINDS = [
  'lossy machine',
  'large packets dropped',
  'port blocked',
  'crawling disk',
  'starved machine',
  'lossy network',
  'slow machines',
  'busy primary',
  'fault follows the role',
  'flapping link',
] as const;
export type SicknessKind = (typeof SICKNESS_KINDS)[number];

export function isSickness(kind: FaultKind): boolean {
  return SICKNESS_KINDS.some((one) => one === kind);
}

export type FaultKind =
  | SlotFaultKind
  | SicknessKind
  | 'kill postmaster'
  | 'stop postmaster'
  | 'stop hangs'
  | 'server hangs'
  | 'disk hangs'
  | 'slow disk'
  | 'daemon crash'
  | 'kill at promotion'
  | 'crash at promotion'
  | 'pause at hand-over'
  | 'pause at start'
  | 'pause at promotion'
  | 'daemon starves'
  | 'guard crash'
  | 'guard pause'
  | 'pause, then cut'
  | 'daemon stopped in a pause'
  | 'daemon pause'
  | 'daemon restart'
  | 'machine pause'
  | 'node crash'
  | 'disk lost'
  | 'cut from store'
  | 'cut to store'
  | 'cut off store'
  | 'cut nodes'
  | 'cut nodes one way'
  | 'isolate'
  | 'cut in turn'
  | 'store outage'
  | 'store slow'
  | 'store lossy'
  | 'store leader'
  | 'deposed member'
  | 'no space'
  | 'watch break'
  | 'watch compacted'
  | 'stale reads'
  | 'wall jump'
  | 'delete leader key'
  | 'delete at election'
  | 'no room at promotion'
  | 'scheduled switchover'
  | 'scheduled restart'
  | 'switchover'
  | 'restart'
  | 'reinitialize'
  | 'pause'
  | 'ttl'
  | 'synchronous mode'
  | 'store wiped'
  | 'store restored'
  | 'store replaced'
  | 'leases revoked'
  | 'leaders fall'
  | 'started by hand'
  | 'started as a primary'
  | 'promoted by hand'
  | 'key deleted'
  | 'waits cancelled'
  | 'directory lost'
  | 'other cluster'
  | 'wal lost'
  | 'older snapshot'
  | 'page damaged'
  | 'file damaged'
  | 'control damaged'
  | 'bootstrap breaks'
  | 'source falls'
  | 'promotion hindered'
  | 'watchdog fails'
  | 'watchdog alone'
  | 'setting raised'
  | 'replay lags'
  | 'replay paused'
  | 'replay delayed'
  | 'replay blocked'
  | 'standby falls behind'
  | 'step fails at promotion'
  | 'machines starve'
  | 'hangs unheard'
  | 'logins fail'
  | 'all logins fail'
  | 'promisers restart'
  | 'changeover'
  | 'tags changed';

export interface Weighted {
  readonly kind: FaultKind;
  readonly weight: number;
  /** Shortest and longest, in ttl. */
  readonly lasts: readonly [number, number];
}

export const KINDS: readonly Weighted[] = [
  { kind: 'kill postmaster', weight: 10, lasts: [0, 0] },
  { kind: 'stop postmaster', weight: 3, lasts: [0.2, 2] },
  { kind: 'stop hangs', weight: 3, lasts: [0.5, 3] },
  { kind: 'slow disk', weight: 4, lasts: [0.5, 2] },
  { kind: 'server hangs', weight: 4, lasts: [0.3, 4] },
  { kind: 'disk hangs', weight: 4, lasts: [0.3, 4] },
  { kind: 'kill at promotion', weight: 3, lasts: [1, 3] },
  { kind: 'crash at promotion', weight: 3, lasts: [1, 3] },
  { kind: 'pause at hand-over', weight: 3, lasts: [1, 4] },
  { kind: 'pause at start', weight: 2, lasts: [2, 4] },
  { kind: 'pause at promotion', weight: 2, lasts: [1, 4] },
  { kind: 'daemon starves', weight: 2, lasts: [0.6, 2] },
  { kind: 'guard crash', weight: 3, lasts: [0, 0] },
  { kind: 'guard pause', weight: 3, lasts: [0.05, 2] },
  { kind: 'pause, then cut', weight: 2, lasts: [1.5, 3] },
  { kind: 'daemon crash', weight: 8, lasts: [0.05, 2] },
  { kind: 'daemon pause', weight: 5, lasts: [0.1, 2] },
  { kind: 'daemon restart', weight: 8, lasts: [0.05, 1] },
  { kind: 'machine pause', weight: 5, lasts: [0.1, 2] },
  { kind: 'node crash', weight: 10, lasts: [0.2, 2.5] },
  { kind: 'disk lost', weight: 2, lasts: [0.2, 1] },
  { kind: 'cut from store', weight: 4, lasts: [0.3, 4] },
  { kind: 'cut to store', weight: 4, lasts: [0.3, 2] },
  { kind: 'cut off store', weight: 7, lasts: [0.3, 2] },
  { kind: 'cut nodes', weight: 6, lasts: [0.2, 2] },
  { kind: 'cut nodes one way', weight: 4, lasts: [0.2, 2] },
  { kind: 'isolate', weight: 7, lasts: [0.3, 2] },
  { kind: 'cut in turn', weight: 3, lasts: [1, 2.5] },
  { kind: 'store outage', weight: 5, lasts: [0.1, 1.5] },
  { kind: 'store slow', weight: 4, lasts: [0.3, 1.5] },
  { kind: 'store lossy', weight: 6, lasts: [0.3, 1.5] },
  { kind: 'store leader', weight: 5, lasts: [0, 0] },
  { kind: 'deposed member', weight: 6, lasts: [0.5, 1.5] },
  { kind: 'no space', weight: 3, lasts: [0.3, 1.5] },
  { kind: 'watch break', weight: 3, lasts: [0, 0] },
  { kind: 'wall jump', weight: 3, lasts: [0, 0] },
  { kind: 'delete leader key', weight: 5, lasts: [0, 0] },
  { kind: 'delete at election', weight: 3, lasts: [1.5, 4] },
  { kind: 'no room at promotion', weight: 2, lasts: [1, 4] },
  { kind: 'scheduled switchover', weight: 3, lasts: [0.2, 2] },
  { kind: 'scheduled restart', weight: 3, lasts: [0.2, 2] },
  { kind: 'switchover', weight: 10, lasts: [0, 0] },
  { kind: 'restart', weight: 3, lasts: [1, 3] },
  { kind: 'reinitialize', weight: 3, lasts: [1, 3] },
  { kind: 'pause', weight: 4, lasts: [0.3, 1.5] },
  { kind: 'ttl', weight: 2, lasts: [0.5, 2] },
];

interface Seldom extends Weighted {
  /** Of the schedules in asynchronous mode, and in a synchronous one. */
  readonly share: readonly [number, number];
  /** Only of those in this mode. */
  readonly mode?: 'failsafe' | 'watchdog';
}

/** Drawn by a stream of their own, so that what else happens stays as it was. */
export const SELDOM: readonly Seldom[] = [
  { kind: 'synchronous mode', weight: 5, lasts: [0.3, 4], share: [0.008, 0.4] },
  { kind: 'store wiped', weight: 5, lasts: [1, 4], share: [0.01, 0.1] },
  { kind: 'key deleted', weight: 5, lasts: [0, 0], share: [0.03, 0.3] },
  { kind: 'waits cancelled', weight: 5, lasts: [0.2, 1], share: [0, 0.4] },
  { kind: 'store restored', weight: 5, lasts: [0.1, 4], share: [0.02, 0.1] },
  { kind: 'store replaced', weight: 5, lasts: [0.1, 4], share: [0.01, 0.05] },
  { kind: 'leases revoked', weight: 5, lasts: [1, 2], share: [0.06, 0.1] },
  { kind: 'leaders fall', weight: 5, lasts: [3, 5], share: [0.05, 0.1] },
  { kind: 'started by hand', weight: 5, lasts: [0.5, 3], share: [0.05, 0.05] },
  { kind: 'watch compacted', weight: 5, lasts: [0.5, 3], share: [0.05, 0.05] },
  { kind: 'stale reads', weight: 5, lasts: [0.5, 3], share: [0.05, 0.05] },
  { kind: 'directory lost', weight: 5, lasts: [0.5, 1], share: [0.01, 0] },
  { kind: 'other cluster', weight: 5, lasts: [0.5, 2], share: [0.01, 0] },
  { kind: 'bootstrap breaks', weight: 5, lasts: [0.5, 1], share: [0.02, 0.02] },
  { kind: 'source falls', weight: 5, lasts: [1, 4], share: [0.01, 0.03] },
  { kind: 'promotion hindered', weight: 5, lasts: [2, 4], share: [0.01, 0.03] },
  { kind: 'setting raised', weight: 5, lasts: [0, 0], share: [0.01, 0.03] },
  { kind: 'hangs unheard', weight: 5, lasts: [1, 3], share: [0.01, 0.01] },
  { kind: 'watchdog fails', weight: 5, lasts: [0.2, 2], share: [0.4, 0.4], mode: 'watchdog' },
  { kind: 'watchdog alone', weight: 5, lasts: [0.2, 2], share: [0.4, 0.4], mode: 'watchdog' },
  { kind: 'promisers restart', weight: 5, lasts: [2, 4], share: [0.2, 0.2], mode: 'failsafe' },
  { kind: 'replay lags', weight: 5, lasts: [1, 5], share: [0.03, 0.2] },
  { kind: 'replay paused', weight: 5, lasts: [1, 5], share: [0.03, 0.2] },
  { kind: 'replay delayed', weight: 5, lasts: [1, 5], share: [0.03, 0.2] },
  { kind: 'replay blocked', weight: 5, lasts: [1, 5], share: [0.03, 0.2] },
  { kind: 'standby falls behind', weight: 5, lasts: [0.2, 2], share: [0, 0.2] },
  { kind: 'step fails at promotion', weight: 5, lasts: [2, 5], share: [0.02, 0.1] },
];

/** Only where members have tags. */
export const TAGS: Weighted = { kind: 'tags changed', weight: 5, lasts: [0, 0] };

/** The store may not know the cluster afterwards. */
export const EMPTYING: readonly FaultKind[] = ['store wiped', 'store restored', 'store replaced'];

/** A member is without its data afterwards. */
export const LOSING: readonly FaultKind[] = ['disk lost', 'directory lost', 'other cluster'];

/** A member runs Patroni for a while. */
const CHANGEOVER: Weighted = { kind: 'changeover', weight: 15, lasts: [3, 12] };

/**
 * What a cluster goes through in which members change over, one after the other. A Patroni that stands still, or that
 * nobody looks after, writes on beside the next leader: that is its own affair.
 */
export const MIXED: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'changeover',
  'cut nodes',
  'cut off store',
  'daemon restart',
  'isolate',
  'kill postmaster',
  'node crash',
  'pause',
  'reinitialize',
  'restart',
  'scheduled switchover',
  'slow disk',
  'store leader',
  'store outage',
  'store slow',
  'switchover',
  'watch break',
]);

/**
 * What docs/guide/known-limits.md warns of: a standby takes writes beside its leader, on the same timeline. Only where it is asked
 * for: if the leader falls before both were compared, nobody can tell.
 */
const AS_PRIMARY: Weighted = { kind: 'started as a primary', weight: 5, lasts: [0.5, 3] };

/** As rash, and only where it is asked for: a standby takes a timeline that nobody was elected for. */
const STRAY: Weighted = { kind: 'promoted by hand', weight: 5, lasts: [5, 7] };

/** Only where it is asked for, because the checks' time limits assume machines of ordinary speed. */
const STARVED: Weighted = { kind: 'machines starve', weight: 5, lasts: [2, 5] };

/** Only where they are asked for, so that each seed keeps its schedule. */
const LOGINS: readonly Weighted[] = [
  { kind: 'logins fail', weight: 5, lasts: [1, 5] },
  { kind: 'all logins fail', weight: 5, lasts: [2, 8] },
];

/** A member's data are wrong. Only where they are asked for, so that each seed keeps its schedule. */
const DAMAGES: readonly Weighted[] = [
  { kind: 'wal lost', weight: 10, lasts: [0.05, 1.5] },
  { kind: 'older snapshot', weight: 10, lasts: [0.2, 3] },
  { kind: 'page damaged', weight: 10, lasts: [0.05, 1.5] },
  { kind: 'file damaged', weight: 5, lasts: [0.05, 1.5] },
  { kind: 'control damaged', weight: 10, lasts: [0.05, 1.5] },
];

/** Only where it is asked for, so that each seed keeps its schedule. */
const LEFT_RUNNING: Weighted = { kind: 'daemon stopped in a pause', weight: 5, lasts: [4, 7] };

const DRAWN: readonly Weighted[] = [...KINDS, ...SELDOM, TAGS, CHANGEOVER];
export const ALL: readonly Weighted[] = [
  ...DRAWN,
  AS_PRIMARY,
  STRAY,
  STARVED,
  LEFT_RUNNING,
  ...LOGINS,
  ...DAMAGES,
  ...SICKNESS_KINDS.map((kind): Weighted => ({ kind, weight: 5, lasts: [2, 5] })),
];

export const FAULT_KINDS: readonly FaultKind[] = ALL.map(({ kind }) => kind);
/** What happens without being asked for. */
export const USUAL_KINDS: readonly FaultKind[] = DRAWN.map(({ kind }) => kind);
