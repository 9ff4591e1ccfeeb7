/** Commits a prepared request: the primary stops, and one transaction gives the leader key to the source. */
import { messageOf } from '../base/errors.ts';
import { isExcludedByFailsafe } from '../core/election/failsafe-exclusion.ts';
import type { ClusterView } from '../core/model/model.ts';
import type { RestoreRequest } from '../core/model/restore.ts';
import { keepersWithoutLeader } from '../core/model/restore-keepers.ts';
import { timeoutsOf } from '../postgres/parts.ts';
import { flushArchive } from './flush-archive.ts';
import { abandonedName, RESTORED, whyWithdrawn } from './member-step.ts';
import { giveUp, type Work } from './record.ts';
import { isFree } from './timelines.ts';

const POLL_MS = 250;

export function whyNotCommitted(view: ClusterView, request: RestoreRequest): string | null {
  const { restore, initialize } = view;
  const { id, system, timeline = 0 } = request;
  if (restore?.request?.id !== id || restore.request.phase !== 'prepared')
    return 'it was cancelled';
  if (initialize.kind !== 'initialized' || initialize.systemIdentifier !== system)
    return 'the cluster has another system identifier now';
  if (!isFree(view, timeline))
    return `failovers have reached timeline ${timeline}, which the new data use; cancel, and restore again`;
  return whyWithdrawn(view, request);
}

/** @throws Error a switch would fail, or would leave the cluster without a primary */
async function requireSource({ context }: Work, request: RestoreRequest): Promise<ClusterView> {
  const view = await context.store.read();
  const why = whyNotCommitted(view, request);
  if (why !== null) throw new Error(why);
  const { source } = request;
  const url = view.members.find(({ name }) => name === source)?.apiUrl ?? '';
  if (source !== context.name && !(await context.answers(url)))
    throw new Error(`${source} does not answer`);
  return view;
}

async function commit(
  { context: { store, parts, settings } }: Work,
  view: ClusterView,
  request: RestoreRequest,
  present: readonly string[],
): Promise<boolean> {
  const { id, system, point, source, warnings, fork, timeline = 0 } = request;
  const keepers = [...new Set([...present, ...(request.keepers ?? [])])];
  // A standby that was to be rewound may have become the leader since the plan, and must then keep its data.
  const rewinds = request.rewinds?.filter((name) => !keepers.includes(name));
  const folder = point === null ? abandonedName(view.restore?.last?.timeline ?? 0) : RESTORED;
  const at = parts.clock.wall().toISOString();
  const change = {
    id,
    system,
    point,
    source,
    warnings,
    timeline,
    folder,
    at,
    keepers,
    fork,
    rewinds,
  };
  const last = { ...change, waiting: [], served: false, finished: false };
  if (!(await store.restore.commit(last, view, settings().logicalSlots))) return false;
  parts.log('info', `switched the cluster to the data of ${source}, on timeline ${timeline}`, {
    event: 'restore.switched',
  });
  return true;
}

/**
 * Commits the switch on the leader, whose PostgreSQL has been stopped. A transaction that etcd has not answered could
 * still take effect after the primary has restarted (rule S1). After any failure, the request is therefore withdrawn
 * first, which makes such a transaction fail. Never rejects.
 * @returns whether PostgreSQL must stay stopped: the switch was committed, or that is unknown
 */
export async function commitStopped(daemon: Work, request: RestoreRequest): Promise<boolean> {
  const { name, store, holdsLeaderKey, expectRestore } = daemon.context;
  try {
    for (;;) {
      const view = await requireSource(daemon, request);
      if (view.leader?.name !== name || !holdsLeaderKey())
        throw new Error(`${name} lost the leader key`);
      // A renewal may find the new leader key before the transaction is answered.
      expectRestore(true);
      if (await commit(daemon, view, request, [name])) return true;
      expectRestore(false);
      await daemon.context.parts.clock.wait(POLL_MS);
    }
  } catch (error) {
    const committed = await giveUp(daemon, request, messageOf(error))
      .then(async () => (await store.read()).restore?.last?.id === request.id)
      .catch(() => null);
    expectRestore(committed === true);
    return committed ?? true;
  }
}

/**
 * The ordinary way to switch: a restart job of the HA loop stops the primary, and the switch is committed while it is
 * down.
 * @returns false if the primary could not be stopped in this way
 */
export async function switchPrimary(work: Work, request: RestoreRequest): Promise<boolean> {
  const { parts, stopPrimary, closed } = work.context;
  // The shutdown waits for the archiver, and a backlog must not lengthen the outage.
  try {
    await flushArchive(work);
  } catch (error) {
    work.signal.throwIfAborted();
    parts.log('warning', `switching without waiting for the archive: ${messageOf(error)}`);
    return false;
  }
  work.signal.throwIfAborted();
  await requireSource(work, request);
  let stopped = false;
  await stopPrimary(() => {
    stopped = true;
    // Only the end of the daemon may interrupt the commit.
    return commitStopped({ ...work, signal: closed }, request);
  });
  return stopped;
}

/** Switches on a leader whose PostgreSQL does not run, or cannot archive. This runs instead of an HA cycle. */
export async function switchAtOnce(
  daemon: Work,
  request: RestoreRequest,
  onProgress: () => void,
): Promise<void> {
  const { parts, postgres, endJob } = daemon.context;
  const obstacle = await requireSource(daemon, request).then(() => null, messageOf);
  if (obstacle !== null) return await giveUp(daemon, request, obstacle);
  await endJob();
  const how = { becomeStandby: true, timeoutMs: timeoutsOf(parts).stallMs, onProgress };
  await postgres
    .stop('fast', { ...how, awaitArchiver: () => false })
    .catch(() => postgres.stop('immediate', how));
  await commitStopped(daemon, request);
}

/**
 * Commits a rollback while the cluster has no leader. The source waits until the last leader has certainly stopped: its
 * lease has ended, and failsafe mode cannot keep it running (rule S1).
 */
export async function switchWithoutLeader(work: Work, request: RestoreRequest): Promise<void> {
  const { name, parts, store, settings, hasFailsafePromise } = work.context;
  const first = await store.read();
  const { elected } = first;
  const fencedAt = parts.clock.now() + Math.max(settings().ttlMs, elected?.ttlMs ?? 0);
  for (; !work.signal.aborted; await parts.clock.wait(POLL_MS, work.signal)) {
    const isFenced =
      parts.clock.now() >= fencedAt ||
      (elected?.leaseId != null && (await store.leaseRemaining(elected.leaseId)).leftMs === 0);
    const view = await requireSource(work, request);
    if (first.leader !== null || view.leader !== null) return;
    // A leader may have come and gone between two reads, but every election rewrites the timeline reservations.
    if (view.timelines?.modRevision !== first.timelines?.modRevision) return;
    const isExcluded = isExcludedByFailsafe(name, { settings: settings(), cluster: view });
    if (!isFenced || isExcluded || hasFailsafePromise()) continue;
    if (await commit(work, view, request, keepersWithoutLeader(view))) return;
  }
}
