/** A data disk that hangs while the primary answers from memory (rule F2; field D67). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import {
  DISK_RESPONSIVE,
  type DiskUnresponsiveness,
  rememberDisk,
} from '../../../src/core/memory/unresponsive.ts';
import type { Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides } from '../decisions.ts';
import * as given from '../observations.ts';

const hung = (
  change: Partial<Observation> = {},
  said: Partial<DiskUnresponsiveness> = {},
): Observation =>
  given.leader({
    postgres: given.running(given.primarySql(), { diskPendingSince: given.NOW - 31_000 }),
    memory: given.memory({
      lastRole: 'primary',
      historyWrittenFor: 1,
      diskSilence: {
        since: given.NOW - 31_000,
        lastAt: given.NOW,
        flushedLsn: 5000,
        looks: 60,
        ...said,
      },
    }),
    peers: [given.peer('n2', 5000)],
    ...change,
  });

const cases: readonly Case[] = [
  {
    given: 'D67: a disk that has completed no write for longer than ttl',
    observation: hung(),
    rule: 'lead.disk-hangs',
    steps: ['killEverything', 'resign'],
    because: 'it answers from memory, and nobody can commit',
  },
  {
    given: 'one with no other member to lead',
    observation: hung({ cluster: given.known(given.cluster({ members: [given.member('n1')] })) }),
    rule: 'lead.disk-stalled',
    steps: [],
    because: 'a start in place would need the same disk',
  },
  {
    given: 'less than ttl',
    observation: hung({}, { since: given.NOW - 29_000 }),
    rule: 'lead.steady',
    steps: [],
    because: 'it may be busy',
  },
  {
    given: 'less than ten seconds, and a ttl of three',
    observation: hung({ settings: given.settings({ ttlMs: 3000 }) }, { since: given.NOW - 9000 }),
    rule: 'lead.steady',
    steps: [],
    because: 'a busy disk takes seconds',
  },
  {
    given: 'two probes, however far apart',
    observation: hung({}, { looks: 2 }),
    rule: 'lead.steady',
    steps: [],
    because: 'they say nothing of the time between them',
  },
  {
    given: 'a read of the data directory that has not finished',
    observation: hung(
      {
        postgres: given.running(given.primarySql(), {
          dataDirectory: { kind: 'unreadable', why: 'data directory: no answer in 1500 ms' },
          diskPendingSince: given.NOW - 4000,
        }),
      },
      { since: given.NOW - 4000 },
    ),
    rule: 'join.unreadable',
    steps: [],
    because: 'the disk is unresponsive, so no job is started on it',
  },
  {
    given: 'pause',
    observation: hung({ settings: given.settings({ paused: true }) }),
    rule: 'paused.keep',
    steps: [],
    because: 'nothing is stopped in pause',
  },
];

const handingOver = { ...given.ended('handover', true, 'to n2'), outcome: null };

/** The daemon is shutting down. A switchover writes to the disk first, and so does every stop. */
const leaves: readonly Case[] = [
  {
    given: 'a daemon that was told to stop, a disk that hangs',
    observation: hung({ stopping: true, job: handingOver }),
    rule: 'lead.disk-hangs',
    steps: ['killEverything', 'resign'],
    because: 'the switchover would never end, and the key stay until the daemon is killed',
  },
  {
    given: 'a daemon that was told to stop, a disk that has just stopped responding',
    observation: hung({ stopping: true, job: handingOver }, { since: given.NOW - 5000 }),
    rule: 'leave.finish-job',
    steps: [],
    because: 'it may be busy',
  },
];

/** n1's PostgreSQL has been shutting down for a switchover for 6 s, and the disk has not responded for `ms`. */
const stopping = (ms: number): Observation =>
  given.leader({
    postgres: given.running(given.primarySql(), {
      dataDirectory: { kind: 'unreadable', why: 'no answer in 1500 ms', late: true },
      diskPendingSince: given.NOW - ms,
      sql: given.unknown('the database system is shutting down'),
      ready: 'rejecting',
    }),
    peers: [given.peer('n2', 5000)],
    job: { ...given.ended('handover', true, 'to n2'), outcome: null },
    memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 6000 }),
  });

describe('a disk that hangs', () => {
  itDecides([
    ...cases,
    {
      given: 'one late read, in the middle of a switchover',
      observation: stopping(1500),
      rule: 'busy.wait',
      steps: [],
      because: 'the shutdown keeps the disk busy, and would end in a crash',
    },
    {
      given: 'no answer for longer than ttl, in the middle of a switchover',
      observation: stopping(31_000),
      rule: 'lead.unreadable',
      steps: ['killEverything', 'resign'],
      because: 'it will neither finish nor be started again',
    },
    ...leaves,
    {
      given: 'the same, shut down as the daemon was told to stop',
      observation: { ...stopping(6000), stopping: true },
      rule: 'leave.finish-job',
      steps: [],
      because: 'a stop that finishes loses nothing',
    },
    {
      given: 'the same, and no answer for longer than ttl',
      observation: { ...stopping(31_000), stopping: true },
      rule: 'lead.unreadable',
      steps: ['killEverything', 'resign'],
      because: 'it will not finish',
    },
  ]);

  it('is looked at again soon', () => {
    expect(decide(hung({}, { since: given.NOW, looks: 1 })).wakeInMs).toBe(500);
    expect(decide(hung({}, { since: null })).wakeInMs).toBe(10_000);
  });
});

type Sample = readonly [now: number, pending: number | null, flushed: number];

const primary = ([, pending, currentLsn]: Sample): PostgresFacts => ({
  ...given.running(given.primarySql({ currentLsn })),
  ...(pending === null ? {} : { diskPendingSince: pending }),
});
const after = (...looks: readonly Sample[]): DiskUnresponsiveness =>
  looks.reduce(
    (before, sample) => rememberDisk(before, sample[0], primary(sample)),
    DISK_RESPONSIVE,
  );

describe('the time that a disk is unresponsive', () => {
  it.each<[string, readonly Sample[], number | null, number]>([
    ['is none while nothing is pending', [[1, null, 7]], null, 0],
    [
      'began with what is pending',
      [
        [100, null, 7],
        [600, 200, 7],
      ],
      200,
      1,
    ],
    [
      'goes on',
      [
        [100, null, 7],
        [600, 200, 7],
        [1100, 200, 7],
      ],
      200,
      2,
    ],
    [
      'ends with the answer',
      [
        [100, null, 7],
        [600, 200, 7],
        [1100, null, 7],
      ],
      null,
      0,
    ],
    [
      'begins anew when WAL was flushed: PostgreSQL can write',
      [
        [100, null, 7],
        [600, 200, 7],
        [1100, 200, 8],
      ],
      1100,
      1,
    ],
    [
      'begins with the first observation, since the time before is unknown',
      [[600, 200, 7]],
      600,
      1,
    ],
    [
      'begins anew after a gap in the observations',
      [
        [100, null, 7],
        [600, 200, 7],
        [60_000, 200, 7],
      ],
      60_000,
      1,
    ],
  ])('%s', (_what, looks, since, seen) => {
    expect(after(...looks)).toMatchObject({ since, looks: seen });
  });

  it('is measured only on a primary that answers', () => {
    const before = after([100, null, 7], [600, 200, 7]);
    for (const facts of [
      given.stopped('in production'),
      given.running(given.standbySql()),
      given.running(given.primarySql(), { sql: given.unknown('no answer') }),
    ])
      expect(rememberDisk(before, 700, { ...facts, diskPendingSince: 200 })).toBe(DISK_RESPONSIVE);
  });
});
