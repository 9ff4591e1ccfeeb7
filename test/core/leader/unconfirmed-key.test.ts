/**
 * The leader key was won but the reply was lost, and the data directory is unusable
 * (test/sim/found/key-won-unheard-and-directory-lost.json).
 */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const stepsOf = (seen: Observation): string[] => decide(seen).steps.map((step) => step.do);
const unheard = given.leaderLease({
  holdsLeaderKey: false,
  leaderModRevision: null,
  deadline: null,
});

function fromBackup(seen: Observation): Observation {
  const { cluster, memory } = seen;
  const leaderKey = cluster.known ? (cluster.value.leader?.modRevision ?? 0) : 0;
  return {
    ...seen,
    memory: { ...memory, store: { ...memory.store, since: given.NOW, leaderKey } },
  };
}

describe.each<PostgresFacts['dataDirectory']>([
  { kind: 'empty' },
  { kind: 'unreadable', why: 'EIO' },
  { kind: 'unreadable', why: 'no answer', late: true },
  { kind: 'foreign', why: 'no PG_VERSION' },
])('%j', (dataDirectory) => {
  const memory = given.memory({ lastRole: 'replica', primaryDownSince: given.NOW - 60_000 });
  const postgres = { ...given.emptyDirectory(), dataDirectory, diskPendingSince: 0 };
  const held = given.leader({ postgres, memory });
  const first = dataDirectory.kind === 'empty' ? ['killEverything'] : [];

  it('the key is taken over, and then released', () => {
    expect(stepsOf({ ...held, lease: unheard })).toEqual([...first, 'takeOver']);
    expect(stepsOf(held)).toContain('resign');
  });

  it('one from a backup is deleted without leaving a switchover marker', () => {
    const restored = fromBackup({ ...held, lease: unheard });
    expect(stepsOf(restored)).toEqual([...first, 'dropLeaderKey']);
  });

  it('one on another lease is left to run out', () => {
    expect(stepsOf({ ...held, lease: { ...unheard, leaseId: 'another' } })).toEqual([]);
  });
});

describe('a disk that hangs does not say whether PostgreSQL runs', () => {
  const postgres = {
    ...given.emptyDirectory(),
    dataDirectory: { kind: 'unreadable', why: 'no answer', late: true },
    postmaster: { kind: 'unknown', why: 'no answer' },
  } as const;
  const seen = given.leader({ postgres, lease: unheard });

  it('it is killed before the key of a backup is deleted', () => {
    expect(stepsOf(fromBackup(seen))).toEqual(['killEverything', 'dropLeaderKey']);
  });

  it('but not in pause, within the time of a primary, or for a key that is taken over', () => {
    const lease = { ...unheard, deadline: given.NOW + 1 };
    expect(stepsOf(fromBackup({ ...seen, lease }))).toEqual([]);
    const settings = given.settings({ paused: true });
    expect(stepsOf(fromBackup({ ...seen, settings }))).toEqual([]);
    expect(stepsOf(seen)).toEqual(['takeOver']);
  });
});

it('a process that outlives SIGKILL does not keep the key', () => {
  const postgres = { ...given.emptyDirectory(), orphans: 1 };
  expect(stepsOf(given.leader({ postgres, lease: unheard }))).toEqual([
    'killEverything',
    'takeOver',
  ]);
});

it('in pause a primary is left alone when its disk is late', () => {
  const seen = given.leader({ lease: unheard, settings: given.settings({ paused: true }) });
  const dataDirectory = { kind: 'unreadable', why: 'no answer', late: true } as const;
  expect(stepsOf({ ...seen, postgres: { ...seen.postgres, dataDirectory } })).toEqual([]);
});

it('backends that outlived their postmaster are killed before the key of a backup is deleted', () => {
  const seen = given.leader({
    lease: unheard,
    postgres: { ...given.stopped('in production'), orphans: 2 },
  });
  expect(stepsOf(fromBackup(seen))).toEqual(['killOrphans', 'dropLeaderKey']);
});
