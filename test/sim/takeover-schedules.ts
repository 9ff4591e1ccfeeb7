/**
 * Short schedules around one takeover: the leader is lost, and more faults strike just before and
 * while the standbys vote. The faults of a usual schedule are too far apart to hit that moment often.
 */
import { type FaultKind, KINDS, LOSING } from './fault-kinds.ts';
import { Random } from './random.ts';
import { generate, type Schedule } from './schedule.ts';
import { withZones } from './tags.ts';

const OUTSIDE_FAULT_MODEL: readonly FaultKind[] = [
  ...LOSING,
  'delete leader key',
  'delete at election',
];
const FURTHER = KINDS.map(({ kind }) => kind).filter((kind) => !OUTSIDE_FAULT_MODEL.includes(kind));
const FIRST: readonly FaultKind[] = ['node crash', 'isolate', 'machine pause'];
const REPLAY: readonly FaultKind[] = [
  'replay lags',
  'replay paused',
  'replay delayed',
  'replay blocked',
];

/** By then the standbys are synchronous. */
const LOST_AT_MS = 5000;
const LONGEST_FAULT_MS = 6000;

export function takeoverSchedule(seed: string, nodes: readonly [number, number]): Schedule {
  const chance = new Random(`around a takeover ${seed}`);
  const usual = generate(seed, nodes, FURTHER, { takeover: true, tagged: false });
  const faults = usual.faults
    .slice(0, chance.whole(2, 5))
    .map((fault, index) =>
      index === 0
        ? {
            ...fault,
            kind: chance.pick(FIRST),
            who: 'leader',
            at: LOST_AT_MS,
            forMs: chance.whole(1000, LONGEST_FAULT_MS),
          }
        : {
            ...fault,
            at: LOST_AT_MS + chance.whole(-500, 2000),
            forMs: Math.min(fault.forMs, chance.whole(100, LONGEST_FAULT_MS)),
          },
    )
    .sort((one, other) => one.at - other.at);
  const quietAt = Math.max(...faults.map(({ at, forMs }) => at + forMs)) + 100;
  const schedule = { ...usual, faults, quietAt, leastMs: 0 };
  const varied = withUnevenStandbys(schedule);
  return chance.chance(0.15) ? withZones(varied) : varied;
}

/** In half of the schedules the standby with the most WAL may be the wrong one to promote, which takes a fast-forward. */
function withUnevenStandbys(schedule: Schedule): Schedule {
  const chance = new Random(`uneven standbys ${schedule.seed}`);
  if (chance.chance(0.5)) return schedule;
  const kinds: readonly FaultKind[] = ['standby falls behind', chance.pick(REPLAY)];
  const earlier = kinds.map((kind) => {
    const at = LOST_AT_MS - chance.whole(600, 1500);
    const amount = chance.whole(1, 999) / 1000;
    return { kind, at, forMs: schedule.quietAt - at, who: 'standby', other: 'n1', amount };
  });
  const tagged = chance.chance(0.5);
  return {
    ...schedule,
    modes: { ...schedule.modes, timeouts: true, tagged },
    ...(tagged && { tags: { n3: { nofailover: true } } }),
    faults: [...earlier, ...schedule.faults],
  };
}
