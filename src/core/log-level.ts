/** The level at which a decision is logged. Planned work on a healthy cluster stays at INFO. */
import type { Decision, Step } from './model/model.ts';

export type LogLevel = NonNullable<Decision['level']>;
type Logged = Pick<Decision, 'rule' | 'steps' | 'level'>;

/** The leader cannot serve, or the member stays broken until an operator acts. */
const ERRORS: ReadonlySet<string> = new Set([
  'blind.demote',
  'follow.wal-gone',
  'join.foreign-directory',
  'join.lost-directory',
  'join.lost-server',
  'join.other-cluster',
  'lead.crash-loop',
  'lead.disk-hangs',
  'lead.give-up',
  'lead.hung',
  'lead.older-data',
  'lead.pause',
  'lead.promote-failed',
  'lead.promote-hangs',
  'lead.stuck',
  'lead.unreadable',
  'lead.watchdog',
  'none',
  'standby.give-up',
  'standby.unknown-config',
]);

const WARNINGS: ReadonlySet<string> = new Set([
  'blind.primary',
  'blind.request',
  'blind.wait',
  'busy.lost-leadership',
  'busy.source-gone',
  'busy.upstream-gone',
  'campaign.failsafe',
  'campaign.fast-forward',
  'campaign.keep',
  'campaign.new-store',
  'campaign.pre-promote',
  'campaign.restore-initialize',
  'campaign.still-paused',
  'campaign.unheard',
  'campaign.wiped-store',
  'follow.backup-key',
  'follow.disk-full',
  'follow.diverged',
  'follow.ends-early',
  'follow.lost-way',
  'follow.not-streaming',
  'follow.parted',
  'follow.pause',
  'follow.raise',
  'follow.replaying',
  'hand-over.refused',
  'hand-over.void',
  'join.bootstrap-failed',
  'join.unheard-key',
  'join.unreadable',
  'lead.backup-key',
  'lead.crash-loop-switchover',
  'lead.foreign-lease',
  'lead.pre-promote',
  'lead.sync-hand-over',
  'leave.stopped-blind',
  'paused.release',
  'standby.diverged',
  'standby.raise',
  'takeover.acquire',
  'takeover.deposed',
  'takeover.fast-forward',
  'takeover.unavailable',
  'takeover.vote',
]);

/** Normal for a moment, and worth a warning when they last. */
const WAITS: ReadonlySet<string> = new Set([
  'blind.busy',
  'campaign.no-lease',
  'follow.rejoin',
  'follow.wait-for-server',
  'join.clone',
  'lead.door',
  'lead.unproven',
  'lead.wait-for-server',
  'takeover.wait',
]);

export function levelOf({ rule, steps, level }: Logged): LogLevel {
  if (level !== undefined) return level;
  if (ERRORS.has(rule)) return 'error';
  const has = (what: Step['do']): boolean => steps.some((step) => step.do === what);
  // Nobody waits for the answer to a scheduled restart, so only the log can say that it was dropped.
  const dropped = has('dropSchedule') && !has('startJob');
  return dropped || WARNINGS.has(rule) || steps.some(isForceful) ? 'warning' : 'info';
}

export function isWait(decision: Logged): boolean {
  return WAITS.has(decision.rule) && levelOf(decision) === 'info';
}

/** Under whichever rule: processes are killed, or writes discarded. */
function isForceful(step: Step): boolean {
  if (step.do !== 'startJob')
    return ['killEverything', 'killOrphans', 'endSender'].includes(step.do);
  const { job } = step;
  return job.kind === 'rewind' || (job.kind === 'stop' && job.mode === 'immediate');
}
