/** Follows the waits for locks to their roots, and leaves out those that are part of ordinary work. Pure. */
import type { LockQueue } from '../../protocol/lock-queues.ts';
import type { SessionRow, WaitGroup, Waits } from './waits.ts';

/** Applications elect a leader or serialize a job by an advisory lock, for which a few sessions may wait for ever. */
const LEAST_ADVISORY_WAITERS = 5;

/** The table "Conflicting Lock Modes" of the PostgreSQL manual. The columns are in the order of the rows. */
const CONFLICTS: Readonly<Record<string, string>> = {
  AccessShareLock: '.......X',
  RowShareLock: '......XX',
  RowExclusiveLock: '....XXXX',
  ShareUpdateExclusiveLock: '...XXXXX',
  ShareLock: '..XX.XXX',
  ShareRowExclusiveLock: '..XXXXXX',
  ExclusiveLock: '.XXXXXXX',
  AccessExclusiveLock: 'XXXXXXXX',
};
const MODES = Object.keys(CONFLICTS);
const conflicts = (one: string, other: string): boolean =>
  CONFLICTS[one]?.[MODES.indexOf(other)] === 'X';

type Root = SessionRow | Waits['prepared'][number];

/** A queue before its names are looked up. */
export interface FoundQueue extends Pick<LockQueue, 'waiters' | 'blocksTable' | 'head'> {
  readonly root: Root;
  readonly relation: number | null;
}

/** The largest queue is first, and among equals the one with the oldest root. */
export function queuesIn(waits: Waits): FoundQueue[] {
  const sessions = new Map(waits.sessions.map((one) => [one.pid, one]));
  const groupOf = new Map(waits.groups.flatMap((one) => one.pids.map((pid) => [pid, one])));
  const prepared = new Map(waits.prepared.map((one) => [one.gid, one]));
  const behind = new Map<Root, WaitGroup[]>();
  for (const group of waits.groups) {
    const roots = new Set<Root | undefined>();
    // The iteration also visits the groups that it adds. A deadlock is a cycle, which has no root.
    const chain = new Set([group]);
    for (const link of chain) {
      for (const { gid, mode } of link.prepared)
        if (conflicts(mode, link.mode)) roots.add(prepared.get(gid));
      for (const pid of link.blockers) {
        const next = groupOf.get(pid);
        if (next) chain.add(next);
        else roots.add(sessions.get(pid));
      }
    }
    for (const root of roots)
      if (root && !waitsForStandby(root)) behind.getOrInsert(root, []).push(group);
  }
  return [...behind]
    .map(([root, groups]) => queueOf(root, groups, sessions))
    .filter(({ waiters }) => waiters > 0)
    .sort((a, b) => b.waiters - a.waiters || b.root.ageSeconds - a.root.ageSeconds);
}

/** A commit keeps its locks until a standby confirms it. The standby is the cause then, and ending the session would do harm. */
const waitsForStandby = (root: Root): boolean => 'pid' in root && root.waitEvent === 'SyncRep';

function queueOf(
  root: Root,
  groups: readonly WaitGroup[],
  sessions: ReadonlyMap<number, SessionRow>,
): FoundQueue {
  const counted = groups.filter(holdsUpApplications);
  const onTables = counted.filter(({ locktype }) => locktype === 'relation');
  const largest = counted
    .filter(({ relation }) => relation !== null)
    .toSorted((a, b) => b.pids.length - a.pids.length)[0];
  const waiters = counted
    .flatMap(({ pids }) => pids)
    .filter((pid) => sessions.get(pid)?.backendType !== 'parallel worker');
  return {
    root,
    waiters: waiters.length,
    relation: largest?.relation ?? null,
    blocksTable: onTables.some(({ mode }) => !keepsOutWrites(mode)),
    head: headOf(onTables, sessions),
  };
}

/** CREATE INDEX CONCURRENTLY waits for old transactions by design, and so may VACUUM or ANALYZE for their table. */
function holdsUpApplications({ locktype, mode, pids }: WaitGroup): boolean {
  if (locktype === 'advisory') return pids.length >= LEAST_ADVISORY_WAITERS;
  return locktype !== 'virtualxid' && mode !== 'ShareUpdateExclusiveLock';
}

const keepsOutWrites = (mode: string): boolean => conflicts(mode, 'RowExclusiveLock');

/** Cancelling it lets the others continue only if nothing else blocks them. */
function headOf(
  groups: readonly WaitGroup[],
  sessions: ReadonlyMap<number, SessionRow>,
): LockQueue['head'] {
  for (const { mode, pids } of groups.filter((one) => keepsOutWrites(one.mode))) {
    const only = groups.find(
      ({ mode, blockers: [first, ...others] }) =>
        !keepsOutWrites(mode) && others.length === 0 && pids.includes(first ?? 0),
    )?.blockers[0];
    const session = sessions.get(only ?? 0);
    if (session === undefined) continue;
    const { pid, backendStart, transactionStart } = session;
    return { pid, backendStart, transactionStart, mode };
  }
  return null;
}
