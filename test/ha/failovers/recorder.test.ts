/** The recorder beside an etcd and a disk that fail or hold invalid data. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { FailoverRecorder } from '../../../src/ha/failovers/recorder.ts';
import { keysOf } from '../../../src/store/codec/keys.ts';
import { FailoversKey } from '../../../src/store/failovers-key.ts';
import type { KeyValueStore } from '../../../src/store/keyvalue.ts';
import * as given from '../../core/observations.ts';

const keys = keysOf('service', 's');
const IDLE = { rule: 'lead.steady' as const, why: '', steps: [], wakeInMs: 0 };
const STORED = {
  systemIdentifier: given.SYSTEM,
  totals: { failovers: 7, switchovers: 0 },
  records: [],
};

async function start(copy = JSON.stringify({ stored: STORED, timelines: [] })) {
  const clock = new RealClock();
  let revision = 0;
  const put = (value: string) =>
    key.onWatchEvents([{ key: keys.failovers, value, modRevision: ++revision }]);
  const transact = vi.fn<KeyValueStore['transact']>(async (_, operations) => {
    for (const operation of operations) if ('put' in operation) put(operation.value);
    return { clusterId: '1', revision, raftTerm: 1, succeeded: true, reads: [] };
  });
  const key: FailoversKey = new FailoversKey({ transact }, keys, clock);
  const log: string[] = [];
  const recorder = new FailoverRecorder({
    name: 'n2',
    key,
    clock,
    file: { read: async () => copy, write: () => Promise.reject(new Error('disk full')) },
    postgres: {
      history: async () => ({
        entries: [{ timeline: 1, switchLsn: 5000, reason: '' }],
        writtenAt: null,
      }),
    },
    job: () => given.ended('promote', true),
    mask: (text) => text.replace('secret', '***'),
    log: (_, text) => log.push(text),
  });
  await recorder.load();
  const cycle = async (seen = given.leader()) => {
    recorder.decided(seen, IDLE);
    recorder.cycleEnded();
    await setImmediate();
  };
  return { recorder, key, transact, put, log, cycle };
}

it('repeats a failed write, counts the failover once and logs each error once', async () => {
  const { recorder, transact, log, cycle } = await start();
  transact
    .mockRejectedValueOnce(new Error('no space'))
    .mockRejectedValueOnce(new Error('no space'));
  await cycle(given.contender());
  recorder.writable(2);
  for (let n = 0; n < 5; n++) await cycle();
  expect(transact).toHaveBeenCalledTimes(3);
  expect(recorder.history()).toMatchObject({
    totals: { failovers: 8 },
    records: [{ timeline: 2 }],
  });
  expect(log).toEqual([
    'could not write failovers.json: disk full',
    'could not update tenure/failovers in etcd: no space',
  ]);
});

it.each(['', 'rubbish', 'null', JSON.stringify({ ...STORED, records: [{}] })])(
  'replaces the invalid value %j only as the leader',
  async (value) => {
    const { recorder, key, put, cycle } = await start();
    put(value);
    await cycle(given.replica());
    expect([key.value, recorder.history().totals]).toEqual([value, STORED.totals]);
    await cycle();
    expect(key.value).toBe(JSON.stringify(STORED));
  },
);

it.each(['{', JSON.stringify({ stored: { ...STORED, systemIdentifier: '1' }, timelines: [] })])(
  'ignores the invalid or foreign local copy %s',
  async (copy) => {
    const { recorder, cycle } = await start(copy);
    await cycle();
    expect(recorder.history().totals.failovers).toBe(0);
  },
);

it('keeps a value from the watch when an older read returns', async () => {
  const { key, put } = await start();
  const onRead = key.beginRead();
  put('new');
  onRead([]);
  expect(key.value).toBe('new');
});

it('masks the cause that it leaves in etcd', async () => {
  const { recorder, key } = await start();
  const steps = [{ do: 'resign', floorLsn: null, timeline: null, candidate: null }] as const;
  recorder.decided(given.leader(), { ...IDLE, why: 'a secret', steps });
  expect(key.releaseNote()).toEqual({ cause: 'a ***', downMs: null });
});

const REQUEST = {
  leader: null,
  candidate: 'n2',
  scheduledAt: null,
  modRevision: 80,
  requestedBy: 'ann',
};

it.each([
  ['hand-over.requested', 'why; requested by ann'],
  ['lead.steady', 'why'],
] as const)('a leader that steps down by %s leaves the cause "%s"', async (rule, cause) => {
  const { recorder, key } = await start();
  const steps = [{ do: 'resign', floorLsn: null, timeline: null, candidate: null }] as const;
  const cluster = given.known(given.cluster({ failover: REQUEST }));
  recorder.decided(given.leader({ cluster }), { ...IDLE, rule, why: 'why', steps });
  expect(key.releaseNote()?.cause).toBe(cause);
});

it.each([
  [{}, true],
  [{ candidate: 'n3' }, false],
  [{ leader: 'n1' }, false],
])('after the loss of the leader, the request %j names its sender: %s', async (change, named) => {
  const { recorder, cycle } = await start();
  await cycle(given.contender());
  const cluster = given.known(given.leaderless({ failover: { ...REQUEST, ...change } }));
  await cycle(given.contender({ cluster }));
  recorder.writable(2);
  for (let n = 0; n < 3; n++) await cycle();
  expect(recorder.history().records[0]?.cause?.endsWith('; requested by ann')).toBe(named);
});
