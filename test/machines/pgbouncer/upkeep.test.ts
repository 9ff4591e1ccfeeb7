import { expect, it } from 'vitest';
import { hasChanged, readServersOf } from '../../../src/machines/haproxy/read-servers.ts';
import { statisticsOf } from '../../../src/machines/haproxy/statistics.ts';
import { SpoiltPools } from '../../../src/machines/pgbouncer/spoilt-pools.ts';
import { StalePasswords, toDisconnect } from '../../../src/machines/pgbouncer/stale-passwords.ts';
import { usageOf } from '../../../src/machines/pgbouncer/usage.ts';

const POOL = { database: 'shop', user: 'web' };
const NAME = { database: 'shop', role: 'web' };

it.each([
  ['pg_dump', 'transaction', [0, 1, 0, 1, 0]],
  ['pg_dump - 10.0.0.9:4711', 'transaction', [0, 1, 0, 1, 0]],
  ['pg_restore', 'transaction', [0, 0, 0, 1, 0]],
  ['pg_dump', 'session', [0, 0, 0, 0, 0]],
  ['pg_dumper', 'transaction', [0, 0, 0, 0, 0]],
])('renews the connections that %s has used in the mode %s', (name, mode, expected) => {
  const spoilt = new SpoiltPools();
  const { pools } = usageOf('db1', [{ ...POOL, pool_mode: mode }], []);
  const running = [{ ...POOL, state: 'active', application_name: name }];
  const looks = [running, running, running, [], []];
  expect(looks.map((servers) => spoilt.afterDumps(pools, servers).length)).toEqual(expected);
});

it.each<[string, [commits: number, rollbacks: number], number[]]>([
  ['that begin to fail, once a minute', [1000, 0], [1, 61]],
  ['of an application that always rolls back as many', [1000, 1000], []],
])('renews a database for transactions %s', (_what, [commits, rollbacks], expected) => {
  const spoilt = new SpoiltPools();
  const seconds = Array.from({ length: 70 }, (_, at) => at).filter((at) => {
    const shop = { commits: commits + 3 * at, rollbacks: rollbacks + 3 * at };
    return spoilt.afterErrors({ started: 'x', transactions: { shop } }, at * 1000).length > 0;
  });
  expect(seconds).toEqual(expected);
});

it("does not compare two servers' counts", () => {
  const spoilt = new SpoiltPools();
  spoilt.afterErrors({ started: 'x', transactions: { shop: { commits: 9, rollbacks: 0 } } }, 0);
  const next = { started: 'y', transactions: { shop: { commits: 9, rollbacks: 99 } } };
  expect(spoilt.afterErrors(next, 1000)).toEqual([]);
});

const socket = (ptr: string, more = {}) => ({ ...POOL, ptr, state: 'active', link: '', ...more });

it('takes a pool for stale from a new salt until a new login', () => {
  const passwords = new StalePasswords();
  expect(passwords.changedRoles({ web: 'a' })).toEqual([]);
  expect(passwords.changedRoles({ web: 'b', jobs: 'c' })).toEqual(['web']);
  const servers = [socket('s')];
  passwords.follow(['web'], { clients: [socket('1')], servers });
  passwords.follow([], { clients: [socket('1')], servers: [socket('t', { state: 'new' })] });
  expect(passwords.pools).toEqual([NAME]);
  passwords.follow([], { clients: [socket('1'), socket('2')], servers });
  expect(passwords.pools).toEqual([]);
});

it('disconnects only idle clients of the role', () => {
  const clients = [
    socket('1', { id: '1', request_time: '10:01', link: 's' }),
    socket('2', { id: '2', request_time: '10:01', state: 'waiting' }),
    socket('3', { id: '3', request_time: '10:03' }),
    socket('4', { id: '4', request_time: '10:02' }),
    socket('5', { id: '5', request_time: '10:00', user: 'jobs' }),
  ];
  expect(toDisconnect([NAME], clients)).toEqual([{ ...NAME, id: 4 }]);
  expect(toDisconnect([NAME], [socket('1'), socket('2')])).toEqual([NAME]);
  for (const other of [{ link: 's' }, { user: 'jobs' }])
    expect(toDisconnect([NAME], [socket('1'), socket('2', other)])).toEqual([]);
});

it('notices a standby that leaves the reads, even for a moment', () => {
  const at = (second: number, status: string, lastChange: number) =>
    readServersOf(
      statisticsOf(
        [
          '# pxname,svname,scur,status,weight,lastchg',
          'replicas,FRONTEND,7,OPEN,,',
          `replicas,m2,4,${status},1,${lastChange}`,
          'replicas,BACKEND,4,UP,1,0',
        ],
        second * 1000,
      ),
    );
  const before = at(100, 'UP', 50);
  expect(before.onPrimary).toBe(3);
  const later = [at(102, 'UP', 52), at(102, 'NOLB', 52), at(102, 'UP', 1)];
  expect(later.map((now) => hasChanged(before, now))).toEqual([false, true, true]);
});
