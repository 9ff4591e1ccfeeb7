/** A leader keeps its key while a job or its disk makes progress (rule S11). */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { DISK_RESPONSIVE, hungMs, rememberDisk } from '../../../src/core/memory/unresponsive.ts';
import type { JobKind, JobState, PostgresFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const LONG_AGO = given.NOW - 600_000;
const DOWN = given.running(given.primarySql(), { sql: given.unknown('57P03'), ready: 'rejecting' });
const LATE_DISK: PostgresFacts = {
  ...DOWN,
  dataDirectory: { kind: 'unreadable', why: 'no answer in 1500 ms', late: true },
  diskPendingSince: given.NOW - 31_000,
};

function ruleFor(postgres: PostgresFacts, job: JobState | null): string {
  const memory = given.memory({ lastRole: 'primary', primaryDownSince: LONG_AGO });
  return decide(given.leader({ postgres, job, memory, peers: [given.peer('n2', 5000)] })).rule;
}

function running(kind: JobKind, idleMs: number): JobState {
  return {
    ...given.ended(kind, true),
    outcome: null,
    startedAt: LONG_AGO,
    heardAt: given.NOW - idleMs,
  };
}

it.each(['stop', 'restart', 'handover', 'start'] as const)(
  '%s ends only without progress',
  (kind) => {
    expect(ruleFor(DOWN, running(kind, 1000))).toBe('busy.wait');
    expect(ruleFor(DOWN, running(kind, 120_000))).toBe('lead.stuck');
  },
);

it('a stop that keeps the disk busy continues', () => {
  expect(ruleFor(LATE_DISK, running('restart', 1000))).toBe('busy.wait');
  expect(ruleFor(LATE_DISK, running('restart', 32_000))).toBe('lead.unreadable');
});

it('one late answer after a long restart is no reason for a failover', () => {
  const job = { ...running('restart', 0), outcome: { ok: true, why: '', endedAt: given.NOW } };
  expect(ruleFor({ ...DOWN, ready: 'no answer' }, job)).toBe('lead.wait-for-server');
});

it('an idle primary whose disk needs 3 s for each request has no hung disk', () => {
  let disk = DISK_RESPONSIVE;
  for (let now = 0; now < 60_000; now += 1000) {
    const facts = given.running(given.primarySql(), { diskPendingSince: now - (now % 3000) });
    disk = rememberDisk(disk, now, facts);
    expect(hungMs(disk, now, { ttlMs: 10_000 })).toBeNull();
  }
});

it('a primary that is too slow to answer is not killed for a busy disk', () => {
  expect(
    ruleFor({ ...LATE_DISK, ready: 'accepting', diskPendingSince: given.NOW - 8000 }, null),
  ).not.toBe('lead.unreadable');
});
