/** A machine or a link that is slow or half broken. checks/sickness.ts has the time limits. */
import { describe, expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { type Fault, generate, type Modes, SAMPLE_MODES } from '../schedule.ts';

const AT_MS = 20_000;

function fault(kind: FaultKind, changes: Partial<Fault> = {}): Fault {
  return { kind, at: AT_MS, forMs: 25_000, who: 'leader', other: 'n1', amount: 0.45, ...changes };
}

async function play(faults: readonly Fault[], modes: Partial<Modes> = {}, nodes = 3) {
  const { violations, rules, promotions, lost } = await simulate({
    ...generate('sickness', [nodes, nodes], ['wall jump'], {}),
    writers: 2,
    maximumLag: 1_048_576,
    usePgRewind: true,
    timing: { ttl: 30, loop_wait: 10, retry_timeout: 10 },
    modes: { ...SAMPLE_MODES, strict: false, standbys: 1, failsafe: true, ...modes },
    faults,
    quietAt: Math.max(...faults.map(({ at, forMs }) => at + forMs)) + 1000,
    leastMs: 0,
  });
  expect(violations).toEqual([]);
  expect(lost).toBe(0);
  return { rules: Object.keys(rules), promotions };
}

const OWN_FAULTS = [
  ['lossy machine', 'takeover.acquire'],
  ['large packets dropped', 'takeover.acquire'],
  ['port blocked', 'takeover.acquire'],
  ['crawling disk', 'hand-over.degraded'],
  ['starved machine', 'hand-over.degraded'],
] as const;

describe.each(['quorum', 'on'] as const)('synchronous_mode %s', (synchronous) => {
  it.each(OWN_FAULTS)('replaces a primary with "%s" by %s', async (kind, rule) => {
    const { rules, promotions } = await play([fault(kind)], { synchronous });
    expect(rules).toContain(rule);
    expect(promotions).toBe(1);
  });
});

it('takes over from a primary that is too starved to switch over', async () => {
  const { rules, promotions } = await play([fault('starved machine', { amount: 0.9 })]);
  expect(rules).toContain('takeover.acquire');
  expect(promotions).toBe(1);
});

describe('the primary stays', () => {
  it.each(OWN_FAULTS)('beside a standby with "%s"', async (kind) => {
    expect((await play([fault(kind, { who: 'standby' })])).promotions).toBe(0);
  });

  it.each<[FaultKind, number]>([
    ['lossy network', 0.1],
    ['lossy network', 0.9],
    ['slow machines', 0.5],
    ['slow machines', 0.9],
    ['busy primary', 0.3],
    ['busy primary', 0.9],
  ])('with "%s" (%d)', async (kind, amount) => {
    expect((await play([fault(kind, { amount })])).promotions).toBe(0);
  });

  it.each(OWN_FAULTS)('in a pause, with "%s"', async (kind) => {
    const pause = fault('pause', { at: AT_MS - 2000, forMs: 60_000 });
    expect((await play([pause, fault(kind)])).promotions).toBe(0);
  });
});

it('moves the role once for a fault that follows it, however long that lasts', async () => {
  const { promotions } = await play([fault('fault follows the role', { forMs: 700_000 })]);
  expect(promotions).toBe(1);
});

describe('with two members', () => {
  it('moves the role once for a flapping link', async () => {
    expect((await play([fault('flapping link', { forMs: 120_000 })], {}, 2)).promotions).toBe(1);
  });

  it.each(['lossy machine', 'large packets dropped'] as const)(
    'moves the role away from "%s", and never to it',
    async (kind) => {
      expect((await play([fault(kind)], {}, 2)).promotions).toBe(1);
      expect((await play([fault(kind, { who: 'standby' })], {}, 2)).promotions).toBe(0);
    },
  );

  it('replaces a dead leader although the standby was just deposed', async () => {
    const flapping = fault('flapping link', { forMs: 5000 });
    const crash = fault('node crash', { at: AT_MS + 30_000, forMs: 10_000 });
    expect((await play([flapping, crash], {}, 2)).promotions).toBe(2);
  });
});

describe('in asynchronous mode', () => {
  const modes = { synchronous: 'off', takeover: false } as const;

  it('waits for the shutdown of a primary with a slow disk, and loses nothing', async () => {
    const { rules, promotions } = await play([fault('crawling disk', { forMs: 90_000 })], modes);
    expect(rules).not.toContain('lead.degraded');
    expect(promotions).toBe(1);
  });

  it('keeps a primary whose WAL does not reach the standbys', async () => {
    expect((await play([fault('port blocked')], modes)).promotions).toBe(0);
  });
});
