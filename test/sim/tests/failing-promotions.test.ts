/** There is a primary while a healthy member holds every commit, whatever the other members' promotions and disks do. */
import { describe, expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { type Fault, generate, type Modes, SAMPLE_MODES, type Schedule } from '../schedule.ts';

const AT_MS = 30_000;
const QUIET_AT_MS = 150_000;

function schedule(nodes: number, modes: Partial<Modes>, ...faults: readonly Fault[]): Schedule {
  return {
    ...generate('failing promotions', [nodes, nodes], ['node crash'], SAMPLE_MODES),
    timing: { ttl: 30, loop_wait: 10, retry_timeout: 10 },
    modes: { ...SAMPLE_MODES, strict: false, standbys: 1, failsafe: false, ...modes },
    faults: faults.toSorted((a, b) => a.at - b.at),
    quietAt: QUIET_AT_MS,
    leastMs: 0,
  };
}

function fault(kind: FaultKind, changes: Partial<Fault> = {}): Fault {
  const { at = AT_MS } = changes;
  return { kind, at, forMs: QUIET_AT_MS - at, who: 'leader', other: 'n1', amount: 0.5, ...changes };
}

async function expectPrimaryWithin(ms: number, given: Schedule) {
  const outcome = await simulate(given);
  expect(outcome).toMatchObject({ violations: [], lost: 0 });
  expect(outcome.longestOutageMs).toBeLessThan(ms);
  return outcome;
}

const CRASH = fault('kill postmaster', { forMs: 0 });
const REBOOT = fault('node crash', { forMs: 5000 });
const before = { at: AT_MS - 100 };

describe.each<[string, Fault, number]>([
  ['exits', fault('step fails at promotion', { ...before, amount: 0.1 }), 15_000],
  ['hangs', fault('step fails at promotion', { ...before, amount: 0.3 }), 25_000],
  ['cannot set its standbys', fault('step fails at promotion', before), 15_000],
  ['has no room', fault('no room at promotion', before), 15_000],
])(
  'the former primary leads again if the only standby %s in each promotion',
  (_how, failing, ms) => {
    it.each<[Modes['synchronous'], string, Fault]>([
      ['quorum', 'a crash', CRASH],
      ['quorum', 'a reboot', REBOOT],
      ['on', 'a crash', CRASH],
      ['on', 'a reboot', REBOOT],
    ])('synchronous_mode %s, after %s', async (synchronous, _what, loss) => {
      const outcome = await expectPrimaryWithin(ms, schedule(2, { synchronous }, failing, loss));
      expect(outcome.promotions).toBe(1);
    });
  },
);

it('the former primary leads again in asynchronous mode', async () => {
  const failing = fault('step fails at promotion', { ...before, amount: 0.1 });
  const reboot = { ...REBOOT, forMs: 40_000 };
  await expectPrimaryWithin(
    55_000,
    schedule(2, { synchronous: 'off', takeover: false }, failing, reboot),
  );
});

it('the former primary leads again after both standbys have failed', async () => {
  const first = fault('step fails at promotion', before);
  const second = fault('step fails at promotion', { at: AT_MS + 1500 });
  const reboot = { ...REBOOT, forMs: 10_000 };
  const outcome = await expectPrimaryWithin(20_000, schedule(3, {}, first, reboot, second));
  expect(outcome.longestOutageMs).toBeGreaterThan(reboot.forMs);
});

it.each([0.3, 0.7])('starved machines end with a primary (%f)', async (amount) => {
  await expectPrimaryWithin(
    45_000,
    schedule(3, {}, fault('machines starve', { ...before, amount }), CRASH),
  );
});

it.each([
  ['writes', 0.15],
  ['reads and writes', 0.55],
])('the primary survives a stall of all disks for %s', async (_what, amount) => {
  const stalls = ['n1', 'n2', 'n3'].map((who) =>
    fault('disk hangs', { who, amount, forMs: 50_000 }),
  );
  const outcome = await expectPrimaryWithin(55_000, schedule(3, {}, ...stalls));
  expect(outcome.promotions).toBe(0);
});
