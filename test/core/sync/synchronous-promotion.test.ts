/** What a new leader guarantees before its promotion, and what a primary remembers of its standbys (D40). */
import { describe, expect, it } from 'vitest';
import type {
  ClusterView,
  Member,
  Observation,
  SqlFacts,
  TimelineReservations,
} from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { PLACEHOLDER } from '../../../src/core/sync/quorum.ts';
import {
  commitsComeFirst,
  rememberStreaming,
  type StreamingMemory,
} from '../../../src/core/sync/streaming.ts';
import * as given from '../observations.ts';
import {
  alive,
  done,
  inForce,
  members,
  named,
  on,
  quorum,
  sender,
  strict,
} from './synchronous-scenes.ts';

describe('before a promotion', () => {
  const promoting = (
    sync: ClusterView['sync'],
    settings: Partial<Settings>,
    others: readonly Member[] = members(),
    claims: TimelineReservations['claims'] = [
      [1, 'n1'],
      [2, 'n2'],
    ],
  ): Observation =>
    given.replica({
      settings: given.settings(settings),
      cluster: given.known(
        given.cluster({
          leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 50, modRevision: 50 },
          timelines: { claims, modRevision: 50 },
          members: others,
          sync,
        }),
      ),
      lease: given.ownLease('n2', {
        holdsLeaderKey: true,
        leaderModRevision: 50,
        deadline: given.NOW + 25_000,
      }),
    });

  it.each([
    [
      'D40: the former leader stays named, and each possible replacement is required too',
      named(['n2']),
      on,
      ['sync n2:n1/0@40', 'names 2 ("n1","n3")'],
    ],
    [
      'with another standby',
      named(['n2', 'n3']),
      on,
      ['sync n2:n1,n3/0@40', 'names 2 ("n1","n3")'],
    ],
    [
      'in quorum mode',
      named(['n2', 'n3'], { quorum: 1 }),
      quorum,
      ['sync n2:n1,n3/1@40', 'names ANY 1 ("n1","n3")'],
    ],
    [
      'where an etcd restore requires the votes of all',
      named(['n2', 'n3'], { quorum: 2 }),
      quorum,
      ['sync n2:n1,n3/2@40', 'names ANY 1 ("n1","n3")'],
    ],
    ['a member that was not named', named(['n3']), on, ['sync n2:/0@40', `names "${PLACEHOLDER}"`]],
    ['the leader of /sync itself', named(['n1'], { leader: 'n2' }), on, ['names 2 ("n1","n3")']],
    ['before /sync was ever written', null, on, ['sync n2:/0@0', `names "${PLACEHOLDER}"`]],
    ['without synchronous mode', null, {}, []],
    ['after it was switched off, with a /sync of before', named(['n3']), {}, ['sync -']],
  ] as const)('%s', (_who, sync, settings, steps) => {
    expect(done(promoting(sync, settings))).toEqual([...steps, 'promote']);
  });

  it('no standby is listed if another member has led since', () => {
    const claims = [[1, 'n1'] as const, [2, 'n3'] as const, [3, 'n2'] as const];
    const steps = done(promoting(named(['n2']), on, members(), claims));
    expect(steps).toEqual(['sync n2:/0@40', `names "${PLACEHOLDER}"`, 'promote']);
    // The same holds if etcd has lost the reservation and only the local timeline shows it.
    const seen = promoting(named(['n2']), on, members(), [[1, 'n1']]);
    const postgres = given.running(given.standbySql('n1', { timeline: 2 }));
    expect(done({ ...seen, postgres })).toEqual(['claim', ...steps]);
  });

  it('a lone leader waits for no standby unless the mode is strict', () => {
    const alone = members().slice(1, 2);
    expect(done(promoting(null, on, alone))).toEqual(['sync n2:/0@0', 'promote']);
    const steps = done(promoting(null, strict, alone));
    expect(steps).toEqual(['sync n2:/0@0', `names "${PLACEHOLDER}"`, 'promote']);
  });

  it('names that are shown, but were not seen to be in force for every process, are set again', () => {
    const names = '2 ("n1","n3")';
    const shown = (streaming: Partial<StreamingMemory>): Observation => ({
      ...promoting(named(['n1'], { leader: 'n2' }), on),
      postgres: given.running(given.standbySql('n1', { synchronousStandbyNames: names })),
      memory: given.memory({ lastRole: 'replica', streaming: { ...alive, ...streaming } }),
    });
    expect(done(shown({ inForce: null }))).toEqual([`names ${names}`, 'promote']);
    expect(done(shown(inForce(names)))).toEqual(['promote']);
  });
});

