/** The old leader after a takeover, whose PostgreSQL may still be running as a primary (rule S13). */
import type { ClusterView, Decision, Member, Step } from '../model/model.ts';
import { perhapsPrimary } from '../replica/identity.ts';
import { decision, runningJob, type Situation } from '../situation.ts';

const SOON_MS = 100;

/** The latest election took the leader key from this member. */
export function wasDeposed(name: string, { takeovers = [], timelines }: ClusterView): boolean {
  const newest = timelines?.claims.at(-1)?.[0];
  return takeovers.some(({ from, timeline }) => from === name && timeline === newest);
}

/** A standby that streamed from such a member would confirm the commits that wait there. */
export function isDeposedPrimary(member: Member, { takeovers = [] }: ClusterView): boolean {
  return takeovers.some(
    ({ from, timeline }) => from === member.name && (member.timeline ?? 0) < timeline,
  );
}

/** Unlike `follow.demote`, this waits neither for a running job nor for the end of a pause. */
export function stopDeposed({ observation, cluster, otherLeader }: Situation): Decision | null {
  const { postgres, lease, name } = observation;
  if (otherLeader === null || lease.deadline === null || !wasDeposed(name, cluster)) return null;
  if (postgres.postmaster.kind === 'none' || !perhapsPrimary(postgres)) return null;
  const steps: readonly Step[] =
    runningJob(observation) === null
      ? [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }]
      : [{ do: 'killEverything' }, { do: 'markStandby' }];
  return decision(
    observation,
    'takeover.deposed',
    `stopping the local primary: ${otherLeader.name} took the leader key because the synchronous standbys could not reach this member`,
    steps,
    SOON_MS,
  );
}
