/** How much one address may ask, and how often a refusal is said. */
import { EventEmitter } from 'node:events';
import { Server, type Socket } from 'node:net';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import {
  boundConnections,
  networkOf,
  RateLimit,
  Refusals,
  WRONG_PASSWORD_COST,
} from '../../../src/api/http/limits.ts';
import { startApi } from '../../../src/api/http/server.ts';
import { Scene } from '../operating.ts';
import { opened, raw, serve } from '../serving.ts';
import { primary } from '../snapshots.ts';

let now: number;
const clock = { now: () => now };
beforeEach(() => {
  now = 0;
});

const admitted = (limit: RateLimit, address: string, times: number): number =>
  Array.from({ length: times }, () => limit.admits(address)).filter(Boolean).length;

describe('requests of one address', () => {
  test('may come in a burst, then at the rate', () => {
    const limit = new RateLimit(clock, { burst: 5, perSecond: 2 });
    expect(admitted(limit, 'a', 10)).toBe(5);
    now = 1_000;
    expect(admitted(limit, 'a', 10)).toBe(2);
    now = 3_600_000;
    expect(admitted(limit, 'a', 10)).toBe(5);
  });

  test('take nothing from another address, and cost more when they guess', () => {
    const limit = new RateLimit(clock, { burst: 5, perSecond: 1 });
    limit.charge('a', 4);
    expect(admitted(limit, 'a', 5)).toBe(1);
    limit.charge('a', 1_000);
    now = 1_000;
    expect(admitted(limit, 'a', 5)).toBe(1);
    expect(admitted(limit, 'b', 5)).toBe(5);
  });

  test('of any number of addresses need a bounded memory', () => {
    const limit = new RateLimit(clock, { burst: 1, perSecond: 0 });
    expect(limit.admits('first')).toBe(true);
    for (let number = 0; number < 5_000; number += 1) limit.admits(`a${number}`);
    expect(limit.admits('a4999')).toBe(false);
    expect(limit.admits('first'), 'forgotten, as the one that was quiet longest').toBe(true);
  });
});

test('a refusal is said once a minute for each address and reason, with how often it came', () => {
  const said: string[] = [];
  const refusals = new Refusals(clock, (text) => said.push(text));
  for (let time = 0; time < 4; time += 1) refusals.add('10.0.0.1', 'it was refused');
  refusals.add('10.0.0.2', 'it was refused');
  now = 60_000;
  refusals.add('10.0.0.1', 'it was refused');
  expect(said).toEqual([
    'REST: it was refused from 10.0.0.1',
    'REST: it was refused from 10.0.0.2',
    'REST: it was refused from 10.0.0.1 (and 3 more since the last message)',
  ]);
});

describe('the API', () => {
  const basic = (pair: string) => `Basic ${Buffer.from(pair).toString('base64')}`;

  async function listen(burst: number) {
    const scene = new Scene();
    scene.access = { ...scene.access, credentials: { username: 'admin', password: 'geheim' } };
    const refused: string[] = [];
    const api = await startApi({
      status: { snapshot: () => scene.snapshot },
      host: '127.0.0.1',
      port: 0,
      operator: scene.operator,
      onRefusal: (text) => refused.push(text),
      rate: { burst, perSecond: 0 },
    });
    opened.push(api);
    const ask = async (path: string, method: string, authorization: string) => {
      const url = `http://127.0.0.1:${api.port}${path}`;
      return await fetch(url, { method, headers: { authorization } });
    };
    return { ask, refused };
  }

  test('refuses what is too much with 429, and goes on with health checks and failsafe', async () => {
    const { ask, refused } = await listen(2);
    const right = basic('admin:geheim');
    expect((await ask('/reload', 'POST', right)).status).toBe(202);
    expect((await ask('/reload', 'POST', right)).status).toBe(202);
    const answer = await ask('/reload', 'POST', right);
    expect([answer.status, answer.headers.get('retry-after')]).toEqual([429, '1']);
    expect(await answer.json()).toMatchObject({ error: 'too_many_requests' });
    expect((await ask('/primary', 'GET', right)).status).toBe(200);
    expect((await ask('/failsafe', 'POST', right)).status).not.toBe(429);
    expect(refused).toEqual(['REST: POST reload was refused: too many requests from 127.0.0.1']);
  });

  test('lets nobody guess passwords quickly, and shows none in what it says', async () => {
    const { ask, refused } = await listen(2 * WRONG_PASSWORD_COST);
    const statuses: number[] = [];
    for (const guess of ['admin:tell-nobody', 'root:tell-nobody', 'admin:geheim']) {
      statuses.push((await ask('/reload', 'POST', basic(guess))).status);
    }
    expect(statuses).toEqual([401, 401, 429]);
    expect(refused[0]).toBe('REST: POST reload was refused: not authenticated from 127.0.0.1');
    expect(refused.join()).not.toMatch(/tell-nobody|geheim|admin|root/);
  });
});

