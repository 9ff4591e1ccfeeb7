import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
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

describe("beside tenure-machine's watches", () => {
  async function steady() {
    const { watch, listsAfter } = watched(1);
    const status = vi.mocked(EtcdAdmin.prototype.status);
    const surveysIn = async (seconds: number): Promise<number> => {
      status.mockClear();
      await listsAfter(seconds);
      return status.mock.calls.length;
    };
    watch.follow('db1');
    await surveysIn(10);
    return { watch, status, surveysIn };
  }

  it('surveys only after a change, and every 20 s without those watches', async () => {
    const { watch, surveysIn } = await steady();
    watch.follow('db1');
    expect(await surveysIn(600)).toBe(0);
    watch.follow('db1 db2');
    expect(await surveysIn(60), 'another voter').toBe(1);
    watch.voters(['db1']);
    expect(await surveysIn(60), 'another member').toBe(1);
    watch.follow(undefined);
    expect(await surveysIn(110)).toBe(6);
  });

  it('reports a loss that they have seen after one survey, and surveys until it ends', async () => {
    const { watch, status, surveysIn } = await steady();
    status.mockRejectedValueOnce(new Error('no answer'));
    watch.follow(undefined);
    await surveysIn(1);
    expect(watch.voters([])).toBeUndefined();
    await surveysIn(2);
    expect(watch.voters([])).toMatchObject([{ healthy: true }]);
  });

  it('keeps surveying a voter that only this daemon cannot reach', async () => {
    const { watch, status, surveysIn } = await steady();
    status.mockRejectedValue(new Error('bad certificate'));
    watch.follow('db1 db2');
    await surveysIn(60);
    expect(await surveysIn(60)).toBe(3);
  });
});
