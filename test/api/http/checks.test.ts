/** Health checks past the framework, and those that wait for a promotion. */
import { connect } from 'node:net';
import { expect, test } from 'vitest';
import type { ClusterView } from '../../../src/core/model/model.ts';
import type { Snapshot } from '../../../src/status/status.ts';
import { listen, Scene } from '../operating.ts';
import { opened, raw, serve } from '../serving.ts';
import {
  NOW,
  postgres,
  primary,
  primarySql,
  replica,
  replicaSql,
  settings,
  tags,
  view,
} from '../snapshots.ts';

const nofailover = tags({ nofailover: true });

const promoting = (change: Partial<Snapshot> = {}): Snapshot =>
  primary({ role: 'replica', postgres: postgres(replicaSql()), ...change });

async function scene(snapshot: Snapshot) {
  const made = new Scene();
  made.snapshot = snapshot;
  const { port } = await listen(made);
  return { made, url: `http://127.0.0.1:${port}`, port };
}

/** Until so many wait for something to change. */
async function held(made: Scene, url: string, count = 1): Promise<void> {
  while (made.listeners !== count) await fetch(`${url}/liveness`);
}

test.each(['GET', 'HEAD', 'OPTIONS'])(
  '%s /primary waits for the end of a promotion',
  async (method) => {
    const { made, url } = await scene(promoting());
    const answer = fetch(`${url}/primary`, { method });
    await held(made, url);
    made.snapshot = primary();
    made.change({});
    expect((await answer).status).toBe(200);
  },
);

/** A standby that was asked for, or is free to race. */
const candidate = (cluster: Partial<ClusterView>, change: Partial<Snapshot> = {}): Snapshot =>
  replica({ cluster: view(cluster), ...change });
const request = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 20 };
const vacant = { leaderlessSince: NOW - 100 };

test.each([
  ['a switchover to it', candidate({ failover: request })],
  ['a switchover to whoever is best', candidate({ failover: { ...request, candidate: null } })],
  ['a key that is free', candidate({ leader: null }, vacant)],
])('/primary waits from the first sign on: %s', async (_what, snapshot) => {
  const { made, url } = await scene(snapshot);
  const answer = fetch(`${url}/primary`);
  await held(made, url);
  made.snapshot = primary();
  made.change({});
  expect((await answer).status).toBe(200);
});

const mute = postgres(primarySql(), { sql: { known: false, why: 'it has ended' } });
test.each([
  ['after a crash', { state: 'crashed' }],
  ['while it starts', { state: 'starting' }],
  ['during a restart', { state: 'restarting' }],
] as const)('/primary waits for a leader that comes back in place: %s', async (_what, change) => {
  const { made, url } = await scene(primary({ postgres: mute, ...change }));
  // Who has it for the primary hears at once that it is none: clients would only keep it from coming back.
  expect((await fetch(`${url}/primary`)).status).toBe(503);
  const answer = fetch(`${url}/primary`);
  await held(made, url);
  made.snapshot = primary();
  made.change({});
  expect((await answer).status).toBe(200);
});

test('whoever has waited until it leads has it for the primary: of a crash it hears at once', async () => {
  const { made, url } = await scene(promoting());
  const answer = fetch(`${url}/primary`);
  await held(made, url);
  made.snapshot = primary();
  made.change({});
  expect((await answer).status).toBe(200);
  made.snapshot = primary({ postgres: mute, state: 'crashed' });
  const { listened } = made;
  expect((await fetch(`${url}/primary`)).status).toBe(503);
  expect(made.listened).toBe(listened);
});

test.each([
  ['a promotion that was given up', promoting({ leaderDeadline: null })],
  ['a lease that has run out', promoting({ leaderDeadline: NOW - 1 })],
])('%s ends the wait with 503', async (_what, after) => {
  const { made, url } = await scene(promoting());
  const answer = fetch(`${url}/primary`);
  await held(made, url);
  made.snapshot = after;
  made.change({});
  expect((await answer).status).toBe(503);
});

test('a promotion that takes long: 503 in the end, and nothing is left behind', async () => {
  const { made, url } = await scene(promoting());
  expect((await fetch(`${url}/primary`)).status).toBe(503);
  expect(made.listeners).toBe(0);
});

