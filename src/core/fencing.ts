/**
 * The fencing policy (rule S1): when the fence is armed, extended and disarmed. An armed fence stops
 * PostgreSQL before its deadline. src/ha/fencing.ts is the only caller, and carries out the actions.
 */
import { promotionPending } from './leader/pending-promotion.ts';
import type { Memory } from './model/memory.ts';
import type { JobState, LeaseFacts, PostgresFacts } from './model/model.ts';
import type { Settings } from './model/settings.ts';
import { hasStandbyData, perhapsPrimary } from './replica/identity.ts';

export interface FencingState {
  /** A member of a standby cluster accepts no writes, so the end of its lease must not stop it. */
  readonly exempt: boolean;
  /** A pause has ended, and no renewal has been proven since. */
  readonly unprovenAfterPause: boolean;
}

export const INITIAL_FENCING: FencingState = { exempt: false, unprovenAfterPause: false };

/** The daemon's state at the time of an event. */
export interface FencingFacts {
  readonly settings: Pick<Settings, 'paused' | 'standbyCluster' | 'ttlMs' | 'retryTimeoutMs'>;
  readonly lease: Pick<LeaseFacts, 'deadline' | 'holdsLeaderKey'>;
  readonly job: JobState | null;
  readonly promotionAsked: Memory['promotionAsked'];
  /** False only if PostgreSQL is known to be stopped or to remain a standby. */
  readonly mayTakeWrites: boolean;
}

/** All instants are monotonic ms. */
export type FencingEvent =
  /** The daemon has started, and {@link mayStillServe} holds. PostgreSQL has not been queried yet. */
  | { readonly kind: 'former-leader'; readonly deadline: number; readonly isStandby: boolean }
  | {
      readonly kind: 'first-observation';
      readonly postgres: PostgresFacts;
      readonly deadline: number;
      /** The daemon's previous run left the guard armed. */
      readonly guardArmed: boolean;
    }
  | {
      readonly kind: 'deadline-moved';
      readonly deadline: number;
      readonly ttlMs: number;
      /** By a confirmed renewal, or by the other members in failsafe mode. */
      readonly proven: boolean;
    }
  /** In every HA cycle, before the decision. `since` is when the observation began. */
  | { readonly kind: 'observation'; readonly postgres: PostgresFacts; readonly since: number }
  | { readonly kind: 'pause-ended'; readonly now: number }
  /** In a switchover, after the shutdown checkpoint. */
  | { readonly kind: 'leader-key-released' }
  | { readonly kind: 'daemon-exits'; readonly paused: boolean };

export type FencingAction =
  /** Sets the deadline. `extend` also keeps the watchdog from resetting the machine until then. */
  | { readonly do: 'arm' | 'extend'; readonly deadline: number; readonly ttlMs: number }
  | { readonly do: 'extendUnlessPassed'; readonly deadline: number; readonly ttlMs: number }
  | { readonly do: 'disarm' }
  /** Unless `safe`, the guard and the watchdog stay armed after the daemon has exited. */
  | { readonly do: 'close'; readonly safe: boolean }
  | { readonly do: 'startRenewals'; readonly graceUntil: number | null }
  /** Gives a primary that does not hold the leader key time to prove its leadership. */
  | { readonly do: 'allowUntil'; readonly deadline: number }
  | { readonly do: 'renewNow' }
  | { readonly do: 'clearDeadline' };

export interface FencingResult {
  readonly state: FencingState;
  readonly actions: readonly FencingAction[];
}

const DISARM: FencingAction = { do: 'disarm' };

/** A restart of the daemon must not extend the deadline that its guard already has (rule S8). */
export function startupDeadline(
  guardDeadline: number | null,
  now: number,
  retryTimeoutMs: number,
): number {
  return guardDeadline ?? now + retryTimeoutMs;
}

/** The daemon's previous run had a lease, so its PostgreSQL may be serving clients as the primary. */
export function mayStillServe(
  previousLeaseId: string | null,
  deadline: number,
  now: number,
  paused: boolean,
): boolean {
  return previousLeaseId !== null && !paused && deadline > now;
}

