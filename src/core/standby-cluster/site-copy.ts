/** Keeps a member's data as they are until its turn in the clone of a whole standby site (rule S7). */
import type { Decision, JobKind, Step } from '../model/model.ts';
import { decision, runningJob, type Situation } from '../situation.ts';

/** These may take hours, and their result is replaced anyway. A cancelled rewind would leave no usable data. */
const CANCELLED: readonly JobKind[] = ['clone', 'reinitialize', 'start'];

/** The member neither leads nor streams, so that no clone copies its data, and no new leader's WAL is mixed into them. */
export function awaitSiteCopy({ observation, ours }: Situation): Decision | null {
  const { stopHold, paused } = observation.settings;
  if (stopHold === undefined) return null;
  const hold = (...steps: Step[]): Decision =>
    decision(observation, 'standby.hold', stopHold, steps, 1000);
  if (paused) return hold();
  const job = runningJob(observation);
  if (job !== null) return CANCELLED.includes(job.kind) ? hold({ do: 'cancelJob' }) : null;
  if (observation.postgres.postmaster.kind !== 'none')
    return hold({ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } });
  return ours ? hold({ do: 'resign', floorLsn: null, timeline: null, candidate: null }) : hold();
}
