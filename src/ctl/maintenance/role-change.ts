/** A switchover succeeds once the new primary accepts writes, so the next command can find the members still at work. */
import type { Session } from '../session.ts';
import { type LiveCluster, observeMembers, whyUnready } from './members.ts';

const JOBS: readonly string[] = ['handover', 'promote', 'rewind', 'start'];
const LIMIT_MS = 30_000;
/** Covers the pauses between a former primary's jobs, and before it streams. */
const QUIET_MS = 5000;
const POLL_MS = 250;

export function isChangingRoles({ members }: LiveCluster): boolean {
  return members.some(
    ({ live: { tenure } }) => tenure?.job?.outcome === null && JOBS.includes(tenure.job.kind ?? ''),
  );
}

/** Also returns while a member is not ready; the caller's plan then says why. */
export async function awaitRoleChange(session: Session, timeoutMs: number): Promise<void> {
  const { clock, store, terminal } = session;
  terminal.say('Waiting for the members to take up their roles');
  const deadline = clock.now() + Math.min(LIMIT_MS, timeoutMs);
  let changingAt = clock.now();
  while (clock.now() < Math.min(deadline, changingAt + QUIET_MS)) {
    await clock.wait(POLL_MS);
    const cluster = await observeMembers(session, await store.read());
    if (cluster.members.every(({ name }) => whyUnready(cluster, name) === null)) return;
    if (isChangingRoles(cluster)) changingAt = clock.now();
  }
}
