/** The switchover of a maintenance procedure. */
import { rankedFailoverCandidates } from '../../core/election/successors.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { isHeldBack } from '../../core/model/replay-obstacle.ts';
import { postAndWait } from '../../peers/long-request.ts';
import { refusalOf } from '../../peers/member-status.ts';
import { CtlError } from '../../procedures/errors.ts';
import { type LiveCluster, liveMember, whyUnready } from '../../procedures/members.ts';
import type { Plan } from '../../procedures/procedure.ts';
import type { Session } from '../../procedures/session.ts';
import { awaitSlotCopies } from '../switchover-slots.ts';
import { switchoverWarnings } from '../switchover-warnings.ts';

/** How long the daemon may be unresponsive during a request. */
export const SILENCE_MS = 30_000;

/** The standbys that could take over now, the best first. In synchronous mode they are in `/sync`. */
export function switchoverCandidates(cluster: LiveCluster): readonly string[] {
  const { view, leader } = cluster;
  if (leader === null) return [];
  const synchronousMode = view.sync?.leader ? 'on' : 'off';
  // Positions change all the time, and the choice must not.
  const members = view.members.map((member) => ({ ...member, position: null }));
  return rankedFailoverCandidates({ ...view, members }, leader.name, { synchronousMode }).filter(
    (name) =>
      whyUnready(cluster, name) === null && !isHeldBack(liveMember(cluster, name)?.tenure?.replay),
  );
}

/** Whether a switchover or failover was requested and has not ended. A scheduled one does not count. */
export function isSwitchingOver({ failover }: ClusterView): boolean {
  return failover !== null && failover.scheduledAt === null;
}

/** Adds what the switchover would cost to a plan that has one. `plan` is called again if the candidate may have changed. */
export async function withSwitchoverWarnings<Made extends Plan<unknown>>(
  session: Session,
  view: ClusterView,
  first: Made,
  plan: (view: ClusterView) => Promise<Made>,
): Promise<Made> {
  if (first.problems.length > 0) return first;
  const { lines, changesRanking } = await switchoverWarnings(session, view);
  const made = changesRanking ? await plan(await session.store.read()) : first;
  return { ...made, lines: [...made.lines, ...lines] };
}

export type SwitchOver = (leader: string, candidate: string) => Promise<void>;

/** For one run of a procedure. Each switchover is an outage, so one that has had no lasting effect is not repeated. */
export function switchOverOnce(session: Session): SwitchOver {
  const asked = new Set<string>();
  return async (leader, candidate) => {
    if (asked.has(leader))
      throw new CtlError(`${leader} leads although a switchover was requested; see its log`);
    asked.add(leader);
    await switchOver(session, leader, candidate);
  };
}

/**
 * Requests a switchover from `leader`, and waits for the reply. Also returns if the outcome is unknown, because the
 * next observation shows it.
 * @throws CtlError the switchover was refused or failed, and `leader` still leads
 */
async function switchOver(session: Session, leader: string, candidate: string): Promise<void> {
  const { members } = await awaitSlotCopies(session, candidate);
  const member = members.find(({ name }) => name === leader);
  if (member === undefined) return;
  const body = { leader, candidate };
  const answer = await postAndWait(session, member, 'switchover', SILENCE_MS, body).catch(
    () => null,
  );
  if (answer?.status === 200 && answer.why !== '') session.terminal.warn(`Warning: ${answer.why}.`);
  if (answer === null || answer.status === 200 || answer.status === 409) return;
  const view = await session.store.read();
  if (view.leader?.name !== leader || isSwitchingOver(view)) return;
  const reason = answer.why === '' ? '' : ` (${answer.why})`;
  throw new CtlError(
    `the switchover to ${candidate} failed, and ${leader} still leads: ${refusalOf(leader, answer).trim()}${reason}`,
  );
}
