/** The PostgreSQL events that trigger callbacks. */
import type { Decision, JobState, Observation } from './model.ts';
import type { PostgresFacts } from './server.ts';

export type CallbackAction = 'on_start' | 'on_stop' | 'on_restart' | 'on_role_change' | 'on_reload';

export interface CallbackEvent {
  readonly action: CallbackAction;
  readonly role: 'primary' | 'standby_leader' | 'replica' | 'demoted';
}

/** The state of PostgreSQL as last reported to callbacks. */
export interface CallbackState {
  /** Null if PostgreSQL was last reported as stopped, or never reported. */
  readonly running: { readonly pid: number; readonly startTicks: number } | null;
  /** The last reported role; null if no callback has run yet. */
  readonly role: CallbackEvent['role'] | null;
}

export const INITIAL_CALLBACK_STATE: CallbackState = { running: null, role: null };

export interface CallbackTransition {
  readonly callbackState: CallbackState;
  /** Null if nothing has changed. */
  readonly event: CallbackEvent | null;
}

/**
 * Returns at most one event. A role change replaces the start that came with it, because a second callback would kill
 * the first.
 * @param job the running job, or else the last one
 */
export function nextCallback(
  before: CallbackState,
  facts: PostgresFacts,
  job: JobState | null,
  inRecoveryAs: 'replica' | 'standby_leader' = 'replica',
): CallbackTransition {
  const { postmaster, sql } = facts;
  const bootstrapping = job?.kind === 'bootstrap' && job.outcome === null;
  if (bootstrapping) return { callbackState: before, event: null };
  if (postmaster.kind === 'none') {
    const { running, role } = before;
    const event = running === null || role === null ? null : ({ action: 'on_stop', role } as const);
    return { callbackState: { ...before, running: null }, event };
  }
  if (postmaster.kind !== 'alive' || !sql.known) return { callbackState: before, event: null };
  const { pid, startTicks } = postmaster;
  const role = sql.value.inRecovery ? inRecoveryAs : 'primary';
  const same = before.running?.pid === pid && before.running.startTicks === startTicks;
  const callbackState: CallbackState = { running: { pid, startTicks }, role };
  if (same && before.role === role) return { callbackState: before, event: null };
  if (before.role !== null && before.role !== role)
    return { callbackState, event: { action: 'on_role_change', role } };
  const restarted = job?.kind === 'restart' && job.outcome?.ok !== false;
  return { callbackState, event: { action: restarted ? 'on_restart' : 'on_start', role } };
}

export function releasesAfterFailedStart(
  { rule, steps }: Decision,
  { memory }: Observation,
): boolean {
  if (rule !== 'lead.give-up' || !steps.some((step) => step.do === 'resign')) return false;
  return memory.failures.some(({ kind }) => kind === 'start' || kind === 'restart');
}

/**
 * A leader that cannot start may never run as a replica, so no other on_role_change would say that it
 * has lost its role. Every other callback has the role in which PostgreSQL runs or last ran.
 */
export function demotionCallback(
  before: CallbackState,
  decision: Decision,
  observation: Observation,
): CallbackTransition {
  const led = before.role !== null && before.role !== 'replica' && before.role !== 'demoted';
  if (!led || !releasesAfterFailedStart(decision, observation))
    return { callbackState: before, event: null };
  return {
    callbackState: { running: null, role: 'demoted' },
    event: { action: 'on_role_change', role: 'demoted' },
  };
}
