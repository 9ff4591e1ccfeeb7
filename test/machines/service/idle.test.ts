/** tenure-machine does little on an idle machine, and still follows every change. */
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Cluster } from '../../../src/machines/cluster.ts';
import { readPosition } from '../../../src/machines/etcd/data-directory.ts';
import { hasFinalMembers } from '../../../src/machines/etcd/membership.ts';
import { PositionRecorder } from '../../../src/machines/etcd/position.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { KeyWatch } from '../../../src/machines/service/key-watch.ts';
import { RoundSchedule } from '../../../src/machines/service/round-schedule.ts';
import { stampOf } from '../../../src/machines/system/file-stamp.ts';
import { keysOf } from '../../../src/store/codec/keys.ts';
import type { WatchListener } from '../../../src/store/etcd/member-watch.ts';
import { ManualClock } from '../../store/manual-clock.ts';

describe('the pauses between rounds', () => {
  const clock = new ManualClock();

  async function pauseOf(schedule: RoundSchedule, busy = false, wakeAtMs = -1): Promise<number> {
    const ended = schedule.pause(busy).then(() => true);
    for (let ms = 500; ; ms += 500) {
      clock.advance(500);
      if (ms === wakeAtMs) schedule.wake();
      if (await Promise.race([ended, setImmediate(false)])) return ms;
    }
  }

  async function idlePauses(schedule: RoundSchedule): Promise<number[]> {
    const pauses: number[] = [];
    while (pauses.length < 6) pauses.push(await pauseOf(schedule));
    return pauses;
  }

  it('grow to a minute, and end with a change or with pending work', async () => {
    const schedule = new RoundSchedule(clock, 86_400);
    await idlePauses(schedule);
    expect(await pauseOf(schedule, false, 3000)).toBe(3000);
    expect(await idlePauses(schedule)).toEqual([500, 2000, 8000, 32_000, 60_000, 60_000]);
    schedule.wake();
    expect(await pauseOf(schedule), 'a change during the round').toBe(500);
    await idlePauses(schedule);
    expect(await pauseOf(schedule, true)).toBe(500);
  });

  it.each([
    [0, 0],
    [2000, 4000],
    [60_000, 15_000],
  ])('last through a switchover of %i ms for %i ms', async (lasts, waited) => {
    const from = clock.now();
    const ended = new RoundSchedule(clock, 86_400)
      .yieldWhile(() => clock.now() < from + lasts)
      .then(() => true);
    while (!(await Promise.race([ended, setImmediate(false)]))) clock.advance(500);
    expect(clock.now() - from).toBe(waited);
  });

  it('stay short for a short-lived certificate', async () => {
    expect(Math.max(...(await idlePauses(new RoundSchedule(clock, 30))))).toBe(1000);
  });
});

describe('the watch', () => {
  const keys = keysOf('/service', 'shop');

  function watching() {
    const onChange = vi.fn();
    const watch = new KeyWatch(keys, onChange);
    const streams: (WatchListener & { end(): void })[] = [];
    const etcd = {
      watch: (_url: string, _prefix: string, listener: WatchListener) =>
        new Promise<void>((end) => streams.push({ ...listener, end })),
    };
    const follow = () => watch.follow(etcd, ['a', 'b']);
    follow();
    for (const stream of streams) stream.onCreated();
    watch.takeDoubt();
    const wakes = (key: string, value: object | null, on = streams): boolean => {
      onChange.mockClear();
      for (const stream of on)
        stream.onChange([{ key, value: value && JSON.stringify(value), modRevision: 7 }]);
      return onChange.mock.calls.length > 0;
    };
    return { watch, streams, follow, wakes, onChange };
  }

  it('reports every change but those of WAL positions and backups', () => {
    const { wakes } = watching();
    const member = `${keys.members}db1`;
    expect(wakes(keys.config, {})).toBe(true);
    expect(wakes(keys.status, {})).toBe(false);
    expect(wakes(keys.backup, {})).toBe(false);
    expect(wakes(member, { role: 'replica', xlog_location: 1 })).toBe(true);
    expect(wakes(member, { role: 'replica', xlog_location: 2 })).toBe(false);
    expect(wakes(member, { role: 'primary', xlog_location: 2 })).toBe(true);
    expect(wakes(member, null)).toBe(true);
  });

  it('tells a running switchover from a scheduled one and from a failover', () => {
    const { watch, wakes } = watching();
    const requests = [
      { leader: 'db1' },
      null,
      { leader: 'db1', scheduled_at: '2030-01-01' },
      { member: 'db2' },
    ];
    const seen = requests.map((one) => wakes(keys.failover, one) && watch.isSwitchingOver);
    expect(seen).toEqual([true, false, false, false]);
  });

  it('works while one member is silent, and has the members compared', () => {
    const { watch, wakes, streams } = watching();
    wakes(keys.config, {});
    expect(watch.takeDoubt()).toBe(false);
    expect(wakes(keys.config, {}, streams.slice(1))).toBe(true);
    expect(watch.takeDoubt()).toBe(true);
  });

  it('is incomplete from the end of a stream until another has been created', async () => {
    const { watch, streams, follow, onChange } = watching();
    onChange.mockClear();
    streams[0]?.end();
    await vi.waitFor(() => expect(onChange).toHaveBeenCalledTimes(1));
    follow();
    expect([streams.length, watch.isComplete]).toEqual([3, false]);
    streams[2]?.onCreated();
    expect(onChange).toHaveBeenCalledTimes(2);
    expect([watch.isComplete, watch.takeDoubt()]).toEqual([true, true]);
  });
});

