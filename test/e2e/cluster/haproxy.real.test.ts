/** The shipped HAProxy configurations, on each version of HAProxy that is available. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { listen, Scene } from '../../api/operating.ts';
import { postgres, primary, primarySql, replica } from '../../api/snapshots.ts';
import { Random } from '../../sim/random.ts';
import { Authority } from '../../support/lab/certificates.ts';
import {
  type Backend,
  HAPROXY_PROGRAMS,
  HAProxy,
  type HAProxyOptions,
  type ProxyPorts,
} from '../../support/lab/haproxy.ts';
import { Lab, waitFor } from '../../support/lab/index.ts';

vi.setConfig({ testTimeout: 60_000 });

const DEADLINE_MS = 20_000;
const CANCEL_CODE = Buffer.from('04d2162e', 'hex');
const ignore = (): void => undefined;
let lab: Lab;
beforeEach(() => {
  lab = Lab.open();
});
const proxies: HAProxy[] = [];
afterEach(async () => {
  const logs = proxies.splice(0).map(({ process }) => process.tail(10_000));
  await lab.close();
  // The servers of init are called m1, m2 and so on, so only the address identifies a machine.
  expect(logs.join('').match(/is the primary(?!, at 127\.[\d.]+:\d+).*/g)).toBeNull();
  // HAProxy goes on after an error in the script.
  expect(logs.join('').match(/.*(?<!changed from )\bh?lua\b.*/gi)).toBeNull();
});

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** In place of PostgreSQL, a server that answers every message with the node's name. */
async function backend(name: string, restPort: number) {
  const cancels: Buffer[] = [];
  const server = createServer((socket) =>
    socket.on('error', ignore).on('data', (data: Buffer) => {
      if (!data.includes(CANCEL_CODE)) return void socket.write(name);
      cancels.push(data);
      socket.end();
    }),
  );
  const clientPorts: (number | undefined)[] = [];
  server.on('connection', ({ remotePort }) => clientPorts.push(remotePort));
  return { name, restPort, postgresPort: await portOf(server), cancels, clientPorts };
}

/** A node whose answers to primary checks the test controls. Like Patroni, it may report no timeline. */
async function member(name: string, status: number | 'silent' | 'reset', timeline?: number) {
  const checks = { status, timeline, received: 0, toLose: 0, reads: '', asReplica: 503 };
  const rest = createHttpServer(({ url }, response) => {
    if (!url?.startsWith('/primary')) return void response.writeHead(checks.asReplica).end();
    if (checks.reads !== '') response.setHeader('tenure-reads', checks.reads);
    checks.received += 1;
    if (checks.timeline !== undefined) response.setHeader('tenure-timeline', checks.timeline);
    if (checks.toLose > 0) checks.toLose -= 1;
    else if (checks.status === 'reset') response.destroy();
    else if (checks.status !== 'silent') response.writeHead(checks.status).end();
  });
  return Object.assign(checks, await backend(name, await portOf(rest)));
}

async function moreChecks(node: { readonly received: number }, count: number): Promise<void> {
  const wanted = node.received + count;
  await waitFor(`${count} more checks`, DEADLINE_MS, () => node.received >= wanted);
}

const open = (proxy: HAProxy, port: keyof ProxyPorts = 'primary'): Socket =>
  connect(proxy.ports[port], '127.0.0.1').on('error', ignore).resume();

/** The node at the other end; null if HAProxy closes the session. */
function nodeOf(session: Socket): Promise<string | null> {
  return new Promise((resolve) => {
    if (session.closed) resolve(null);
    session.once('data', (name) => resolve(String(name))).once('close', () => resolve(null));
    session.write('a message');
  });
}

async function sessionTo(proxy: HAProxy, name: string): Promise<Socket> {
  await waitFor(
    `${name} alone to be up`,
    DEADLINE_MS,
    async () => String(await proxy.up('primary')) === name,
  );
  return waitFor(`a session to ${name}`, DEADLINE_MS, async () => {
    const session = open(proxy);
    return (await nodeOf(session)) === name ? session : undefined;
  });
}

