import { expect, it, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { leadsHere } from '../../src/poolers/discovery.ts';
import { addressOf, parseAddress, resolveEndpoints } from '../../src/poolers/endpoints.ts';
import { hostFromHere, leadsToPrimary } from '../../src/poolers/route-check.ts';

it('finds each pooler behind a name once, and reports a name that does not resolve', async () => {
  const url = { port: 1, user: { username: 'u' }, passwordFile: null, databases: [] };
  const pods = [
    { address: '127.0.0.2', family: 4 },
    { address: '::1', family: 6 },
    { address: '127.0.0.3', family: 4 },
  ];
  const found = await resolveEndpoints(
    new RealClock(),
    ['pods', 'alias', 'gone'].map((host) => ({ ...url, host })),
    {
      addressesOf: async (host) =>
        host === 'gone' ? Promise.reject(new Error('ENOTFOUND')) : pods,
    },
  );
  expect(found.map(({ address, result }) => `${address} ${result.known}`)).toEqual([
    '127.0.0.2:1 true',
    '127.0.0.3:1 true',
    'gone:1 false',
  ]);
});

it.each([
  ['haproxy', '192.0.2.1', 'haproxy'],
  ['127.0.0.1', '192.0.2.1', '192.0.2.1'],
  ['localhost', '/run', 'localhost'],
  ['/run', '192.0.2.1', null],
  ['a,b', '192.0.2.1', null],
])('reaches route %s of a pooler on %s at %s', (route, pooler, expected) => {
  expect(hostFromHere(route, pooler)).toBe(expected);
});

it.each([
  ['all connections end here', [{}], true],
  ['one ends elsewhere', [{}, { remote_pid: '8' }], false],
  ['another server has the same pid', [{ user: 'other' }], false],
  ['the only one is logging in', [{ state: 'new', remote_pid: '0' }], null],
  ['only another route has one', [{ database: 'other' }], null],
])('identifies a route when %s', (_case, changes, expected) => {
  const server = { database: 'alias', user: 'u', state: 'idle', remote_pid: '7' };
  const servers = changes.map((change) => ({ ...server, ...change }));
  const backends = [{ pid: '7', usename: 'u', datname: 'app' }];
  expect(leadsHere([{ name: 'alias', dbname: 'app' }], { servers, backends })).toBe(expected);
});

it.each(['haproxy', '::1', '/run/a:b', ''])('reads the recorded address of host %j', (host) => {
  expect(parseAddress(addressOf({ host, port: 5000 }))).toEqual({ host, port: 5000 });
});

it.each([
  [1, 'the HAProxy of init', ['10.0.0.11'], '127.0.0.1', true],
  [3, 'that HAProxy with plain checks', ['10.0.0.11'], '127.0.0.1', false],
  [3, 'another load balancer', ['10.0.0.11'], '10.0.0.5', true],
  [3, 'a hand-written cluster', undefined, '127.0.0.1', true],
])(
  'opens %i connections to check a route through %s',
  async (count, _what, machineAddresses, host, holds) => {
    const route = { name: 'tenure_probe', host, port: 5000 };
    const queryThrough = vi.fn(async () => [{ standby: 'f', system_identifier: '7' }]);
    const pooler = {
      databases: async () => [route],
      run: vi.fn(),
      queryThrough,
      endpoint: { host: '10.0.0.11' },
    };
    const snapshot = () => ({ cluster: { machineAddresses }, systemIdentifier: '7' });
    const context = {
      status: { snapshot },
      proxyHolds: (at: string) => holds === (at === '10.0.0.11'),
    };
    expect(await leadsToPrimary(context as never, pooler as never, route, 'probe')).toBe(true);
    expect(queryThrough).toHaveBeenCalledTimes(count);
  },
);
