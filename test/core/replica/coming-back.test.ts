/** Clones and standbys that were cut off by the absence of a member. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Job, Member, Observation, SqlFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const jobOf = (observation: Observation): Job | null => {
  const step = decide(observation).steps.find((candidate) => candidate.do === 'startJob');
  return step?.do === 'startJob' ? step.job : null;
};

describe('a copy whose source has no member key', () => {
  /** n1 is away; it was last seen and last heard so long ago, ms. */
  const copying = (
    seenAgo: number,
    heardAgo: number,
    stage: 'reading-source' | 'other' = 'reading-source',
  ): Observation =>
    given.replica({
      name: 'n3',
      postgres: given.emptyDirectory(),
      cluster: given.known(given.cluster({ members: [given.member('n2'), given.member('n3')] })),
      memory: given.memory({ memberSlots: { n1: given.NOW - seenAgo } }),
      job: {
        kind: 'clone',
        ...given.copyOf('n1'),
        stage,
        phase: '',
        startedAt: given.NOW - 40_000_000,
        heardAt: given.NOW - heardAgo,
        outcome: null,
      },
    });
  const ttl = given.settings().ttlMs;

  it.each([
    ['data still comes, however long it has been away', copying(10 * ttl, 1000), 'busy.wait'],
    ['an outage of etcd has just ended', copying(1000, 10 * ttl), 'busy.wait'],
    ['nothing has come for longer than ttl', copying(2 * ttl, ttl + 1), 'busy.source-gone'],
    ['it is all here, or comes from a backup', copying(2 * ttl, 2 * ttl, 'other'), 'busy.wait'],
  ])('%s: %s', (_when, observation, rule) => {
    expect(decide(observation).rule).toBe(rule);
  });
});

describe('a standby without a connection, from before the promotion of its leader', () => {
  const since = given.NOW - 900_000;
  const standby = (sql: Partial<SqlFacts>, movedAt = since): Observation =>
    given.replica({
      postgres: given.running(
        given.standbySql('n1', { walReceiver: null, receiveLsn: null, replayLsn: 4000, ...sql }),
      ),
      upstream: given.known(
        given.upstream({ timeline: 2, history: [{ timeline: 1, switchLsn: 2 ** 30, reason: '' }] }),
      ),
      memory: given.memory({
        lastRole: 'replica',
        notStreamingSince: since,
        leaderAnswers: { name: 'n1', at: given.NOW, forMs: given.NOW - since },
        replay: { lsn: 4000, movedAt },
      }),
    });

  it('is restarted when it makes no progress, as it targets a wrong timeline', () => {
    expect(decide(standby({})).rule).toBe('follow.lost-way');
    expect(decide(standby({ receiveLsn: 4400, applyDelayMs: 600_000 })).rule).toBe(
      'follow.lost-way',
    );
  });

  it.each([
    ['replays what it has, or what the archive brings', standby({}, given.NOW - 5000)],
    ['has much left that a query holds up', standby({ receiveLsn: 4000 + 2 ** 18 })],
    ['was paused by somebody', standby({ replayPaused: true })],
    ['waits for its delay', standby({ receiveLsn: 4400, applyDelayMs: 3_600_000 })],
    ['has no upstream', standby({ follows: false })],
    [
      'needs WAL that its leader has removed, which no start brings back',
      {
        ...standby({}),
        upstream: given.known(
          given.upstream({
            timeline: 2,
            history: [{ timeline: 1, switchLsn: 2 ** 30, reason: '' }],
            hasWal: false,
          }),
        ),
      },
    ],
  ])('is left alone while it %s', (_what, observation) => {
    expect(decide(observation).rule).toBe('follow.steady');
  });
});

describe('a standby whose WAL is gone at the leader', () => {
  const stuck = (hasWal: boolean, change: Partial<Observation> = {}): Observation =>
    given.replica({
      postgres: given.running(
        given.standbySql('n1', { walReceiver: null, receiveLsn: 4000, replayLsn: 4000 }),
      ),
      upstream: given.known(given.upstream({ hasWal })),
      memory: given.memory({
        lastRole: 'replica',
        notStreamingSince: 1,
        stranded: { lsn: 4000, since: 1 },
      }),
      ...change,
    });
  const leave = given.settings({ removeDataDirectoryOnDivergedTimelines: true });
  const halted = given.stopped('shut down in recovery', {
    standbySignal: true,
    walEnd: given.known({ timeline: 1, lsn: 4000 }),
  });
  const stop = given.ended('stop', true, given.stoppedFor('diverged'));

  it('reports it and keeps running', () => {
    expect(decide(stuck(false))).toMatchObject({
      rule: 'follow.wal-gone',
      why: expect.stringMatching(
        /stuck at .* n1 has removed .*; reinitialize it, or enable remove_data/,
      ),
    });
    expect(jobOf(stuck(false))).toBeNull();
  });

  it('is cloned again where that is allowed', () => {
    expect(jobOf(stuck(false, { settings: leave }))).toMatchObject({ kind: 'stop' });
    const stopped = stuck(false, { settings: leave, postgres: halted, job: stop });
    expect(jobOf(stopped)).toMatchObject({
      kind: 'clone',
      why: expect.stringContaining('has removed the WAL'),
    });
  });

  it('may still get it from an archive at first', () => {
    const memory = given.memory({
      lastRole: 'replica',
      notStreamingSince: 1,
      stranded: { lsn: 4000, since: given.NOW - 200_000 },
    });
    expect(decide(stuck(false, { settings: leave, memory })).rule).toBe('follow.steady');
  });

  it('is left alone while the leader has it (S7)', () => {
    expect(decide(stuck(true, { settings: leave })).rule).toBe('follow.steady');
    expect(jobOf(stuck(true, { settings: leave, postgres: halted, job: stop }))?.kind).toBe(
      'start',
    );
  });

  it('is not cloned from a copy that ends where it was itself', () => {
    const sources = (tags: Partial<Member['tags']>): Partial<Observation> => ({
      cluster: given.known(
        given.cluster({
          members: [
            given.member('n1', { role: 'primary' }),
            given.member('n2'),
            given.member('n3', { tags: { ...given.plainTags, clonefrom: true, ...tags } }),
          ],
        }),
      ),
    });
    const source = (observation: Observation): string | null => {
      const job = jobOf(observation);
      return job?.kind === 'clone' ? job.from.name : null;
    };
    const gone = { settings: leave, postgres: halted, job: stop };
    expect(source(stuck(false, { ...sources({}), ...gone }))).toBe('n1');
    const empty = (tags: Partial<Member['tags']>): Observation =>
      given.replica({ ...sources(tags), postgres: given.emptyDirectory() });
    expect(source(empty({}))).toBe('n3');
    expect(source(empty({ nostream: true }))).toBe('n1');
  });
});

it.each([
  ['is behind, but streams', 'streaming', 4001, 'n3'],
  ['is behind, and does not stream', null, 4001, 'n1'],
  ['does not stream, but has replayed all that the leader published', null, 4000, 'n3'],
])('a clonefrom member that %s', (_how, replicationState, optime, from) => {
  const tags = { ...given.plainTags, clonefrom: true };
  const members = [
    given.member('n1', { role: 'primary' }),
    given.member('n3', { tags, replicationState, position: 6000, replayLsn: 4000 }),
  ];
  const status = { ...given.cluster().status, optime };
  const cluster = given.known(given.cluster({ members, status }));
  const job = jobOf(given.replica({ cluster, postgres: given.emptyDirectory() }));
  expect(job).toMatchObject({ kind: 'clone', from: { name: from } });
});
