/** Releasing the leader key: what must stop first, and what happens when etcd fails. */
import { expect, it } from 'vitest';
import type { ClusterView } from '../../../src/core/model/model.ts';
import { Act, type ActOptions } from '../../../src/ha/act/act.ts';
import { clusterOf } from '../../../src/ha/act/start-job.ts';
import { StoreRefused, StoreUnavailable } from '../../../src/store/keyvalue.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const RESIGN = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;

function resign(stopping: boolean, error: Error, told: string[] = []): Promise<void> {
  const options = {
    name: 'n1',
    lease: { resign: () => Promise.reject(error) },
    log: (_level: string, text: string) => told.push(text),
  } as unknown as ActOptions;
  return new Act(options).carryOut(RESIGN, given.leader({ stopping }), []);
}

it('leaves the key to expire when etcd refuses the release', async () => {
  const full = new StoreRefused('RESOURCE_EXHAUSTED', 'mvcc: database space exceeded');
  const told: string[] = [];
  await resign(true, full, told);
  expect(told).toEqual([expect.stringContaining('leader key to expire: mvcc')]);
  await expect(resign(false, full)).rejects.toBe(full);
});

it('tries again when etcd was unreachable', async () => {
  const away = new StoreUnavailable('no answer', true);
  await expect(resign(true, away)).rejects.toBe(away);
});

/** For each read of etcd: its duration in ms, and the members other than the leader. */
it.each<[string, readonly (readonly [number, 'nobody' | 'others'])[], string]>([
  ['nobody has come', [[0, 'nobody']], 'released'],
  ['others have come', [[0, 'others']], 'another failover candidate has joined'],
  [
    'they came while the daemon stood still',
    [
      [3000, 'nobody'],
      [0, 'others'],
    ],
    'another failover candidate has joined',
  ],
  [
    'one answer was slow',
    [
      [3000, 'nobody'],
      [0, 'nobody'],
    ],
    'released',
  ],
  [
    'both were',
    [
      [3000, 'nobody'],
      [3000, 'nobody'],
      [0, 'nobody'],
    ],
    'etcd did not answer within 3000 ms',
  ],
  ['there is none', [], 'cannot read the members'],
])(
  'F4: a leader that was alone looks again before it gives the key away: %s',
  async (_, answers, outcome) => {
    const seen = given.leader({ stopping: true });
    const cluster = clusterOf(seen);
    const clock = new ManualClock();
    const left = [...answers];
    const done: string[] = [];
    const read = async (): Promise<ClusterView> => {
      const [ms, there] = left.shift() ?? [];
      if (ms === undefined) throw new StoreUnavailable('no answer', false);
      clock.advance(ms);
      return there === 'others' ? cluster : { ...cluster, members: [] };
    };
    const options = {
      name: 'n1',
      clock,
      store: { read },
      lease: { resign: async () => done.push('released') > 0 },
      log: (_level: string, text: string) => done.push(text),
    } as unknown as ActOptions;
    await new Act(options).carryOut({ ...RESIGN, ifAlone: true }, seen, []);
    expect(done).toEqual([expect.stringContaining(outcome)]);
  },
);

it('S1: also cancels a pending start of PostgreSQL, because the key is released next', async () => {
  const done: string[] = [];
  const options = {
    jobs: { cancel: () => done.push('cancel') },
    postgres: { killEverything: () => done.push('kill') },
  } as unknown as ActOptions;
  await new Act(options).carryOut({ do: 'killEverything' }, given.leader(), []);
  expect(done).toEqual(['cancel', 'kill']);
});
