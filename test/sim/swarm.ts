/**
 * Schedules of a few kinds of faults each, close together. Among all kinds the same one seldom comes twice, and two
 * seldom overlap: what takes that is found far sooner here.
 */
import { EMPTYING, type FaultKind, KINDS, LOSING, SELDOM, type Weighted } from './fault-kinds.ts';
import { Random } from './random.ts';
import { generate, type Modes, type Schedule, SETTLED_MS } from './schedule.ts';

/** Several of these in a row end in what is known to be open (docs/guide/known-limits.md). */
const LEFT_OUT: readonly FaultKind[] = [
  ...EMPTYING,
  ...LOSING,
  'key deleted',
  'stale reads',
  'started by hand',
  'bootstrap breaks',
];

/** One of these is among the kinds of each schedule, so that leaders change. */
const UNSEATING: readonly FaultKind[] = [
  'node crash',
  'switchover',
  'isolate',
  'kill postmaster',
  'leaders fall',
];

export function swarm(seed: string, nodes: readonly [number, number]): Schedule {
  const chance = new Random(`swarm ${seed}`);
  const drawn = drawModes(chance);
  const takeover = drawn.synchronous !== 'off' && new Random(`takeover ${seed}`).chance(0.5);
  const modes = { ...drawn, ...(takeover && { takeover }) };
  const all: readonly (Weighted & { readonly mode?: keyof Modes })[] = [...KINDS, ...SELDOM];
  const usable = all
    .filter(({ kind }) => !LEFT_OUT.includes(kind))
    .filter(({ mode }) => mode === undefined || modes[mode] === true)
    .filter(({ kind }) => kind !== 'waits cancelled' || modes.synchronous !== 'off')
    .map(({ kind }) => kind);
  const kinds = Array.from({ length: chance.whole(2, 5) }, () => chance.pick(usable));
  const schedule = generate(seed, nodes, [...kinds, chance.pick(UNSEATING)], modes);
  const scale = chance.pick([1, 0.5, 0.25]);
  const closer = (at: number): number =>
    at < SETTLED_MS ? at : Math.round(SETTLED_MS + (at - SETTLED_MS) * scale);
  return { ...schedule, faults: schedule.faults.map((one) => ({ ...one, at: closer(one.at) })) };
}

/** Two in five are synchronous. */
function drawModes(chance: Random): Partial<Modes> {
  const synchronous = (['on', 'quorum'] as const)[Math.floor(chance.whole(0, 9) / 2)] ?? 'off';
  return {
    synchronous,
    ...(synchronous !== 'off' && {
      strict: chance.chance(0.3),
      standbys: chance.chance(0.3) ? 2 : 1,
    }),
    failsafe: chance.chance(0.2),
    watchdog: chance.chance(0.08),
  };
}
