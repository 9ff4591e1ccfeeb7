/** A failsafe promise is checked again at the moment of the campaign. */
import { beforeEach, expect, it, vi } from 'vitest';
import { Act, type ActOptions } from '../../../src/ha/act/act.ts';
import * as given from '../../core/observations.ts';

const MARKER = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n2', modRevision: 9 };

const takeKey = vi.fn(async (_timeline: number) => ({ won: true }));
beforeEach(() => {
  takeKey.mockClear();
});

function campaign(handover: typeof MARKER | null): Promise<void> {
  const options = {
    clock: { now: () => given.NOW },
    name: 'n2',
    failsafe: { standing: { leader: 'n1', until: given.NOW + 20_000 } },
    lease: {
      campaign: takeKey,
      facts: () => given.ownLease('n2'),
    },
    nodeState: { recordLease: async () => undefined },
    measures: { elected: () => undefined },
    log: () => undefined,
  } as unknown as ActOptions;
  const cluster = given.known(given.leaderless({ handover }));
  return new Act(options).carryOut({ do: 'campaign', claim: 2 }, given.contender({ cluster }), []);
}

it('keeps a member from taking the key, even if it was given after the observation', async () => {
  await expect(campaign(null)).rejects.toThrow('n1 remains the leader in failsafe mode');
  await expect(campaign({ ...MARKER, leader: 'n3' })).rejects.toThrow('n1 remains the leader');
  expect(takeKey).not.toHaveBeenCalled();
});

it('ends when that leader has released the key', async () => {
  await campaign(MARKER);
  expect(takeKey.mock.calls.map(([timeline]) => timeline)).toEqual([2]);
});
