/**
 * Schedules in which the primary's machine stays down, while the standbys are in an everyday state. In a usual
 * schedule a dead member returns too soon to show whether the survivors could have elected a leader without it.
 */
import type { FaultKind } from './fault-kinds.ts';
import { Random } from './random.ts';
import {
  type Fault,
  generate,
  type Modes,
  nodeNames,
  SAMPLE_MODES,
  type Schedule,
} from './schedule.ts';

const LOST_AT_MS = 30_000;
/** Longer than checks/survivors.ts waits for a primary, with any timing. */
const DOWN_MS = 100_000;

type Draw = (chance: Random) => Pick<Fault, 'kind' | 'at'> & Partial<Fault>;

const before = (kind: FaultKind, leastMs: number, mostMs: number): Draw => {
  return (chance) => ({ kind, at: LOST_AT_MS - chance.whole(leastMs, mostMs) });
};

const STATES: readonly Draw[] = [
  before('replay lags', 1000, 10_000),
  before('replay paused', 1000, 10_000),
  before('replay delayed', 1000, 10_000),
  before('replay blocked', 1000, 10_000),
  before('node crash', 5000, 12_000),
  before('step fails at promotion', 1, 1000),
  // The other standbys get ahead of this one.
  before('standby falls behind', 500, 1500),
  before('standby falls behind', 500, 1500),
];

export function survivorSchedule(
  seed: string,
  nodes: readonly [number, number],
  modes: Partial<Modes> = {},
): Schedule {
  const chance = new Random(`survivors ${seed}`);
  const usual = generate(seed, nodes, ['node crash'], {
    ...SAMPLE_MODES,
    synchronous: chance.chance(0.8) ? 'quorum' : 'on',
    ...modes,
    failsafe: false,
    tagged: false,
  });
  const quietAt = LOST_AT_MS + DOWN_MS;
  const fault = (drawn: ReturnType<Draw>): Fault => ({
    who: 'standby',
    other: 'n1',
    amount: chance.whole(1, 999) / 1000,
    forMs: quietAt - drawn.at - 1000,
    ...drawn,
  });
  const states = Array.from({ length: chance.whole(1, 3) }, () => chance.pick(STATES)(chance));
  const faults = [...states, { kind: 'node crash', who: 'leader', at: LOST_AT_MS } as const]
    .map(fault)
    .sort((one, other) => one.at - other.at);
  const barred = nodeNames(usual.nodes).slice(chance.chance(0.5) ? 2 : usual.nodes);
  return {
    ...usual,
    modes: { ...usual.modes, tagged: barred.length > 0 },
    tags: Object.fromEntries(barred.map((name) => [name, { nofailover: true }])),
    faults,
    quietAt,
  };
}
