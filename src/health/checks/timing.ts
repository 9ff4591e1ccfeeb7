/** Time settings that contradict each other, and wrong clocks. */
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import {
  diagnosed,
  type Facts,
  leaderOf,
  mayBePrimary,
  need,
  type Results,
  settingOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { editConfig, editLocalFile } from '../remedies.ts';
import { checkClocks } from './clocks.ts';

export const TIMING_FINDINGS: FindingKinds = {
  'timing.clock': {},
  'timing.contradictory': { cluster: true, followsConfiguration: true },
  'timing.delayed-candidate': { followsConfiguration: true },
  'timing.delayed-standbys': { cluster: true, followsConfiguration: true },
  'timing.watchdog': { followsConfiguration: true },
};

export function* checkTiming(facts: Facts): Results {
  const members = yield* diagnosed(facts);
  for (const member of members) {
    const {
      name,
      policy: { timing, timingAdjustments, watchdogConflict },
    } = member;
    if (timingAdjustments.length > 0)
      yield {
        id: 'timing.contradictory',
        severity: 'warning',
        member: null,
        problem: `${timingAdjustments.join('; ')}.`,
        impact:
          'Failures are detected, and outages of etcd tolerated, with other times than the configured ones.',
        remedy: [
          step(
            'Raise ttl, or store the values that are in force',
            editConfig(
              facts,
              `ttl=${timing.ttlMs / 1000}`,
              `loop_wait=${timing.loopWaitMs / 1000}`,
              `retry_timeout=${timing.retryTimeoutMs / 1000}`,
            ),
          ),
        ],
      };
    if (watchdogConflict !== null && mayBePrimary(facts, name))
      yield {
        id: 'timing.watchdog',
        severity: 'error',
        member: name,
        problem: `watchdog.mode is required, and ${watchdogConflict}.`,
        impact: `${name} cannot be the leader.`,
        remedy: [step('Raise ttl', editConfig(facts))],
      };
  }
  yield* checkDelays(facts, members);
  yield* checkClocks(facts);
}

const delayOf = (member: Diagnostics): string | undefined =>
  settingOf(member, 'recovery_min_apply_delay');

function* checkDelays(facts: Facts, members: readonly Diagnostics[]): Results {
  const standbys = members.filter(({ name }) => name !== leaderOf(facts));
  const candidates = standbys.filter(({ name }) => mayBePrimary(facts, name));
  for (const { name, settings } of candidates) yield* need(name, settings);
  const isDelayed = (member: Diagnostics): boolean => (delayOf(member) ?? '0') !== '0';
  const shared = [...new Set(members.flatMap(({ policy }) => policy.sharedDelayKeys))];
  if (shared.length > 0 && standbys.some(isDelayed))
    return yield {
      id: 'timing.delayed-standbys',
      severity: 'warning',
      member: null,
      problem: `The dynamic configuration delays every standby with ${shared.join(' and ')}.`,
      impact:
        'A failover must first replay the delayed WAL, and the other standbys do not stream from the new primary until their delay has passed.',
      remedy: [
        step(
          'Remove the delay, which lets the standbys replay all their WAL',
          editConfig(facts, ...shared.map((key) => `${key}=null`)),
        ),
      ],
    };
  // The tag on the last candidate would end automatic failover.
  const hasOther = candidates.some((member) => delayOf(member) === '0');
  const removal =
    'remove recovery_min_apply_delay, because no undelayed standby could take over (use edit-config if show-config has it)';
  for (const member of candidates.filter(isDelayed)) {
    const { name } = member;
    yield {
      id: 'timing.delayed-candidate',
      severity: 'warning',
      member: name,
      problem: `recovery_min_apply_delay is ${delayOf(member)}, but ${name} may be promoted.`,
      impact:
        'It is promoted when no other standby can be, which replays the delayed WAL and ends the delayed copy.',
      remedy: [editLocalFile(facts, name, hasOther ? 'set tags.nofailover to true' : removal)],
    };
  }
}
