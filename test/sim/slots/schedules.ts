/** Schedules for `Modes.slots`: the events of a slot's life fall just before a disturbance, or while a member is off. */
import type { FaultKind } from '../fault-kinds.ts';
import { Random } from '../random.ts';
import {
  type Fault,
  generate,
  type Modes,
  nodeNames,
  type Schedule,
  SETTLED_MS,
} from '../schedule.ts';
import type { SlotFaultKind } from './consumers.ts';

/** Those that change the primary are listed more than once. */
const DISTURBANCES: readonly FaultKind[] = [
  ...(['switchover', 'switchover', 'switchover', 'switchover'] as const),
  ...(['daemon restart', 'daemon restart', 'daemon restart', 'node crash', 'node crash'] as const),
  ...(['kill postmaster', 'daemon crash', 'isolate', 'cut off store', 'store outage'] as const),
  ...(['restart', 'reinitialize', 'pause'] as const),
];

/** Each with the longest time that it lasts, ms. */
const EVENTS: readonly (readonly [SlotFaultKind, number])[] = [
  ['slot created', 0],
  ['slot created', 0],
  ['slot created', 20_000],
  ['slot dropped', 0],
  ['slot dropped', 0],
  ['slot dropped', 0],
  ['slot changed', 0],
  ['slot changed', 0],
  ['slot invalidated', 0],
  ['copy invalidated', 0],
  ['table copied', 30_000],
  ['slot entry', 90_000],
];

/** By then the standbys have usually copied the first slot. */
const FIRST_DISTURBANCE_MS = SETTLED_MS + 15_000;

/** @param kinds the disturbances; none: the usual ones of this mode */
export function slotSchedule(
  seed: string,
  nodes: readonly [number, number],
  kinds: readonly FaultKind[],
  modes: Partial<Modes>,
): Schedule {
  const chance = new Random(`slots ${seed}`);
  const synchronous = chance.pick(['off', 'off', 'off', 'off', 'on', 'quorum'] as const);
  const plain = { tagged: false, unguarded: false, watchdog: false, keepsData: false };
  const usual = generate(seed, nodes, ['switchover'], { synchronous, ...plain, ...modes });
  const fault = (kind: FaultKind, at: number, mostMs: number): Fault => ({
    kind,
    at: Math.round(at),
    forMs: Math.round(chance.between(0.2, 1) * mostMs),
    who: chance.chance(0.6) ? 'leader' : 'standby',
    other: chance.pick(nodeNames(usual.nodes)),
    amount: chance.whole(0, 999) / 1000,
  });
  const faults: Fault[] = [{ ...fault('slot created', SETTLED_MS, 0), amount: 0 }];
  let at = FIRST_DISTURBANCE_MS;
  for (let left = chance.whole(5, 8); left > 0; left -= 1) {
    const kind = chance.pick(kinds.length > 0 ? kinds : DISTURBANCES);
    const isInstant = kind === 'switchover' || kind === 'kill postmaster';
    const disturbance = fault(kind, at, isInstant ? 0 : 25_000);
    faults.push(disturbance);
    for (let events = chance.whole(0, 2); events > 0; events -= 1) {
      const [event, mostMs] = chance.pick(EVENTS);
      const untilMs = chance.chance(0.3) ? 300 : disturbance.forMs;
      faults.push(fault(event, at + chance.between(-2000, untilMs), mostMs));
    }
    at += disturbance.forMs * chance.between(0.7, 1) + chance.between(1000, 12_000);
  }
  const quietAt = Math.max(...faults.map((one) => one.at + one.forMs)) + 1000;
  faults.sort((one, other) => one.at - other.at);
  return { ...usual, maximumLag: 1_048_576, faults, quietAt, leastMs: quietAt };
}
