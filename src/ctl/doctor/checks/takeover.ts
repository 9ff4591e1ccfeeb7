/** Whether a takeover is possible where `tenure.takeover_after` asks for it. */
import type { ClusterStatus } from '../../../protocol/cluster-status.ts';
import { type Facts, type Results, step } from '../facts.ts';
import { tenurectl } from '../remedies.ts';

export function* checkTakeover(facts: Facts, { takeover, ttlMs }: ClusterStatus): Results {
  if (!takeover?.obstacle) return;
  yield {
    id: 'failover.no-takeover',
    severity: 'warning',
    member: null,
    problem: `tenure.takeover_after is set, but no takeover is possible: ${takeover.obstacle}.`,
    impact: `If the leader's node fails, failover waits up to ${ttlMs / 1000} s for its lease.`,
    remedy: [
      step(
        'Restore the conditions in docs/guide/fast-takeover.md, or remove the setting',
        tenurectl(facts, 'edit-config'),
      ),
    ],
  };
}
