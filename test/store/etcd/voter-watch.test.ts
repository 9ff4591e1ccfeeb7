import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { EtcdAdmin } from '../../../src/store/etcd/admin.ts';
import { VoterWatch } from '../../../src/store/etcd/voter-watch.ts';
import { ManualClock } from '../manual-clock.ts';

function watched(count: number) {
  const options = { urls: ['http://127.0.0.1:1'] };
  const status = {
    id: '1',
    leaderId: '1',
    version: '3.5.16',
    clusterId: '1',
    learner: false,
    revision: 1,
    index: 1,
  };
  vi.spyOn(EtcdAdmin.prototype, 'status').mockResolvedValue(status);
  const voter = { id: '1', name: 'db1', peerUrls: [], clientUrls: options.urls };
  const voters = Array.from({ length: count }, () => voter);
  const list = vi.spyOn(EtcdAdmin.prototype, 'voters').mockImplementation(async () => [...voters]);
  const [clock, stop] = [new ManualClock(), new AbortController()];
  onTestFinished(() => {
    stop.abort();
    vi.restoreAllMocks();
  });
  const watch = new VoterWatch(() => options, clock);
  void watch.run(stop.signal);
  const listsAfter = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1000);
      await setImmediate();
    }
    return list.mock.calls.length;
  };
  const promote = () => {
    voters.push(voter);
    status.index += 1;
  };
  return { status, watch, listsAfter, promote };
}

it('sees the third voter of a join within seconds of the second', async () => {
  const { watch, listsAfter, promote } = watched(2);
  await listsAfter(6);
  expect(watch.voters([])).toHaveLength(2);
  promote();
  await listsAfter(2);
  expect(watch.voters([])).toHaveLength(3);
});

it('lists the voters again only when the Raft log has grown, or after five minutes', async () => {
  const { status, listsAfter } = watched(1);
  expect(await listsAfter(120)).toBe(1);
  status.index += 1;
  expect(await listsAfter(20)).toBe(2);
  expect(await listsAfter(300)).toBe(3);
});