test('whoever does not wait leaves nothing behind', async () => {
  const { made, url, port } = await scene(promoting());
  const socket = connect(port, '127.0.0.1');
  socket.write('OPTIONS /primary HTTP/1.0\r\n\r\n');
  await held(made, url);
  socket.destroy();
  await held(made, url, 0);
});

test('only so many wait', async () => {
  const { made, url, port } = await scene(promoting());
  const sockets = Array.from({ length: 100 }, () => connect(port, '127.0.0.1'));
  for (const socket of sockets) socket.write('GET /primary HTTP/1.1\r\nHost: a\r\n\r\n');
  await held(made, url, 100);
  expect((await fetch(`${url}/primary`)).status).toBe(503);
  expect(made.listeners).toBe(100);
  for (const socket of sockets) socket.destroy();
});

test.each([
  ['/replica', promoting({ leaderDeadline: null })],
  ['/replica', promoting({ state: 'starting' })],
  ['/primary', replica()],
  ['/primary', promoting({ paused: true, cluster: null })],
  ['/primary', promoting({ postgres: postgres(primarySql(), { doorShut: true }) })],
  ['/primary', primary({ postgres: mute, state: 'crashed', leaderDeadline: null })],
  ['/primary', primary({ postgres: mute, state: 'crashed', paused: true })],
  ['/primary', primary({ postgres: mute, state: 'start failed' })],
  ['/primary', primary({ postgres: mute, state: 'stopping' })],
  ['/replica', primary({ postgres: mute, state: 'starting' })],
  ['/sync', promoting()],
  ['/replica', candidate({ failover: request })],
  ['/primary', candidate({ failover: { ...request, candidate: 'n3' } })],
  ['/primary', candidate({ failover: { ...request, scheduledAt: '2036-01-01T00:00:00Z' } })],
  ['/primary', candidate({ leader: null }, { leaderlessSince: NOW - 5000 })],
  ['/primary', candidate({ leader: null }, { ...vacant, paused: true })],
  [
    '/primary',
    candidate({ leader: null }, { ...vacant, settings: settings({ tags: nofailover }) }),
  ],
])('%s does not wait where nobody is promoted, or nothing would change', async (path, snapshot) => {
  const { made, url } = await scene(snapshot);
  await fetch(url + path);
  expect(made.listeners).toBe(0);
  expect(made.listened).toBe(0);
});

test('the end of the server is the end of the wait', async () => {
  const { made, port } = await scene(promoting());
  const answer = raw(port, 'GET /primary HTTP/1.1\r\nHost: a\r\n\r\n');
  const url = `http://127.0.0.1:${port}`;
  await held(made, url);
  for (const one of opened.splice(0)) await one.close();
  expect(await answer).toMatch(/^HTTP\/1.1 503/);
});

/** What is sent besides the date. */
const plain = (text: string) =>
  text
    .split('\r\n')
    .filter((line) => !/^date:/i.test(line))
    .map((line) => line.replace(/^[^ ]+:/, (name) => name.toLowerCase()))
    .toSorted()
    .join('\n');

test.each(['GET', 'HEAD', 'OPTIONS'])(
  '%s gives the same answer with the framework and without',
  async (method) => {
    const { port } = await serve(primary());
    const ask = (path: string) =>
      raw(port, `${method} ${path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`);
    // What is encoded goes through the framework.
    expect(plain(await ask('/primary?lag=1'))).toBe(plain(await ask('/primary?lag=%31')));
  },
);

test('with the headers of the configuration', async () => {
  const made = new Scene();
  made.snapshot = primary();
  const { ask } = await listen(made, { headers: () => ({ 'x-own': 'yes' }) });
  expect((await ask('GET', '/primary')).headers.get('x-own')).toBe('yes');
});

test('/primary?watch waits on any standby, and reports the timeline after the promotion', async () => {
  const { made, url } = await scene(replica());
  const answer = fetch(`${url}/primary?watch`, { method: 'OPTIONS' });
  await held(made, url);
  made.change({});
  expect(made.listeners).toBe(1);
  made.snapshot = primary({ postgres: postgres(primarySql({ timeline: 7 })) });
  made.change({});
  for (const { status, headers } of [await answer, await fetch(`${url}/primary?watch=1`)])
    expect([status, headers.get('tenure-timeline')]).toEqual([200, '7']);
  expect((await fetch(`${url}/primary`)).headers.has('tenure-timeline')).toBe(false);
});