test.each([
  ['10.0.0.1', '10.0.0.1'],
  ['::ffff:10.0.0.1', '::ffff:10.0.0.1'],
  ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2::/64'],
  ['2001:db8::5:6', '2001:db8:0:0::/64'],
  ['2001:db8:1::3:4:5:6', '2001:db8:1:0::/64'],
  ['::1', '0:0:0:0::/64'],
  ['::2:3:4:5:6', '0:0:0:2::/64'],
  ['fe80::1%eth0', 'fe80:0:0:0::/64'],
])('%s counts for %s', (address, network) => expect(networkOf(address)).toBe(network));

describe('the oldest connection gives way', () => {
  function scene(mostOfAll: number, mostOfOne: number) {
    const server = new EventEmitter();
    boundConnections(server as Server, mostOfAll, mostOfOne);
    const closed: string[] = [];
    const connect = (remoteAddress: string): Socket => {
      const socket = Object.assign(new EventEmitter(), {
        remoteAddress,
        destroy: () => closed.push(remoteAddress),
      }) as unknown as Socket;
      server.emit('connection', socket);
      return socket;
    };
    return { connect, closed };
  }

  test('to one of the same machine, whichever of its IPv6 addresses it takes', () => {
    const { connect, closed } = scene(100, 2);
    for (const address of ['10.0.0.1', '10.0.0.2', '10.0.0.3']) connect(address);
    const first = connect('fd00::1');
    for (const address of ['fd00::2', 'fd00::3', 'fd00::4']) connect(address);
    expect(closed).toEqual(['fd00::1', 'fd00::2']);
    first.emit('close');
    connect('fd00::5');
    expect(closed).toEqual(['fd00::1', 'fd00::2', 'fd00::3']);
  });

  test('to any where there are too many', () => {
    const { connect, closed } = scene(2, 2);
    connect('10.0.0.1').emit('close');
    for (const address of ['10.0.0.2', '10.0.0.3', '10.0.0.4']) connect(address);
    expect(closed).toEqual(['10.0.0.2']);
  });
});

describe('connections', () => {
  /** The API, and Node's server below it. */
  async function open() {
    const listen = vi.spyOn(Server.prototype, 'listen');
    const api = await serve(primary());
    const server = listen.mock.contexts[0] as Server;
    listen.mockRestore();
    return { api, server };
  }

  test.each(['OPTIONS / HTTP/1.1\r\n\r\n', 'GET /cluster HTTP/1.1\r\n\r\n'])(
    'that do not wait for an answer before the next question are closed: %j',
    async (request) => {
      const { api, server } = await open();
      let requests = 0;
      let asked = 0;
      server.on('request', () => {
        requests += 1;
      });
      api.snapshot = () => {
        asked += 1;
        return primary();
      };
      // What is still unread when it is closed makes it an error on this side.
      await raw(api.port, request.repeat(1000)).catch(() => undefined);
      // Nothing is made of the rest, which would take longer than answers do.
      expect([asked, requests]).toEqual([1, 2]);
    },
  );

  test('that send more than 100 header fields are refused and closed', async () => {
    const { port } = await serve(primary());
    const fields = (count: number): string => `GET /config HTTP/1.1\r\n${'x: y\r\n'.repeat(count)}`;
    expect(await raw(port, `${fields(99)}connection: close\r\n\r\n`)).toMatch(/^HTTP.1.1 200 /);
    expect(await raw(port, `${fields(101)}\r\n`)).toMatch(/^HTTP.1.1 431 .*at most 100/s);
  });

  test('that the system cannot make are said once, and end nothing', async () => {
    const { api, server } = await open();
    for (let time = 0; time < 3; time += 1)
      server.emit('error', Object.assign(new Error('accept ENOMEM'), { code: 'ENOMEM' }));
    expect(api.refusals).toEqual(['REST: a connection failed (ENOMEM) from an unknown address']);
    expect((await fetch(api.url)).status).toBe(200);
  });
});
