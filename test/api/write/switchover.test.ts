/** Switchover and failover: Patroni's validation, status codes and texts, and Tenure's additions. */
import { beforeEach, describe, expect, test } from 'vitest';
import { awaitLeader } from '../../../src/api/write/await-leader.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { type Ask, configured, FUTURE, listen, Scene, said } from '../operating.ts';
import { member, settings, tags } from '../snapshots.ts';

let scene: Scene;
let ask: Ask;

beforeEach(async () => {
  scene = new Scene();
  ({ ask } = await listen(scene));
});

describe('switchover and failover', () => {
  test.each<[string, string, Record<string, unknown>, number, string]>([
    [
      'failover',
      'without a candidate',
      { leader: 'n1' },
      400,
      'Failover could be performed only to a specific candidate',
    ],
    [
      'switchover',
      'without a leader',
      { candidate: 'n2' },
      400,
      'Switchover could be performed only from a specific leader',
    ],
    [
      'failover',
      'scheduled',
      { candidate: 'n2', scheduled_at: FUTURE },
      400,
      "Failover can't be scheduled",
    ],
    [
      'switchover',
      'scheduled without a zone',
      { leader: 'n1', scheduled_at: '2099-12-01T03:00:00' },
      400,
      'Timezone information is mandatory for the scheduled switchover',
    ],
    [
      'switchover',
      'scheduled in the past',
      { leader: 'n1', scheduled_at: '2020-12-01T03:00:00Z' },
      422,
      'Cannot schedule switchover in the past',
    ],
    [
      'switchover',
      'scheduled for no time',
      { leader: 'n1', scheduled_at: 'soon' },
      422,
      'Unable to parse scheduled timestamp. It should be in an unambiguous format, e.g. ISO 8601',
    ],
    [
      'switchover',
      'to its source',
      { leader: 'n1', candidate: 'n1' },
      400,
      'Switchover target and source are the same',
    ],
    ['switchover', 'from another leader', { leader: 'n2' }, 412, 'leader name does not match'],
    ['failover', 'to nobody', { member: 'n9' }, 412, 'candidate does not exists'],
    [
      'switchover',
      'to what is no name',
      { leader: 'n1', candidate: ['n2'] },
      412,
      'candidate does not exists',
    ],
  ])('%s %s', async (action, _how, body, status, text) => {
    expect(said(await ask('POST', `/${action}`, body))).toEqual([status, text]);
    expect(scene.written).toEqual([]);
  });

  test('in pause, also before the daemon has heard of it', async () => {
    scene.change(configured({ pause: true }));
    expect(said(await ask('POST', '/switchover', { leader: 'n1', scheduled_at: FUTURE }))).toEqual([
      400,
      "Can't schedule switchover in the paused state",
    ]);
    expect(said(await ask('POST', '/switchover', { leader: 'n1' }))).toEqual([
      400,
      'Switchover is possible only to a specific candidate in a paused state',
    ]);
  });

  test('without anybody to hand over to', async () => {
    scene.view = { ...scene.view, members: [member('n1')] };
    expect(said(await ask('POST', '/switchover', { leader: 'n1' }))).toEqual([
      412,
      'switchover is not possible: cluster does not have members except leader',
    ]);
    scene.change(configured({ synchronous_mode: true }));
    expect(said(await ask('POST', '/switchover', { leader: 'n1' }))).toEqual([
      412,
      'switchover is not possible: can not find sync_standby',
    ]);
  });

  test.each<[string, () => void]>([
    ['does not answer', () => (scene.answers = [])],
    ['is 2000000 bytes behind', () => (scene.answers = [given.peer('n2', 65508992)])],
    ['is on timeline 3', () => (scene.answers = [given.peer('n2', 67508992, { timeline: 3 })])],
    ['runs as a primary', () => (scene.answers = [given.peer('n2', 1, { inRecovery: false })])],
    [
      'cannot use its required watchdog',
      () => (scene.answers = [given.peer('n2', 67508992, { watchdogFailed: true })]),
    ],
    [
      'has the nofailover tag',
      () => {
        const barred = member('n2', { tags: tags({ nofailover: true }) });
        scene.view = { ...scene.view, members: [member('n1'), barred] };
      },
    ],
  ])('to a candidate that %s: 412 with the reason', async (reason, bend) => {
    bend();
    const answer = await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' });
    expect(answer.status).toBe(412);
    const words = 'switchover is not possible: no good candidates have been found';
    expect(answer.text).toContain(`${words}: n2 ${reason}`);
    expect(answer.headers.get('tenure-why')).toContain(`n2 ${reason}`);
  });

  test("a refused failover has exactly Patroni's text, and the reason in a header", async () => {
    scene.answers = [];
    const answer = await ask('POST', '/failover', { candidate: 'n2' });
    expect(said(answer)).toEqual([
      412,
      'failover is not possible: no good candidates have been found',
    ]);
    expect(answer.headers.get('tenure-why')).toContain('n2 does not answer');
  });

  test('one good member is enough where none is named', async () => {
    scene.answers = [given.peer('n3', 67508992)];
    scene.onFailover = () => scene.lead('n3');
    expect(said(await ask('POST', '/switchover', { leader: 'n1' }))).toEqual([
      200,
      'Successfully switched over to "n3"',
    ]);
    expect(scene.written).toEqual([
      {
        leader: 'n1',
        candidate: null,
        scheduledAt: null,
        requestedBy: 'an anonymous caller at 127.0.0.1',
      },
    ]);
  });

  test.each([
    ['', 'n1', /^[1-9]/],
    [', which is not known where the leader fell without a word', 'n2', /^null$/],
  ])('says who leads instead, and how long nobody took writes%s', async (_but, left, expected) => {
    const handover = { leader: left, candidate: null, floorLsn: 5, timeline: 1, modRevision: 9 };
    scene.snapshot = { ...scene.snapshot, name: 'n3' };
    scene.onFailover = () => {
      scene.change({ leader: null, handover });
      setTimeout(() => scene.lead('n3'), 30);
    };
    const answer = await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' });
    expect(said(answer)).toEqual([200, 'Switched over to "n3" instead of "n2"']);
    expect(String(answer.headers.get('tenure-outage-ms'))).toMatch(expected);
  });

  test('an earlier restart of the leader is no part of the outage', async () => {
    const clock = scene.operator.clock;
    const stopped = (agoMs: number) => ({
      ...given.ended('restart', true),
      stoppingSince: clock.now() - agoMs,
    });
    scene.snapshot = { ...scene.snapshot, job: stopped(25_000) };
    scene.onFailover = () => {
      scene.change({});
      setTimeout(() => {
        scene.snapshot = { ...scene.snapshot, job: stopped(0) };
        scene.change({});
        scene.lead('n2');
      }, 30);
    };
    const answer = await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' });
    expect(answer.status).toBe(200);
    expect(answer.headers.get('tenure-outage-ms')).toMatch(/^\d{1,4}$/);
  });

  test('a failover with a leader is a switchover; without a leader it needs no position', async () => {
    scene.onFailover = () => scene.lead('n2');
    const both = await ask('POST', '/failover', { leader: 'n1', candidate: 'n2' });
    expect(said(both)).toEqual([200, 'Successfully switched over to "n2"']);
    scene.change({ leader: null, failover: null });
    scene.answers = [given.peer('n2', 5)];
    const one = await ask('POST', '/failover', { candidate: 'n2' });
    expect(said(one)).toEqual([200, 'Successfully failed over to "n2"']);
    expect(scene.written.at(-1)).toEqual({
      leader: null,
      candidate: 'n2',
      scheduledAt: null,
      requestedBy: 'an anonymous caller at 127.0.0.1',
    });
  });

  test('a failover in pause is refused while a primary without its daemon sends WAL to the candidate', async () => {
    const postgres = given.running(given.standbySql('n9'));
    scene.snapshot = { ...scene.snapshot, name: 'n2', postgres };
    scene.change(configured({ pause: true }));
    scene.change({ leader: null, handover: null });
    const { status, text } = await ask('POST', '/failover', { candidate: 'n2' });
    expect(status).toBe(412);
    expect(text).toMatch(/^failover is not possible: a primary at 127\.0\.0\.1:\d+ sends WAL/);
    expect(scene.written).toEqual([]);
  });

  test('a failover to a member that /failsafe does not name says what to do first', async () => {
    scene.snapshot = { ...scene.snapshot, settings: settings({ failsafeMode: true }) };
    scene.change({ leader: null, handover: null, failsafe: { n1: 'http://n1/patroni' } });
    const [status, text] = said(await ask('POST', '/failover', { candidate: 'n2' }));
    expect(status).toBe(412);
    expect(text).toContain('one of n1 may still be the primary without etcd');
    expect(text).toContain('set failsafe_mode to false');
    expect(scene.written).toEqual([]);
  });

  test('the key emptied while the leader stays: it has failed, and the leader says why', async () => {
    const decision = { rule: 'hand-over.refused', why: 'request refused: n2 missed it' } as const;
    scene.snapshot = { ...scene.snapshot, decision };
    scene.onFailover = () => scene.change({ failover: null });
    const answer = await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' });
    expect(said(answer)).toEqual([503, `Switchover failed: ${decision.why}`]);
    expect(answer.headers.get('tenure-why')).toBe(decision.why);
  });

  test('to a member that is not synchronous, where it has to be', async () => {
    scene.change(configured({ synchronous_mode: true }));
    scene.change({ sync: { leader: 'n1', standbys: ['n3'], quorum: 0, modRevision: 5 } });
    expect(said(await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' }))).toEqual([
      412,
      'candidate name does not match with sync_standby',
    ]);
  });

  test('nothing has come of it in twice the time of ten looks: its status is unknown', async () => {
    const clock = new ManualClock();
    const awaited = { action: 'switchover', candidate: 'n2', from: 'n1' } as const;
    scene.change({
      failover: { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 },
    });
    const answer = awaitLeader({ ...scene.operator, clock }, awaited);
    for (let passed = 0; passed <= 20_000; passed += 1000) {
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(1000);
    }
    expect(await answer).toMatchObject({ status: 503, body: 'Switchover status unknown' });
  });

  test.each([
    ['n2', 'not taking the lease: n3 is ahead'],
    ['n1', 'see GET /patroni on n2'],
  ])('nobody leads after it: %s says why, and that the request stands', async (name, why) => {
    const clock = new ManualClock();
    const decision = { rule: 'campaign.race', why: 'not taking the lease: n3 is ahead' } as const;
    scene.snapshot = { ...scene.snapshot, name, decision };
    scene.change({ leader: null });
    const awaited = { action: 'failover', candidate: 'n2', from: null } as const;
    const answer = awaitLeader({ ...scene.operator, clock }, awaited);
    for (let passed = 0; passed <= 20_000; passed += 1000) {
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(1000);
    }
    const { status, body } = await answer;
    expect(status).toBe(503);
    expect(body).toContain(
      `Failover status unknown: no leader yet (${why}); the request stays pending`,
    );
  });

  test.each([
    ['n1', { status: 503, body: 'Switchover failed' }],
    ['n2', { status: 503, headers: { 'tenure-why': expect.stringContaining('no writes yet') } }],
  ])('the candidate takes the key and no writes, and then %s has it', async (name, expected) => {
    const clock = new ManualClock();
    const leader = { name: 'n2', leaseId: '2', createRevision: 30, modRevision: 30 };
    scene.change({ leader, failover: null });
    const awaited = { action: 'switchover', candidate: 'n2', from: 'n1' } as const;
    const answer = awaitLeader({ ...scene.operator, clock }, awaited);
    await new Promise((resolve) => setImmediate(resolve));
    scene.change({ leader: { ...leader, name } });
    await clock.advance(20_000);
    expect(await answer).toMatchObject(expected);
  });

  test('D71: a second request is refused while one is in progress', async () => {
    const failover = { leader: 'n1', candidate: 'n3', scheduledAt: null, modRevision: 9 };
    const refused = [409, 'Switchover is not possible: another one is already in progress'];
    scene.change({ failover });
    expect(said(await ask('POST', '/switchover', { leader: 'n1' }))).toEqual(refused);
    // The other one came between the look and the write.
    scene.change({ failover: null });
    scene.free = false;
    expect(said(await ask('POST', '/switchover', { leader: 'n1' }))).toEqual(refused);
    expect(scene.written).toEqual([]);
  });

  test('one that has ended with who leads now is in no way, though its key is still there', async () => {
    scene.lead('n1');
    scene.change({
      failover: { leader: 'n3', candidate: 'n1', scheduledAt: null, modRevision: 29 },
    });
    scene.onFailover = () => scene.lead('n2');
    const next = await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' });
    expect(said(next)).toEqual([200, 'Successfully switched over to "n2"']);
  });

  test('while nobody leads, what was asked for can be replaced and withdrawn: its candidate may be gone', async () => {
    const failover = { leader: null, candidate: 'n3', scheduledAt: null, modRevision: 9 };
    scene.change({ failover, leader: null });
    scene.answers = [given.peer('n2', 5)];
    scene.onFailover = () => scene.lead('n2');
    const other = await ask('POST', '/failover', { candidate: 'n2' });
    expect(said(other)).toEqual([200, 'Successfully failed over to "n2"']);
    scene.change({ failover, leader: null });
    expect((await ask('DELETE', '/switchover')).status).toBe(200);
    scene.change({ failover });
    scene.lead('n1');
    scene.change({ failover });
    expect((await ask('DELETE', '/switchover')).status).toBe(404);
  });

  test('scheduled, then withdrawn', async () => {
    const body = { leader: 'n1', candidate: 'n2', scheduled_at: '2099-12-01 03:00+01:00' };
    expect(said(await ask('POST', '/switchover', body))).toEqual([202, 'Switchover scheduled']);
    expect(scene.written[0]?.scheduledAt).toBe('2099-12-01T03:00:00+01:00');
    expect(said(await ask('DELETE', '/switchover'))).toEqual([200, 'scheduled switchover deleted']);
    scene.free = false;
    expect((await ask('DELETE', '/switchover')).status).toBe(409);
    scene.change({ failover: null });
    expect(said(await ask('DELETE', '/switchover'))).toEqual([404, 'no switchover is scheduled']);
  });
});
