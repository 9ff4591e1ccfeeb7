/** An unresponsive primary is probed again if etcd was slow (test/sim/found/disk-back-before-the-store.json). */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { DISK_RESPONSIVE, SERVER_RESPONSIVE } from '../../../src/core/memory/unresponsive.ts';
import type { ClusterView, PostgresFacts } from '../../../src/core/model/model.ts';
import {
  beginObservation,
  completeObservation,
  type Sources,
} from '../../../src/ha/observe/observe.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

interface Story {
  readonly hangs: 'server' | 'disk';
  /** How long it had been unresponsive when the observation began, in ms. */
  readonly forMs: number;
  /** The duration of each read of etcd, in ms. */
  readonly storeMs: number;
  /** The server has recovered by etcd's last reply. */
  readonly back: boolean;
}

/** The rule that decides, and how often the server was asked. */
async function outcome({ hangs, forMs, storeMs, back }: Story): Promise<[string, number]> {
  const clock = new ManualClock();
  const silence = { since: clock.now() - forMs, lastAt: clock.now(), looks: 9 };
  const frame = given.leader();
  const degradation =
    hangs === 'disk' ? { diskPendingSince: silence.since } : { silent: 'nothing' };
  let asked = 0;
  const observe = async (): Promise<PostgresFacts> => {
    asked += 1;
    return { ...frame.postgres, ...((asked === 1 || !back) && degradation) };
  };
  const read = async (): Promise<ClusterView> => {
    await new Promise(setImmediate);
    clock.advance(storeMs);
    return given.cluster();
  };
  const memory = {
    ...frame.memory,
    ...(hangs === 'disk'
      ? { diskSilence: { ...DISK_RESPONSIVE, ...silence } }
      : { silence: { ...SERVER_RESPONSIVE, ...silence } }),
  };
  const peers = { ask: async () => [given.peer('n2', 5000)] };
  const sources = { clock, peers, store: { read }, postgres: { observe } } as unknown as Sources;
  const seen = await beginObservation(sources, frame.settings);
  const lease = { ...frame.lease, deadline: clock.now() + 20_000 };
  return [
    decide(await completeObservation(sources, seen, { ...frame, lease, memory })).rule,
    asked,
  ];
}

const LATE: Story = { hangs: 'disk', forMs: 31_000, storeMs: 500, back: true };

it.each<[string, Partial<Story>, string, number]>([
  ['a disk that is back', {}, 'lead.steady', 2],
  ['a server that is back', { hangs: 'server' }, 'lead.steady', 2],
  ['one that is back after a second read of the store', { storeMs: 3100 }, 'lead.steady', 2],
  ['a disk that still hangs', { back: false }, 'lead.disk-hangs', 2],
  ['a server that still hangs', { hangs: 'server', back: false }, 'lead.hung', 2],
  ['a store that was in time: clients wait', { storeMs: 499 }, 'lead.disk-hangs', 1],
  ['no verdict yet: looks must not take longer', { forMs: 9000 }, 'lead.steady', 1],
])('%s', async (_what, story, rule, asked) => {
  expect(await outcome({ ...LATE, ...story })).toEqual([rule, asked]);
});
