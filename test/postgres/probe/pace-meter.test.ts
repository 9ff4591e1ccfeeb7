import { describe, expect, it } from 'vitest';
import { PaceMeter } from '../../../src/postgres/probe/pace-meter.ts';

/** One second of a machine. The counts are per second. */
interface Second {
  readonly flushMs?: number;
  readonly withoutDiskMs?: number;
  readonly requests?: number;
  readonly bytes?: number;
  readonly ranMs?: number;
  readonly waitMs?: number;
  readonly postgresMs?: number;
}

function after(seconds: readonly Second[]) {
  const total = { now: 0, requests: 0, bytes: 0, ranMs: 0, waitMs: 0, postgresMs: 0 };
  const meter = new PaceMeter(
    { now: () => total.now },
    {
      disk: () => ({ requests: total.requests, bytes: total.bytes }),
      daemonCpu: () => ({ ranMs: total.ranMs, waitedMs: total.waitMs }),
      postgresCpuMs: () => total.postgresMs,
    },
    () => undefined,
  );
  for (const { flushMs: ms = 2, withoutDiskMs = 0.1, ...work } of seconds) {
    total.now += 1000;
    for (const unit of ['requests', 'bytes', 'ranMs', 'waitMs', 'postgresMs'] as const)
      total[unit] += work[unit] ?? 0;
    meter.flushed({ device: 1, ms, withoutDiskMs });
  }
  return meter.facts(null).pace;
}

const times = (count: number, second: Second): Second[] => Array(count).fill(second);
const SLOW = { flushMs: 500, requests: 5, bytes: 50_000 };
const STARVED = { ranMs: 20, waitMs: 800, postgresMs: 30 };

describe('the pace of a machine', () => {
  it('has a slow disk from the start of the first slow flush', () => {
    expect(after([{}, ...times(6, SLOW)])?.slowDisk).toEqual({
      since: 1500,
      forMs: 5500,
      flushMs: 500,
    });
  });

  it.each<[string, Second[]]>([
    ['one long stall', [{}, { flushMs: 8000 }]],
    ['a disk that has recovered', [...times(6, SLOW), {}]],
    ['many requests, as under pgbench', times(6, { ...SLOW, requests: 150 })],
    ['many bytes, as in a checkpoint', times(6, { ...SLOW, bytes: 50_000_000 })],
    ['a daemon that is slow at everything', times(6, { ...SLOW, withoutDiskMs: 200 })],
  ])('has no slow disk with %s', (_what, seconds) => {
    expect(after(seconds)?.slowDisk).toBeUndefined();
  });

  it('is starved if the daemon waits while PostgreSQL does little', () => {
    expect(after([{}, ...times(6, STARVED)])?.starved).toMatchObject({
      forMs: 6000,
      cpuWaitRatio: 40,
    });
  });

  it('is not starved if the daemon has much to do on a host where everything waits a little', () => {
    expect(after(times(8, { ...STARVED, ranMs: 250, waitMs: 750 }))?.starved).toBeUndefined();
  });

  it('is not starved if PostgreSQL has the processors', () => {
    expect(after(times(8, { ...STARVED, postgresMs: 900 }))?.starved).toBeUndefined();
  });
});
