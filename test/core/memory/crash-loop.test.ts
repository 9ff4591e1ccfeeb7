/** A standby whose PostgreSQL keeps exiting shortly after starting. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { CycleObservation } from '../../../src/core/memory/cycle.ts';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { JobState, Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides, startsStandbyOf } from '../decisions.ts';
import * as given from '../observations.ts';

const down = given.stopped('in archive recovery', { standbySignal: true });
const up = given.running(given.standbySql());

const job = (
  kind: JobState['kind'],
  endedAt: number,
  purpose = given.asStandby('n1'),
): JobState => ({
  ...given.ended(kind, true, purpose),
  outcome: { ok: true, why: '', endedAt },
});
const look = (now: number, postgres: PostgresFacts, last: JobState | null): CycleObservation => ({
  now,
  name: 'n2',
  cluster: given.known(given.cluster()),
  postgres,
  lease: given.ownLease('n2'),
  job: last,
  ended: null,
});
/** Each start is instant, and the server then runs for the given number of ms. */
const after = (lasted: readonly number[], last = job): Memory['earlyEnds'] => {
  let now = 0;
  let memory = newMemory(0, { promotedHere: [], leaseId: null });
  for (const ms of lasted) {
    const started = last('start', now);
    memory = remember(memory, look(now + 1, up, started));
    now += ms;
    memory = remember(memory, look(now, down, started));
    memory = remember(memory, look(now + 1, down, started));
  }
  return memory.earlyEnds;
};

describe('exits shortly after a start', () => {
  it('are counted while consecutive', () => {
    expect(after([500, 500, 500])).toEqual({ count: 3, brief: 3, at: 1500 });
  });

  it('are a crash loop only while the runs last seconds', () => {
    expect(after([500, 43_000])).toMatchObject({ count: 2, brief: 0 });
    const looping = given.memory({ earlyEnds: { count: 2, brief: 2, at: 0 } });
    const briefAt = (now: number) =>
      remember(looping, look(now, up, job('start', 1000))).earlyEnds?.brief;
    expect([briefAt(10_999), briefAt(11_000)]).toEqual([2, 0]);
  });

  it('are forgotten once the server has run for a while, however it exits', () => {
    expect(after([500, 500, 60_000])).toBeNull();
    const ended = remember(
      given.memory({ earlyEnds: { count: 3, at: 0 } }),
      look(61_000, up, job('start', 1000)),
    );
    expect(ended.earlyEnds).toBeNull();
  });

  it('are forgotten when the data directory is replaced', () => {
    const memory = given.memory({ earlyEnds: { count: 3, at: 0 } });
    expect(
      remember(memory, look(100, down, job('clone', 50, given.copyOf('n1')))).earlyEnds,
    ).toBeNull();
  });

  it('do not include exits of a primary or requested stops', () => {
    expect(after([500, 500], (kind, at) => job(kind, at, given.asPrimary))).toBeNull();
    const running = given.memory({ postmaster: { pid: 100, startTicks: 1 } });
    const stopping = { ...job('stop', 0, { detail: 'fast' }), outcome: null };
    expect(remember(running, look(100, down, stopping)).earlyEnds).toBeNull();
  });
});

const ended = (count: number, ago: number, change: Partial<Observation> = {}): Observation =>
  given.replica({
    postgres: down,
    job: given.ended('start', true, given.asStandby('n1')),
    memory: given.memory({ earlyEnds: { count, at: given.NOW - ago } }),
    ...change,
  });
const leaderless = {
  cluster: given.known(given.leaderless({ handover: null })),
  memory: given.memory({
    lastRole: 'replica',
    lastLeader: null,
    earlyEnds: { count: 20, at: given.NOW - 4000 },
  }),
};
const cases: readonly Case[] = [
  {
    given: 'one exit',
    observation: ended(1, 0),
    rule: 'follow.restart-standby',
    steps: [startsStandbyOf('n1')],
    because: 'any server may crash once',
  },
  {
    given: 'the fifth in a row',
    observation: ended(5, 7900),
    rule: 'follow.ends-early',
    steps: [],
    because: 'the server would exit again',
  },
  {
    given: 'the fifth in a row, 8 s ago',
    observation: ended(5, 8000),
    rule: 'follow.restart-standby',
    steps: [startsStandbyOf('n1')],
    because: 'what was wrong may be over',
  },
  {
    given: 'the hundredth, a minute ago',
    observation: ended(100, 60_000),
    rule: 'follow.restart-standby',
    steps: [startsStandbyOf('n1')],
    because: 'that is the longest backoff',
  },
  {
    given: 'there is no leader, and the twentieth exit was 4 s ago',
    observation: ended(20, 0, leaderless),
    rule: 'campaign.start-standby',
    steps: [],
    because: 'a start would cost more than it brings',
  },
  {
    given: 'there is no leader, and the twentieth exit was 5 s ago',
    observation: ended(20, 0, { ...leaderless, now: given.NOW + 1000 }),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'it may be the one to lead',
  },
];

describe('a standby that has exited', () => {
  itDecides(cases);

  it('reports the number of exits and the time until the next start', () => {
    expect(decide(ended(5, 1000)).why).toBe(
      'PostgreSQL exited 5 times in a row shortly after starting (see the PostgreSQL log); starting it again in 7 s',
    );
  });
});