describe('what a primary remembers of its standbys', () => {
  const look = (before: StreamingMemory, now: number, sql: Partial<SqlFacts>): StreamingMemory =>
    rememberStreaming(
      before,
      now,
      given.running(given.primarySql(sql)),
      given.known(given.cluster()),
      { name: 'n1' },
    );

  it('how long commits wait, and when each standby last moved', () => {
    const behind = { walSenders: [sender('n2', { flushLsn: 4000 })], commitsWait: true };
    const first = look(alive, 1000, behind);
    const second = look(first, 2500, behind);
    expect(second.waitingSince).toBe(1000);
    expect(second.standbys.n2).toMatchObject({ flushLsn: 4000, movedAt: 1000, streamingAt: 1000 });
    const third = look(second, 3000, { ...behind, walSenders: [sender('n2', { flushLsn: 4001 })] });
    expect(third.standbys.n2).toMatchObject({ flushLsn: 4001, movedAt: 3000, streamingAt: 3000 });
    expect(look(third, 4000, { ...behind, commitsWait: false }).waitingSince).toBeNull();
  });

  it('nothing of a time in which this daemon was frozen', () => {
    const there = look(alive, 1000, { walSenders: [sender('n2')] });
    const away = look(there, 2000, { commitsWait: true });
    expect(away.standbys.n2?.streamingAt).toBe(2000);
    const slow = look(away, 13_000, { commitsWait: true });
    expect([slow.standbys.n2?.streamingAt, slow.waitingSince]).toEqual([2000, 2000]);
    const stood = look(slow, 43_000, { commitsWait: true });
    expect([stood.standbys.n2?.streamingAt, stood.waitingSince]).toEqual([32_000, 32_000]);
  });

  it('names that are in force, until others are', () => {
    const before = { ...alive, ...inForce('"n2"') };
    expect(look(before, 1, { synchronousStandbyNames: '"n2"' }).inForce).not.toBeNull();
    expect(look(before, 1, { synchronousStandbyNames: '' }).inForce).toBeNull();
  });

  it('names that came into force on a standby are those of all its commits after its promotion', () => {
    const names = { synchronousStandbyNames: '"n1"' };
    const set: StreamingMemory = { ...alive, inForce: { names: '"n1"', lsn: null, ofUser: false } };
    const standby = rememberStreaming(
      set,
      1,
      given.running(given.standbySql('n1', names)),
      given.known(given.cluster()),
      { name: 'n2' },
    );
    expect(standby.inForce).toEqual(set.inForce);
    expect(look(standby, 2, { ...names, currentLsn: 6000 }).inForce?.lsn).toBe(6000);
    expect(look(standby, 2, { ...names, currentLsn: null }).inForce?.lsn).toBeNull();
    expect(look(standby, 2, { synchronousStandbyNames: '' }).inForce).toBeNull();
  });

  it('nothing of an earlier primary, and all of it while the server gives no answer', () => {
    const cluster = given.known(given.cluster());
    const before = { ...alive, ...inForce('"n2"') };
    expect(
      rememberStreaming(before, 1, given.stopped('in production'), cluster, { name: 'n1' }).inForce,
    ).toBeNull();
    const standby = given.running(given.standbySql());
    expect(rememberStreaming(before, 1, standby, cluster, { name: 'n1' }).primarySince).toBeNull();
    const silent = given.running(given.primarySql(), { sql: given.unknown('timeout') });
    expect(rememberStreaming(before, 1, silent, cluster, { name: 'n1' })).toBe(before);
  });

  it('no commit that waited when the server was restarted as given up', () => {
    const names = { synchronousStandbyNames: '"n2"', commitsWait: true, waitingCommits: ['7/1'] };
    const after = (restarted: boolean): StreamingMemory['waits']['total'] => {
      const next = {
        ...{ synchronousStandbyNames: '"n2"', currentLsn: 5100 },
        ...(restarted && { postmasterStartTime: '2026-12-20 16:00:00.000000+00:00' }),
      };
      return [names, next, next].reduce((memory, sql, index) => look(memory, index, sql), alive)
        .waits.total;
    };
    expect(after(false)?.count).toBe(1);
    expect(after(true)).toBeNull();
  });

  it('members only, so that it cannot grow, and whom /sync names', () => {
    const of = (name: string) =>
      Object.keys(look(alive, 1, { walSenders: [sender(name)] }).standbys);
    expect(of('stranger1')).toEqual([]);
    const cluster = given.known(given.cluster({ members: [], sync: named(['n2']) }));
    const primary = given.running(given.primarySql({ walSenders: [sender('n2')] }));
    const { standbys } = rememberStreaming(alive, 1, primary, cluster, { name: 'n1' });
    expect(Object.keys(standbys)).toEqual(['n2']);
  });
});

describe('after a promotion in synchronous mode, commits come before the checkpoint', () => {
  it.each([
    { after: 999, mode: 'on', first: true },
    { after: 999, mode: 'quorum', first: true },
    { after: 1000, mode: 'on', first: false },
    { after: 0, mode: 'off', first: false },
  ] as const)(
    '$after ms after it, with synchronous_mode $mode: $first',
    ({ after, mode, first }) => {
      expect(commitsComeFirst({ ...alive, primarySince: 5000 }, mode, 5000 + after)).toBe(first);
    },
  );

  it('not where no primary runs', () => {
    expect(commitsComeFirst({ ...alive, primarySince: null }, 'on', 0)).toBe(false);
  });
});
