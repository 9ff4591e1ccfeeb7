/** The leader's decision: which job runs next, on which member, and when to give up. Pure. */
import { parseBoolean } from '../config/schema/values.ts';
import { sortsDifferently } from '../core/model/collations.ts';
import { HAS_DAMAGED_DATA, isDamaged } from '../core/model/damage.ts';
import type { Member } from '../core/model/model.ts';
import { isHeldBack } from '../core/model/replay-obstacle.ts';
import { dueJob, type Schedule } from './schedule.ts';
import { endJob, failAttempt, type Job, type State, shortened, submit } from './state.ts';

/** A member that has shown no sign of life for this long loses its job. */
export const SILENCE_MS = 60_000;
/** The phase of a backup until pgBackRest reports the first file. */
export const PHASE_WAITING = 'waiting for the checkpoint and the archiver';
const ACCEPT_MS = 20_000;
/** Generous, because members publish their positions at different times. */
const MAX_LAG_BYTES = 256 * 1024 ** 2;
const REPLICA_ATTEMPTS = 2;
const MAX_ATTEMPTS = 5;

export interface PlanFacts {
  readonly primary: string;
  readonly members: readonly Member[];
  readonly synchronous: readonly string[];
  readonly schedule: Schedule;
  readonly fromReplica: boolean;
  /** The primary's. */
  readonly dataDir?: string | undefined;
  /** Epoch ms. */
  readonly now: number;
  /** For how long the leader has seen the current attempt without a new beat. */
  readonly silentMs: number;
  /** For a new job or attempt. */
  readonly id: string;
}

/** Returns `state` itself if there is nothing to do. */
export function plan(state: State, facts: PlanFacts): State {
  const { job, problem } = state;
  const { id, now, primary } = facts;
  if (job === null) {
    const kind = problem === null ? dueJob(state, facts.schedule, now) : null;
    return kind === null ? state : submit(state, { id, kind, at: now });
  }
  if (job.attempt !== null) {
    // A backup starts by waiting for the archiver. One that already copies may outlast the problem.
    if (problem !== null && job.kind !== 'verify' && job.attempt.phase === PHASE_WAITING)
      return endJob(state, now, false, problem);
    const why = interruption(job, facts);
    return why === null ? state : failAttempt(state, job.attempt.id, why, true);
  }
  const error = problem ?? finalError(job, primary);
  if (error !== null) return endJob(state, now, false, error);
  const { member, why } = chooseMember(job, facts);
  // A backup of damaged data would also let the retention expire the sound ones.
  if (job.kind !== 'verify' && isDamagedMember(member, facts))
    return endJob(
      state,
      now,
      false,
      `${member} ${HAS_DAMAGED_DATA}, and no replica can take the backup`,
    );
  const attempt = {
    id,
    member,
    primary,
    why: shortened(why),
    beat: 0,
    phase: 'starting',
    percent: null,
  };
  return { ...state, job: { ...job, attempt } };
}

function isDamagedMember(name: string | undefined, { members }: PlanFacts): boolean {
  return isDamaged(members.find((member) => member.name === name));
}

function interruption({ kind, attempt }: Job, facts: PlanFacts): string | null {
  const { primary, members, silentMs } = facts;
  if (kind !== 'verify' && attempt?.primary !== primary) return 'the primary changed';
  if (kind !== 'verify' && isDamagedMember(attempt?.member, facts)) return `it ${HAS_DAMAGED_DATA}`;
  // A drained primary would get the job again, so its attempt lasts until the switchover.
  const member = members.find(({ name }) => name === attempt?.member && name !== primary);
  if (member?.tags.raw.drained === true) return 'it was drained';
  if (attempt?.beat === 0 && silentMs > ACCEPT_MS)
    return 'it did not accept the job; check that it has tenure.backup';
  return silentMs > SILENCE_MS ? `its daemon was silent for ${SILENCE_MS / 1000} s` : null;
}

function finalError({ kind, failures }: Job, primary: string): string | null {
  const last = failures.at(-1);
  if (last === undefined) return null;
  const conclusive = kind === 'verify' || (last.onPrimary && last.member === primary);
  const isFinal = failures.length >= MAX_ATTEMPTS || (conclusive && !last.interrupted);
  return isFinal ? `${last.member}: ${last.error}` : null;
}

function chooseMember(job: Job, facts: PlanFacts): { member: string; why: string } {
  const { primary, members, synchronous } = facts;
  const onPrimary = (why: string) => ({ member: primary, why: `the primary, because ${why}` });
  if (job.kind !== 'verify' && !facts.fromReplica) return onPrimary('from_replica is off');
  // pgBackRest adds quotes to such a path, and its TLS server does not remove them.
  if (job.kind !== 'verify' && facts.dataDir?.includes(' '))
    return onPrimary('pgBackRest cannot serve a data_dir with a space in it to a replica');
  const leader = members.find(({ name }) => name === primary);
  const failed = job.failures.filter((failure) => !failure.onPrimary);
  const reasons = failed.map(({ member, error }) => `the attempt on ${member} failed: ${error}`);
  const replicas = members
    .filter(({ name }) => name !== primary && !failed.some(({ member }) => member === name))
    // Load on a synchronous standby would slow down commits.
    .toSorted(
      (a, b) => Number(synchronous.includes(a.name)) - Number(synchronous.includes(b.name)),
    );
  for (const replica of failed.length < REPLICA_ATTEMPTS ? replicas : []) {
    const unfit = whyUnfit(replica, leader, job);
    if (unfit === null) return { member: replica.name, why: 'a healthy replica' };
    reasons.push(`${replica.name} ${unfit}`);
  }
  return onPrimary(reasons.join('; ') || 'there is no replica');
}

function whyUnfit(replica: Member, leader: Member | undefined, { kind }: Job): string | null {
  if (replica.tenure === null) return 'runs Patroni';
  if (replica.tags.raw.drained === true) return 'is drained';
  if (isDamaged(replica)) return HAS_DAMAGED_DATA;
  if (parseBoolean(replica.tags.raw.nobackup)) return 'has the tag nobackup';
  // Its amcheck could find sound indexes out of order, and mark the backup as damaged.
  if (kind === 'verify' && sortsDifferently(replica)) return 'has other collation versions';
  if (replica.state !== 'running' || replica.replicationState !== 'streaming')
    return 'is not streaming';
  // pgBackRest would wait until it has replayed the start of the backup.
  if (isHeldBack(replica.tenure.replay)) return `has ${replica.tenure.replay} its replay`;
  if (replica.timeline !== leader?.timeline) return 'is on another timeline';
  if (replica.replayLsn === null || leader.position === null) return 'has an unknown lag';
  const lag = leader.position - replica.replayLsn;
  return lag > MAX_LAG_BYTES ? `lags by ${Math.round(lag / 1024 ** 2)} MB` : null;
}