export function fencingPolicy(
  state: FencingState,
  event: FencingEvent,
  facts: FencingFacts,
): FencingResult {
  switch (event.kind) {
    case 'former-leader': {
      // The first query can hang while the server still serves clients, so the fence comes first.
      const { deadline, isStandby } = event;
      const { ttlMs } = facts.settings;
      return { state, actions: isStandby ? [] : [{ do: 'arm', deadline, ttlMs }] };
    }
    case 'first-observation':
      return { state, actions: afterFirstObservation(event, facts) };
    case 'deadline-moved':
      return afterDeadlineMoved(state, event, facts);
    case 'observation':
      return afterObservation(state, event, facts);
    case 'pause-ended':
      return afterPause(state, event.now, facts);
    case 'leader-key-released':
      return { state, actions: [DISARM] };
    case 'daemon-exits':
      return { state, actions: [{ do: 'close', safe: event.paused || !facts.mayTakeWrites }] };
  }
}

type EventOf<Kind extends FencingEvent['kind']> = Extract<FencingEvent, { kind: Kind }>;

function afterFirstObservation(
  { postgres, deadline, guardArmed }: EventOf<'first-observation'>,
  { promotionAsked }: FencingFacts,
): readonly FencingAction[] {
  if (perhapsPrimary(postgres) || promotionPending(postgres, promotionAsked))
    return [{ do: 'startRenewals', graceUntil: deadline }];
  const start: FencingAction = { do: 'startRenewals', graceUntil: null };
  // Later observations disarm only once a standby answers queries, which can be after the deadline.
  return !guardArmed && hasStandbyData(postgres) ? [DISARM, start] : [start];
}

function afterDeadlineMoved(
  before: FencingState,
  { deadline, ttlMs, proven }: EventOf<'deadline-moved'>,
  { settings }: FencingFacts,
): FencingResult {
  if (settings.paused) return { state: before, actions: [] };
  const state = proven ? { ...before, unprovenAfterPause: false } : before;
  if (state.exempt) return { state, actions: [] };
  return { state, actions: [{ do: proven ? 'extend' : 'arm', deadline, ttlMs }] };
}

function afterObservation(
  before: FencingState,
  event: EventOf<'observation'>,
  facts: FencingFacts,
): FencingResult {
  const { settings, lease } = facts;
  const actions: FencingAction[] = settings.paused ? [DISARM] : [];
  const idle = hasNothingToStop(event, facts);
  if (idle) actions.push(DISARM, { do: 'clearDeadline' });

  const mayBePrimary = perhapsPrimary(event.postgres);
  const exempt =
    settings.standbyCluster && !mayBePrimary && (before.exempt || !facts.mayTakeWrites);
  const state = { ...before, exempt };
  if (exempt === before.exempt) return { state, actions };
  if (exempt) return { state, actions: [...actions, DISARM] };

  // The exemption has ended, and this cycle's decision could promote the server.
  const deadline = idle ? null : lease.deadline;
  const extend = mayBePrimary ? 'extend' : 'extendUnlessPassed';
  if (!settings.paused && deadline !== null)
    actions.push({ do: extend, deadline, ttlMs: settings.ttlMs });
  return { state, actions };
}

/** PostgreSQL is known to be stopped or a standby, and no job or leader key could change that. */
function hasNothingToStop(
  { postgres, since }: EventOf<'observation'>,
  { job, lease, promotionAsked }: FencingFacts,
): boolean {
  const stopped = postgres.postmaster.kind === 'none' && postgres.orphans === 0;
  const standby =
    postgres.sql.known &&
    postgres.sql.value.inRecovery &&
    !promotionPending(postgres, promotionAsked);
  // A job that ended during the observation may have started a server that the observation missed.
  const observedAfterJob = job === null || (job.outcome !== null && job.outcome.endedAt < since);
  return (stopped || standby) && observedAfterJob && !lease.holdsLeaderKey;
}

/**
 * The fence is armed at once, because the next renewal may never succeed. If the deadline passed during
 * the pause, the primary gets `retry_timeout` to prove its leadership, as after a start of the daemon.
 */
function afterPause(
  before: FencingState,
  now: number,
  { settings, lease }: FencingFacts,
): FencingResult {
  const { ttlMs, retryTimeoutMs } = settings;
  const deadline =
    lease.deadline !== null && lease.deadline > now ? lease.deadline : now + retryTimeoutMs;
  const arm: FencingAction[] = before.exempt ? [] : [{ do: 'arm', deadline, ttlMs }];
  return {
    state: { ...before, unprovenAfterPause: true },
    actions: [{ do: 'allowUntil', deadline }, ...arm, { do: 'renewNow' }],
  };
}
