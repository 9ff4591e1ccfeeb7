/** Whether a takeover is possible where `tenure.takeover_after` asks for it, and other failures are as short. */
import { hungAfterMs } from '../../core/memory/unresponsive.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { type Facts, isStandbySite, type Results, step } from '../facts.ts';
import { editConfig, tenurectl } from '../remedies.ts';

/** These pass within moments, or have a finding of their own. Only the first obstacle is named. */
const OTHER_CAUSES =
  /^(etcd is |there is no leader|a switchover|the leader is running in failsafe|the leader .* (is still paused|has no member key)$)/;

/** Whether the state of the cluster keeps its status from showing an obstacle that will remain. */
export function hidesObstacles({ takeover, paused, state }: ClusterStatus): boolean {
  if (!takeover?.obstacle) return false;
  return paused || state === 'failover_in_progress' || OTHER_CAUSES.test(takeover.obstacle);
}

export function* checkTakeover(facts: Facts, status: ClusterStatus): Results {
  if (!hidesObstacles(status) && !isStandbySite(facts)) yield* checkObstacle(facts, status);
  yield* checkTimeouts(facts, status);
  yield* checkTimeoutOrder(facts, status);
}

function* checkTimeoutOrder(facts: Facts, { takeover }: ClusterStatus): Results {
  if (takeover?.standbyTimeoutMs === undefined || takeover.standbyTimeoutMs > takeover.afterMs)
    return;
  const value = `tenure.standby_timeout=${takeover.afterMs + 1000}ms`;
  yield {
    id: 'failover.short-standby-timeout',
    severity: 'warning',
    member: null,
    problem: 'tenure.standby_timeout is not longer than tenure.takeover_after.',
    impact:
      'A leader that is cut off from its standbys continues alone before they can replace it.',
    remedy: [step('Raise it', editConfig(facts, value))],
  };
}

function* checkTimeouts(facts: Facts, { takeover, ttlMs }: ClusterStatus): Results {
  const suggestions = [
    {
      id: 'failover.no-standby-timeout',
      name: 'standby_timeout',
      // A shorter one would be a finding itself.
      value: `${Math.max(2, Math.ceil((takeover?.afterMs ?? 0) / 1000) + 1)}s`,
      impact: `When the last standby is lost, commits wait up to ${ttlMs / 2000} s for it.`,
      cost: 'The primary then continues with one copy of the data sooner',
    },
    {
      id: 'failover.no-hang-timeout',
      name: 'hang_timeout',
      value: '10s',
      impact: `When the primary's disk or PostgreSQL hangs, failover begins after ${hungAfterMs({ ttlMs }) / 1000} s.`,
      cost: 'A longer storage stall then causes a failover',
    },
  ];
  for (const { id, name, value, impact, cost } of suggestions)
    if (takeover?.unsetTimeouts?.includes(name))
      yield {
        id,
        severity: 'warning',
        member: null,
        problem: `tenure.takeover_after is set, but tenure.${name} is not.`,
        impact,
        remedy: [step(`Set it. ${cost}`, editConfig(facts, `tenure.${name}=${value}`))],
      };
}

function* checkObstacle(facts: Facts, { takeover, ttlMs }: ClusterStatus): Results {
  if (!takeover?.obstacle) return;
  yield {
    id: 'failover.no-takeover',
    severity: 'warning',
    member: null,
    problem: `tenure.takeover_after is set, but no takeover is possible: ${takeover.obstacle}.`,
    impact: `If the leader's node fails, failover waits up to ${ttlMs / 1000} s for its lease.`,
    remedy: [
      step(
        'Restore the conditions in docs/guide/failover.md, or remove the setting',
        tenurectl(facts, 'edit-config'),
      ),
    ],
  };
}