it("asks for etcd's position only after a write, and records it one call later", async () => {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'position-')));
  onTestFinished(() => rmSync(layout.root, { recursive: true }));
  const walDir = join(layout.etcdData, 'first/member/wal');
  const wal = join(walDir, '0.wal');
  for (const path of [layout.etc, walDir]) mkdirSync(path, { recursive: true });
  writeFileSync(layout.etcd, 'initial-cluster: db1');
  writeFileSync(wal, '');
  const member = { id: '1', leaderId: '2', index: 10, revision: 5 };
  const [status, onChange, clock] = [
    vi.fn(async () => ({ ...member })),
    vi.fn(),
    new ManualClock(),
  ];
  const cluster = { machine: { layout }, etcd: { status }, etcdUrl: String } as unknown as Cluster;
  const recorder = new PositionRecorder(clock, onChange);
  const after = async (calls: number) => {
    vi.clearAllMocks();
    for (let call = 0; call < calls; call++) await recorder.record(cluster);
    const index = (await readPosition(layout))?.index;
    return { index, requests: status.mock.calls.length, wakes: onChange.mock.calls.length };
  };
  const write = (change: Partial<typeof member>): void => {
    Object.assign(member, change);
    for (const before = stampOf([wal]); stampOf([wal]) === before;) appendFileSync(wal, '.');
  };
  expect(await after(20)).toEqual({ index: 10, requests: 2, wakes: 1 });
  write({ index: 11, revision: 6 });
  expect(await after(1)).toEqual({ index: 10, requests: 1, wakes: 0 });
  expect(await after(20)).toEqual({ index: 11, requests: 1, wakes: 0 });
  write({ index: 12, leaderId: '1' });
  expect(await after(20), 'an election').toEqual({ index: 12, requests: 2, wakes: 1 });
  write({});
  expect(await after(20), "another program's write").toEqual({ index: 12, requests: 1, wakes: 1 });
  Object.assign(member, { index: 13, revision: 7 });
  clock.advance(60_000);
  expect(await after(20), 'an unnoticed write').toEqual({ index: 13, requests: 2, wakes: 0 });
  clock.advance(60_000);
  expect(await after(20)).toEqual({ index: 13, requests: 1, wakes: 0 });
  clock.advance(3_600_000);
  expect(await after(20), 'a later write would show').toEqual({ index: 13, requests: 0, wakes: 0 });
});

it.each([
  ['a', 'A', true],
  ['ab', 'A', false],
  ['ab', 'Ab', true],
  ['ab', 'AB', false],
  ['abc', 'ABc', false],
  ['abcd', 'ABC', true],
  ['abd', 'ABC', false],
])(
  'the machines %s with the etcd members %s (voters in capitals) are final: %s',
  (all, listed, final) => {
    const members = [...listed].map((name) => ({
      name,
      address: name.toLowerCase(),
      learner: name >= 'a',
    }));
    expect(
      hasFinalMembers(
        members,
        [...all].map((address) => ({ address })),
      ),
    ).toBe(final);
  },
);
