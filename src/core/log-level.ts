/** The level at which a decision is logged. */
import type { Decision, Step } from './model/model.ts';
import { type LogLevel, RULES } from './model/rules.ts';

type Logged = Pick<Decision, 'rule' | 'steps' | 'level'>;

export function levelOf({ rule, steps, level }: Logged): LogLevel {
  if (level !== undefined) return level;
  if (RULES[rule].level !== 'info') return RULES[rule].level;
  const has = (what: Step['do']): boolean => steps.some((step) => step.do === what);
  // No client waits for the result of a scheduled restart, so only the log can report that it was dropped.
  const dropped = has('dropSchedule') && !has('startJob');
  return dropped || steps.some(isForceful) ? 'warning' : 'info';
}

export function isWait(decision: Logged): boolean {
  return RULES[decision.rule].waits === true && levelOf(decision) === 'info';
}

/** Whether the step kills processes or discards writes. */
function isForceful(step: Step): boolean {
  if (step.do !== 'startJob')
    return ['killEverything', 'killOrphans', 'endSender'].includes(step.do);
  const { job } = step;
  return job.kind === 'rewind' || (job.kind === 'stop' && job.mode === 'immediate');
}
