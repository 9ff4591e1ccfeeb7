/** How long clients wait when the primary's machine stays down, in virtual time and in the sample's mode. */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { type Fault, generate, SAMPLE_MODES, type Schedule } from '../schedule.ts';

const LOST_AT_MS = 20_000;
/** After the lease has expired. */
const QUIET_AT_MS = 60_000;

/** A fault's amount selects the standby. The first one wins a tie by its name. */
const STANDBYS = { first: 0.45, second: 0.55 } as const;

function schedule(...faults: readonly Fault[]): Schedule {
  return {
    ...generate('survivors', [3, 3], ['node crash'], SAMPLE_MODES),
    timing: { ttl: 30, loop_wait: 10, retry_timeout: 10 },
    modes: { ...SAMPLE_MODES, strict: false, standbys: 1, failsafe: false },
    faults: [...faults, { ...fault('node crash', 'first', 0), who: 'leader' }],
    quietAt: QUIET_AT_MS,
    leastMs: 0,
  };
}

function fault(kind: FaultKind, standby: keyof typeof STANDBYS, earlierMs: number): Fault {
  const at = LOST_AT_MS - earlierMs;
  return {
    kind,
    at,
    forMs: QUIET_AT_MS - at,
    who: 'standby',
    other: 'n1',
    amount: STANDBYS[standby],
  };
}

const REPLAY: readonly FaultKind[] = [
  'replay lags',
  'replay paused',
  'replay delayed',
  'replay blocked',
];
const FIRST_IS_BEHIND = fault('standby falls behind', 'first', 1400);
const NOFAILOVER = { ...fault('tags changed', 'second', 10_000), tags: { nofailover: true } };

it.each<[string, Schedule]>([
  ['both standbys are well', schedule()],
  ...REPLAY.flatMap((kind): [string, Schedule][] => [
    [`${kind} on the first standby`, schedule(fault(kind, 'first', 5000))],
    [`${kind} on the second standby`, schedule(fault(kind, 'second', 5000))],
    [
      `${kind} on the standby that is ahead`,
      schedule(fault(kind, 'second', 5000), FIRST_IS_BEHIND),
    ],
  ]),
  ['a nofailover standby is ahead', schedule(NOFAILOVER, FIRST_IS_BEHIND)],
  ['a standby died 8 s before', schedule(fault('node crash', 'first', 8000))],
])('commits resume within 5 s: %s', async (_name, given) => {
  const outcome = await simulate(given);
  expect(outcome).toMatchObject({ violations: [], lost: 0 });
  expect(outcome.longestOutageMs).toBeLessThan(5000);
});

it('a winner that cannot be promoted gives the key to the other standby', async () => {
  const outcome = await simulate(schedule(fault('step fails at promotion', 'first', 100)));
  expect(outcome).toMatchObject({ violations: [], lost: 0 });
  expect(outcome.longestOutageMs).toBeLessThan(QUIET_AT_MS - LOST_AT_MS);
});