const closing = (session: Socket) =>
  waitFor('the end of the session', DEADLINE_MS, () => session.closed);

function checksWithTls() {
  const authority = new Authority(lab.path('tls'));
  const { certfile, keyfile } = authority.issue('api');
  const [cert, key] = [readFileSync(certfile), readFileSync(keyfile)];
  const options = { serverOptions: `check-ssl ca-file ${authority.file}` };
  return { tls: { cert, key, verifyClient: 'none' } as const, options };
}

const onTimeline = (timeline: number) => primary({ postgres: postgres(primarySql({ timeline })) });

const COLUMNS = { stot: 7, wretr: 15, lastchg: 23 };

async function statistics(proxy: HAProxy): Promise<string> {
  return (await fetch(`http://127.0.0.1:${proxy.ports.stats}/;csv`)).text();
}

describe.each(HAPROXY_PROGRAMS)('%s', (program) => {
  async function start(backends: readonly Backend[], options?: HAProxyOptions): Promise<HAProxy> {
    const proxy = await HAProxy.start(lab, backends, { ...options, program });
    proxies.push(proxy);
    return proxy;
  }

  it('httpchk.cfg keeps a session through a lost check, and closes it after a demotion', async () => {
    const n1 = await member('n1', 200);
    const proxy = await start([n1], { httpchk: true });
    await moreChecks(n1, 3);
    const session = await sessionTo(proxy, 'n1');
    n1.toLose = 1;
    await moreChecks(n1, 3);
    expect(await nodeOf(session)).toBe('n1');
    n1.status = 503;
    await closing(session);
  });

  it('keeps sessions and holds new ones for 5 s while the daemon is away', async () => {
    const n1 = await member('n1', 200, 1);
    const proxy = await start([n1, await member('n2', 503)]);
    const session = await sessionTo(proxy, 'n1');
    n1.status = 'reset';
    await moreChecks(n1, 10);
    // A client that leaves while it is held is no error.
    open(proxy).end();
    const since = performance.now();
    expect(await nodeOf(open(proxy))).toBeNull();
    expect(proxy.process.tail(10_000)).toContain('holding new connections: n1 fails its check');
    expect(performance.now() - since).toSatisfy((ms: number) => ms > 4900 && ms < 5900);
    n1.status = 200;
    await sessionTo(proxy, 'n1');
    expect(await nodeOf(session)).toBe('n1');
  });

  it.each([
    ['is frozen', 'silent', 9, 10],
    ['is cut off and still answers 200', 200, 9, 10],
    ['is replaced by a node that reports no timeline', 503, 9, undefined],
    ['reported no timeline', 503, undefined, 10],
    ['belonged to a cluster that has been recreated', 'reset', 9, 1],
  ] as const)('moves all clients when the old primary %s', async (_what, status, before, after) => {
    const n1 = await member('n1', 200, before);
    const n2 = await member('n2', 503, after);
    // An overloaded test process must not look like a failure of the new primary.
    const proxy = await start([n1, n2], {
      serverOptions: status === 200 ? 'fall 10' : '',
    });
    const old = await sessionTo(proxy, 'n1');
    n1.status = status;
    n2.status = 200;
    await closing(old);
    const session = await sessionTo(proxy, 'n2');
    await moreChecks(n2, 3);
    for (const one of [session, open(proxy), open(proxy)]) expect(await nodeOf(one)).toBe('n2');
  });

  it.each([
    ['the next primary', 'n2', 10, false],
    ['the same primary', 'n1', 10, false],
    ['the next primary, with the cancel rules', 'n2', 10, true],
    ['the next primary, however many', 'n2', 300, false],
  ])('holds new connections for %s', async (_what, name, count, dropCancels) => {
    const [n1, n2] = [await member('n1', 200, 1), await member('n2', 503, 2)];
    const proxy = await start([await member('n0', 503), n1, n2], { dropCancels });
    await sessionTo(proxy, 'n1');
    n1.status = 503;
    await moreChecks(n1, 4);
    const held = Array.from({ length: count }, () => nodeOf(open(proxy)));
    await moreChecks(n1, 8);
    (name === 'n1' ? n1 : n2).status = 200;
    expect([...new Set(await Promise.all(held))]).toEqual([name]);
  });

  it.each([
    ['maint', null],
    ['drain', 'n1'],
  ])("keeps the operator's state %s, and holds new connections meanwhile", async (state, kept) => {
    const [n1, n2] = [await member('n1', 200, 1), await member('n2', 503, 2)];
    const adminSocket = `${lab.folder}/admin.sock`;
    const proxy = await start([n1, n2], { adminSocket });
    const set = (name: string, to: string) =>
      text(connect(adminSocket).end(`set server primary/${name} state ${to}\n`));
    const session = await sessionTo(proxy, 'n1');
    await set('n1', state);
    await set('n2', state);
    const held = nodeOf(open(proxy));
    await moreChecks(n2, 10);
    expect(await nodeOf(session)).toBe(kept);
    [n1.status, n2.status] = [503, 200];
    await moreChecks(n1, 12);
    await set('n1', 'ready');
    expect(await Promise.race([held, moreChecks(n1, 6)])).toBeUndefined();
    await set('n2', 'ready');
    expect(await held).toBe('n2');
  });

  it('keeps holding while a node is up without a check, as when its name resolves again', async () => {
    const [n1, n2] = [await member('n1', 200, 1), await member('n2', 'silent', 2)];
    const adminSocket = `${lab.folder}/admin.sock`;
    const proxy = await start([n1, n2], { adminSocket });
    const ask = (command: string) => text(connect(adminSocket).end(`${command}\n`));
    await ask('set server leader/n2 state maint');
    await sessionTo(proxy, 'n1');
    n1.status = 503;
    await moreChecks(n1, 25);
    const held = nodeOf(open(proxy));
    await ask('set server leader/n2 state ready');
    await moreChecks(n1, 8);
    n2.status = 200;
    expect(await held).toBe('n2');
  });

  it('retries a refused connection on the next primary, before any check has failed', async () => {
    const [n1, n2] = [await member('n1', 200, 1), await member('n2', 503, 2)];
    const proxy = await start([{ ...n1, postgresPort: await lab.port() }, n2]);
    await moreChecks(n1, 4);
    n1.status = 'silent';
    const held = nodeOf(open(proxy));
    await moreChecks(n2, 10);
    n2.status = 200;
    expect(await held).toBe('n2');
  });

  it('sends no client to a primary that refused one, until it passes a new check', async () => {
    const [n1, n2] = [await member('n1', 200, 1), await member('n2', 503)];
    const postgresPort = await lab.port();
    const proxy = await start([{ ...n1, postgresPort }, n2], { serverOptions: 'fall 10' });
    await moreChecks(n1, 4);
    n1.status = 'silent';
    const refused = nodeOf(open(proxy));
    await moreChecks(n2, 3);
    // PostgreSQL listens during its crash recovery, and rejects logins.
    const server = createServer((socket) =>
      socket.on('error', ignore).write(n1.status === 200 ? 'n1' : 'starting up'),
    ).listen(postgresPort, '127.0.0.1');
    onTestFinished(() => void server.close());
    const later = nodeOf(open(proxy));
    await moreChecks(n2, 8);
    n1.status = 200;
    expect([await refused, await later]).toEqual(['n1', 'n1']);
  });

  it('keeps trying a primary that does not accept a held connection at first', async () => {
    const n1 = await member('n1', 200, 1);
    const postgresPort = await lab.port();
    const proxy = await start([{ ...n1, postgresPort }]);
    await moreChecks(n1, 4);
    const session = open(proxy);
    const answer = nodeOf(session);
    await waitFor('six retries', DEADLINE_MS, async () => {
      const row = /^primary,n1,.*/m.exec(await statistics(proxy));
      return session.closed || Number(row?.[0].split(',')[COLUMNS.wretr]) >= 6;
    });
    const server = createServer((socket) => socket.on('error', ignore).write('n1'));
    server.listen(postgresPort, '127.0.0.1');
    onTestFinished(() => void server.close());
    expect(await answer).toBe('n1');
  });

  it('holds a connection only once if the primary passes its checks and refuses clients', async () => {
    const n1 = await member('n1', 200, 1);
    const proxy = await start([{ ...n1, postgresPort: await lab.port() }]);
    await moreChecks(n1, 4);
    expect(await nodeOf(open(proxy))).toBeNull();
    expect(/^retry,FRONTEND.*/m.exec(await statistics(proxy))?.[0].split(',')[COLUMNS.stot]).toBe(
      '1',
    );
  });

  it('sends a client that the cancel rules have delayed to the present primary only', async () => {
    const [n1, n2] = [await member('n1', 200, 1), await member('n2', 503, 2)];
    const proxy = await start([n1, n2], { dropCancels: true });
    const old = await sessionTo(proxy, 'n1');
    const silent = open(proxy);
    await moreChecks(n2, 2);
    n2.status = 200;
    await closing(old);
    expect(await nodeOf(silent)).toBe('n2');

    const tooLate = open(proxy);
    await moreChecks(n2, 1);
    [n1.status, n2.status] = [503, 503];
    await moreChecks(n2, 5);
    expect(await nodeOf(tooLate)).toBeNull();
  });

  it('sends no client to an unchecked node after a start', async () => {
    const n2 = await member('n2', 'silent', 1);
    const proxy = await start([await member('n1', 'silent'), n2]);
    expect(await nodeOf(open(proxy))).toBeNull();
    n2.status = 200;
    await sessionTo(proxy, 'n2');
  });

  async function startWithReplicas(reads: string) {
    const nodes = [
      await member('n1', 200, 1),
      await member('n2', 503),
      await member('n3', 503),
    ] as const;
    const [n1, n2, n3] = nodes;
    [n1.reads, n2.asReplica, n3.asReplica] = [reads, 200, 200];
    const proxy = await start(nodes);
    await sessionTo(proxy, 'n1');
    /** Where four new sessions lead. */
    const readers = async () =>
      (await Promise.all([1, 2, 3, 4].map(() => nodeOf(open(proxy, 'replicas'))))).sort().join();
    return { nodes, proxy, readers: () => expect.poll(readers, { timeout: DEADLINE_MS }) };
  }

  it("routes reads as the primary's daemon says, and by address without its settings", async () => {
    const { nodes, proxy, readers } = await startWithReplicas('');
    const [n1, n2, n3] = nodes;
    await readers().toMatch(/^(n[23]),\1,\1,\1$/);
    n1.reads = 'spread_reads';
    await readers().toBe('n2,n2,n3,n3');
    const sessions = [open(proxy, 'replicas'), open(proxy, 'replicas')];
    const served = await Promise.all(sessions.map(nodeOf));
    n2.asReplica = 404;
    await readers().toBe('n3,n3,n3,n3');
    n3.asReplica = 404;
    await readers().toBe(',,,');
    n1.reads = 'spread_reads reads_on_primary';
    await readers().toBe('n1,n1,n1,n1');
    expect(await Promise.all(sessions.map(nodeOf))).toEqual(served);

    // A read waits for the next primary, like a write.
    n1.status = 503;
    await moreChecks(n1, 4);
    const held = nodeOf(open(proxy, 'replicas'));
    await moreChecks(n1, 4);
    Object.assign(n2, { status: 200, timeline: 2, reads: n1.reads });
    expect(await held).toBe('n2');
    n3.asReplica = 200;
    await readers().toBe('n3,n3,n3,n3');
  });

  it("logs a client with the address that PostgreSQL sees, if the primary's daemon says so", async () => {
    const { nodes, proxy } = await startWithReplicas('');
    const logged = () => proxy.process.tail(10_000);
    expect(logged()).not.toContain('reaches');
    nodes[0].reads = 'log_connections';
    for (const port of ['primary', 'replicas'] as const)
      await waitFor(`a line for the port ${port}`, DEADLINE_MS, async (seen) => {
        const session = open(proxy, port);
        const name = await nodeOf(session);
        const from = nodes.find((one) => one.name === name)?.clientPorts.at(-1);
        seen(logged());
        return logged().includes(
          `client 127.0.0.1(${session.localPort}) on port ${proxy.ports[port]} reaches 127.0.0.1 from 127.0.0.1(${from})`,
        );
      });
  });

  it('sends a cancel request to every server that may have the session', async () => {
    const { nodes, proxy, readers } = await startWithReplicas('spread_reads');
    await readers().toBe('n2,n2,n3,n3');
    const request = (length: number, claimed = length): Buffer => {
      const bytes = Buffer.alloc(length, length).fill(CANCEL_CODE, 4, 8);
      bytes.writeUInt32BE(claimed);
      return bytes;
    };
    /** Rejects on a reset, which some drivers do not catch. */
    const send = (bytes: Buffer) => {
      const socket = connect(proxy.ports.replicas, '127.0.0.1');
      socket.write(bytes);
      return text(socket);
    };
    const take = () => nodes.map(({ cancels }) => cancels.splice(0));
    const served: (string | null)[] = [];
    // The second has the longer key of protocol 3.2.
    for (const bytes of [request(16), request(44)]) {
      await send(bytes);
      expect(take()).toEqual([[bytes], [bytes], [bytes]]);
      served.push(await nodeOf(open(proxy, 'replicas')));
    }
    expect(served.sort()).toEqual(['n2', 'n3']);
    await send(request(16, 2 ** 31));
    expect(take().flat()).toEqual([]);

    await Promise.all(Array.from({ length: 100 }, () => send(request(16))));
    await waitFor('all requests', DEADLINE_MS, () =>
      nodes.every((one) => one.cancels.length === 100),
    );
    take();

    nodes[1].asReplica = 404;
    await readers().toBe('n3,n3,n3,n3');
    // This client does not wait for the end of the connection.
    const hasty = open(proxy, 'replicas').end(request(16), () => hasty.destroy());
    await waitFor('the request on all servers', DEADLINE_MS, () =>
      nodes.every(({ cancels }) => cancels.length === 1),
    );
  });

  it('sends no read to an unchecked node after a start', async () => {
    const silent = await backend('n1', await portOf(createHttpServer(ignore)));
    const n2 = Object.assign(await member('n2', 503), { asReplica: 200 });
    const proxy = await start([silent, { ...silent, name: 'n3' }, { ...silent, name: 'n4' }, n2], {
      serverOptions: 'inter 1s',
    });
    expect(await nodeOf(open(proxy, 'replicas'))).toBe('n2');
  });

  it('pauses the checks of a starved daemon, and finds it again when it recovers', async () => {
    const { tls, options } = checksWithTls();
    const [n1, n2] = [new Scene(), new Scene()];
    n1.snapshot = onTimeline(1);
    n2.snapshot = onTimeline(2);
    const { port } = await listen(n2, { tls });
    const starved = { answers: false, checkedAt: Number.POSITIVE_INFINITY };
    const listenQueue = createServer((socket) => {
      socket.on('error', ignore);
      starved.checkedAt = performance.now();
      if (starved.answers) socket.pipe(connect(port, '127.0.0.1').on('error', ignore)).pipe(socket);
    });
    const backends = [
      await backend('n1', (await listen(n1, { tls })).port),
      await backend('n2', await portOf(listenQueue)),
    ];
    const proxy = await start(backends, options);
    await sessionTo(proxy, 'n1');
    await waitFor('a pause', DEADLINE_MS, () => performance.now() - starved.checkedAt > 2500);
    starved.answers = true;
    await waitFor('a session to n2', DEADLINE_MS, async () => (await nodeOf(open(proxy))) === 'n2');
  });

  it('follows a takeover through the REST API with TLS', async () => {
    const { tls, options } = checksWithTls();
    const [n1, n2] = [new Scene(), new Scene()];
    n1.snapshot = onTimeline(1);
    n2.snapshot = replica();
    const backends = [
      await backend('n1', (await listen(n1, { tls })).port),
      await backend('n2', (await listen(n2, { tls })).port),
    ];
    const proxy = await start(backends, options);
    const old = await sessionTo(proxy, 'n1');
    await waitFor('a held check', DEADLINE_MS, () => n2.listeners > 0);
    n2.snapshot = onTimeline(2);
    n2.change({});
    await closing(old);
    const session = await sessionTo(proxy, 'n2');
    await waitFor('n1 to pass its checks for two seconds', DEADLINE_MS, async () => {
      const row = /^leader,n1,.*,UP,.*\(timeline 1\)/m.exec(await statistics(proxy));
      return Number(row?.[0].split(',')[COLUMNS.lastchg]) >= 2;
    });
    for (const one of [session, open(proxy)]) expect(await nodeOf(one)).toBe('n2');
  });

  it.each([false, true])(
    'checks of a crashed primary are held only once HAProxy has it down (httpchk.cfg: %s)',
    async (httpchk) => {
      const scene = new Scene();
      scene.snapshot = primary();
      const proxy = await start([await backend('n1', (await listen(scene)).port)], {
        httpchk,
      });
      await waitFor('a passed check', DEADLINE_MS, async () =>
        /^(primary|leader),n1,.*,UP,.*L7OK/m.test(await statistics(proxy)),
      );
      scene.snapshot = primary({ state: 'starting', postgres: null });
      await waitFor('a held check', DEADLINE_MS, () => scene.listeners > 0);
      expect(await proxy.up('primary')).toEqual([]);
    },
  );

  it.each([1])(
    'settles on the one primary after random events (seed %i)',
    async (seed) => {
      const random = new Random(seed);
      const nodes = await Promise.all([1, 2, 3, 4, 5].map((n) => member(`n${n}`, 503)));
      const refusing = Object.assign(await member('n6', 503), { postgresPort: await lab.port() });
      // Its checks, 50 ms apart, pace the events.
      const standby = await member('n7', 503);
      const adminSocket = `${lab.folder}/admin.sock`;
      const proxy = await start([...nodes, refusing, standby], { adminSocket });
      const ask = (command: string) => text(connect(adminSocket).end(`${command}\n`));
      const sessions = new Map<Socket, string | null>();
      const openSessions = (count: number): void => {
        for (const one of Array.from({ length: count }, () => open(proxy)))
          void nodeOf(one).then((name) => sessions.set(one, name));
      };
      let [leader, timeline] = [refusing, 0];
      const moveTo = (node: typeof leader): void => {
        leader.status = random.pick([200, 503, 'silent', 'reset'] as const);
        leader = Object.assign(node, { status: 200, timeline: ++timeline });
      };
      const setSlot = async (name: string): Promise<void> => {
        await ask(`set server leader/${name} state maint; set server primary/${name} state maint`);
        await ask(`set server leader/${name} state ready; set server primary/${name} state ready`);
      };
      const events = [
        () => moveTo(random.pick(nodes)),
        () => moveTo(random.pick(nodes)),
        () => moveTo(refusing),
        () => Object.assign(leader, { status: random.pick([200, 503, 'silent', 'reset']) }),
        () => setSlot(random.pick(nodes).name),
        () => openSessions(120),
      ];
      for (let burst = 0; burst < 8; burst += 1) {
        for (let step = 0; step < 8; step += 1) {
          await random.pick(events)();
          openSessions(1);
          await moreChecks(standby, random.pick([0, 1, 1, 2, 4]));
        }
        if (burst === 3) {
          for (const node of [...nodes, refusing]) node.status = 503;
          await moreChecks(standby, 110);
        }
        moveTo(random.pick(nodes));
        const kept = await sessionTo(proxy, leader.name);
        await waitFor("the end of the others' sessions", 3000, () =>
          [...sessions].every(([one, name]) => one.closed || name === leader.name),
        );
        await moreChecks(standby, 10);
        expect(await nodeOf(kept)).toBe(leader.name);
        expect([...sessions.values()]).not.toContain(standby.name);
        for (const one of sessions.keys()) one.destroy();
        sessions.set(kept, leader.name);
      }
    },
    180_000,
  );
});
