import { expect, it } from 'vitest';
import type { Vote } from '../../../src/core/model/takeover.ts';
import type { Situation } from '../../../src/core/situation.ts';
import { whyVoteIsHeldBack } from '../../../src/core/takeover/damping.ts';
import * as given from '../observations.ts';
import { cluster, settings } from './cases.ts';

/** n2 was deposed a moment ago, and now finds that the leader's network drops large packets. */
function heldBack(...voters: readonly string[]): string | null {
  const votes = voters.map(
    (name): Vote => ({ name, leaderRevision: 5, lsn: 1, priority: 1, leaseId: '', modRevision: 9 }),
  );
  const view = cluster({ votes, takeovers: [{ timeline: 1, from: 'n2' }] });
  const observation = given.replica({
    settings: settings(),
    unreachable: { leaderRevision: 5, how: 'large-packets', heardAt: 0, detectedAt: given.NOW },
    memory: { ...given.replica().memory, gaveWay: { reason: 'takeover', at: given.NOW } },
  });
  return whyVoteIsHeldBack({ observation, cluster: view } as Situation);
}

it('a deposed member does not begin a takeover from a sick leader', () => {
  expect(heldBack()).toMatch(/deposed a moment ago/);
});

it('but it joins one, because another standby has found the same on its own link', () => {
  expect(heldBack('n3')).toBeNull();
});
