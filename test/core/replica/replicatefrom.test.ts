/** The upstream of a standby with the replicatefrom or nostream tag. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

it.each([
  ['another standby', { n2: 'n3' }, 'n3'],
  ['each other', { n2: 'n3', n3: 'n2' }, 'n1'],
  ['a ring of three', { n2: 'n3', n3: 'n4', n4: 'n2' }, 'n1'],
  ['a ring that others make', { n2: 'n3', n3: 'n4', n4: 'n3' }, 'n3'],
  ['a leader whose own tag means nothing now', { n2: 'n3', n3: 'n1', n1: 'n2' }, 'n3'],
])('replicatefrom: %s', (_what, from: Readonly<Record<string, string>>, upstream) => {
  const tagsOf = (name: string) => ({ ...given.plainTags, replicatefrom: from[name] ?? null });
  const members = ['n1', 'n2', 'n3', 'n4'].map((name) =>
    given.member(name, { tags: tagsOf(name) }),
  );
  const observation = given.replica({
    settings: given.settings({ tags: tagsOf('n2') }),
    cluster: given.known(given.cluster({ members })),
    postgres: given.running(given.standbySql('n9')),
  });
  expect(decide(observation).steps).toContainEqual({
    do: 'follow',
    upstream: expect.objectContaining({ name: upstream }),
  });
});

it.each([
  ['a standby that was stopped', given.stopped('shut down in recovery', { standbySignal: true })],
  [
    'a former primary',
    given.stopped('shut down', { walEnd: given.known({ timeline: 1, lsn: 9 }) }),
  ],
  ['a leader that handed over in pause', given.stopped('shut down'), true],
])('nostream: %s is started, and has no upstream', (_what, postgres, paused = false) => {
  const observation = given.replica({
    settings: given.settings({ tags: { ...given.plainTags, nostream: true }, paused }),
    postgres,
    job: paused ? given.ended('handover', true) : null,
    upstream: given.known(given.upstream()),
  });
  expect(decide(observation).steps).toEqual([
    { do: 'startJob', job: { kind: 'start', as: 'standby', upstream: null } },
  ]);
});

it.each([
  ['there', 0, 'busy.wait'],
  ['away for a moment', 1000, 'busy.wait'],
  ['gone', 60_000, 'busy.upstream-gone'],
])('a start as a standby of a member that is %s', (_what, awayMs, rule) => {
  const members = ['n1', 'n2', ...(awayMs === 0 ? ['n3'] : [])].map((name) => given.member(name));
  const observation = given.replica({
    settings: given.settings({ tags: { ...given.plainTags, replicatefrom: 'n3' } }),
    cluster: given.known(given.cluster({ members })),
    memory: given.memory({ memberSlots: { n3: given.NOW - awayMs } }),
    job: {
      ...given.ended('start', true, given.asStandby('n3')),
      outcome: null,
      startedAt: given.NOW - 70_000,
    },
  });
  expect(decide(observation).rule).toBe(rule);
});

it.each([
  ['primary', 'busy.upstream-gone'],
  ['replica', 'busy.wait'],
])('a slow start without an upstream, while the leader is a %s', (role, rule) => {
  const members = [given.member('n1', { role }), given.member('n2')];
  const observation = given.replica({
    cluster: given.known(given.cluster({ members })),
    job: {
      ...given.ended('start', true),
      role: 'standby',
      outcome: null,
      startedAt: given.NOW - 70_000,
    },
  });
  expect(decide(observation).rule).toBe(rule);
});

it.each([
  ['one timeline behind it', 2, 'n3'],
  ['two behind, whose histories it may lack', 3, 'n1'],
])('replicatefrom of a standby that is %s', (_what, timeline, upstream) => {
  const members = ['n1', 'n2', 'n3'].map((name) => given.member(name, { timeline }));
  const observation = given.replica({
    settings: given.settings({ tags: { ...given.plainTags, replicatefrom: 'n3' } }),
    cluster: given.known(given.cluster({ members })),
    postgres: given.running(given.standbySql('n9')),
  });
  expect(decide(observation).steps).toContainEqual({
    do: 'follow',
    upstream: expect.objectContaining({ name: upstream }),
  });
});

describe('a standby that targets a wrong timeline', () => {
  const stopped = (sameWal: boolean) =>
    given.replica({
      settings: given.settings({ tags: { ...given.plainTags, replicatefrom: 'n3' } }),
      postgres: given.stopped('shut down in recovery', { standbySignal: true }),
      job: given.ended('stop', true, given.stoppedFor('lost its way')),
      upstream: given.known(given.upstream({ sameWal })),
    });

  it('is started under the leader, with which histories are compared', () => {
    expect(decide(stopped(true)).steps).toEqual([
      {
        do: 'startJob',
        job: { kind: 'start', as: 'standby', upstream: expect.objectContaining({ name: 'n1' }) },
      },
    ]);
  });

  it('is not started on other WAL than that of its leader, again and again', () => {
    expect(decide(stopped(false)).why).toMatch(/its WAL differs from that of n1/);
  });
});

it.each([
  ['n3 sends', 'n3', 6000, 5000, 'n3'],
  ['n3 has more, and has not sent it for a moment', null, 6000, 5000, 'n3'],
  ['n3 has more, and does not send it', null, 6000, 15_000, 'n1'],
  ['n3 has no more itself', null, 5000, 15_000, 'n3'],
  ['the leader sends what n3 has', 'n1', 20_000_000, 60_000, 'n1'],
  // The member streams in parallel, and is ahead only because its key was read later.
  ['the leader has sent all but the last of what n3 has', 'n1', 6000, 60_000, 'n3'],
  ['the leader has just sent what n3 has', 'n1', 5000, 15_000, 'n1'],
  ['the leader has sent what n3 has for a while', 'n1', 5000, 60_000, 'n3'],
])('replicatefrom n3, and %s', (_what, from, position, forMs, upstream) => {
  const since = given.NOW - forMs;
  const sql = given.standbySql(from ?? 'n3', { receiveLsn: 5000, replayLsn: 5000 });
  const members = [given.member('n1'), given.member('n2'), given.member('n3', { position })];
  const streams = given.memory({ receiving: { from: `${from}:5432`, since } });
  const waits = given.memory({
    notStreamingSince: since,
    leaderAnswers: { name: 'n1', at: given.NOW, forMs: given.NOW - since },
  });
  const observation = given.replica({
    settings: given.settings({ tags: { ...given.plainTags, replicatefrom: 'n3' } }),
    cluster: given.known(given.cluster({ members })),
    postgres: given.running(from === null ? { ...sql, walReceiver: null } : sql),
    memory: from === null ? waits : streams,
  });
  const { why } = decide(observation);
  expect(why).toContain(upstream === 'n1' ? 'following a leader (n1)' : 'following n3');
});

describe('a standby with replicatefrom n3 that has streamed from the leader', () => {
  const tags = { ...given.plainTags, replicatefrom: 'n3' };
  const scene = ({ strict = true, standbys = ['n2'], nosync = ['n3'], streams = true }) => {
    const members = [
      given.member('n1'),
      given.member('n2', { tags: { ...tags, nosync: nosync.includes('n2') } }),
      given.member('n3', {
        tags: { ...given.plainTags, nosync: nosync.includes('n3') },
        replicationState: streams ? 'streaming' : null,
      }),
    ];
    const sync = { leader: 'n1', standbys, quorum: 0, modRevision: 9 };
    return given.replica({
      settings: given.settings({ tags, synchronousMode: 'on', synchronousModeStrict: strict }),
      cluster: given.known(given.cluster({ members, sync })),
    });
  };

  it.each([
    ['stays where commits would wait for ever', {}, 'a leader (n1)'],
    ['stays when the other one gets no WAL', { nosync: [], streams: false }, 'a leader (n1)'],
    ['goes back when another can confirm', { nosync: [] }, 'n3'],
    ['goes back when it may not confirm', { nosync: ['n2', 'n3'] }, 'n3'],
    ['goes back when /sync does not name it', { standbys: [] }, 'n3'],
    ['goes back without strict mode', { strict: false }, 'n3'],
  ])('%s', (_what, change, source) => {
    expect(decide(scene(change)).why).toContain(`following ${source}`);
  });

  it.each([true, false])('keeps no rows by its slot on n3 while it stays: %s', (strict) => {
    const restartLsn = given.control().redoLsn;
    const slot = {
      name: 'n2',
      type: 'physical',
      active: false,
      restartLsn,
      holdsRows: true,
    } as const;
    const postgres = given.running(given.standbySql('n1', { slots: [slot] }));
    const { steps } = decide({ ...scene({ strict }), name: 'n3', postgres });
    expect(steps.some((step) => step.do === 'slots' && step.renew?.includes('n2'))).toBe(strict);
  });
});
