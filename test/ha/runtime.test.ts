/** What the running daemon does when its configuration changes. */
import { expect, it } from 'vitest';
import { check } from '../../src/api/health.ts';
import type { HintListener, Postgres } from '../../src/postgres/postgres.ts';
import { ClusterStore } from '../../src/store/cluster.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';
import { runtimeOf } from '../support/runtimes.ts';

/** n1 runs as a primary in pause; its leader key is on the lease that a Patroni had. */
async function scene({ away = false, failures = 1, sql = given.primarySql() } = {}) {
  const clock = new ManualClock();
  const client = new MemoryStore(clock).client();
  const store = new ClusterStore(client, {
    namespace: 'service',
    scope: 'demo',
    clock,
    retryTimeoutMs: 10_000,
  });
  const timeoutMs = 100;
  await client.grant('4711', 30, { timeoutMs });
  const leader = { put: '/service/demo/leader', value: 'n1', leaseId: '4711' };
  const initialize = { put: '/service/demo/initialize', value: given.SYSTEM };
  await client.transact([], [initialize, leader], [], { timeoutMs });
  const stops: string[] = [];
  const listeners: HintListener[] = [];
  let configured = 0;
  let facts = given.running(sql);
  let starting: AbortSignal | undefined;
  const crash = (): void => {
    facts = given.stopped('in production');
  };
  const nothing = async (): Promise<void> => undefined;
  const postgres = {
    observe: async () => facts,
    start: (...[, , , , signal]: Parameters<Postgres['start']>) => {
      starting = signal;
      return new Promise(() => undefined);
    },
    onHint: (listener: HintListener) => listeners.push(listener),
    configure: async () => {
      configured += 1;
      if (configured > 1 && configured <= 1 + failures) throw new Error('the disk is full');
    },
    slots: nothing,
    checkpoint: nothing,
    stop: (mode: string) => {
      stops.push(mode);
      return new Promise(() => undefined);
    },
    signalStop: () => stops.push('signal'),
    history: async () => ({ entries: [], writtenAt: null }),
    freezeEverything: () => ({ signalled: 9 }),
    killEverything: () => ({ signalled: stops.push('kill') }),
  };
  const policy = {
    settings: given.settings(),
    server: {},
    initialConfig: {},
    see: () => {
      const news = policy.next !== policy.settings;
      policy.settings = policy.next;
      return news;
    },
    next: given.settings({ paused: true }),
  };
  const warnings: string[] = [];
  const say = (level: string, text: string): void => {
    if (level === 'warning') warnings.push(text);
  };
  const runtime = runtimeOf({ clock, store, postgres, policy }, say);
  // The copy of /config is read after the runtime has been constructed.
  policy.settings = policy.next;
  if (away) client.fault = () => 'refused connection';
  const pass = async (ms: number): Promise<void> => {
    for (let gone = 0; gone < ms; gone += 50) {
      clock.advance(50);
      for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await runtime.observeAtStartup();
  runtime.run().catch(() => undefined); // the test never stops it
  const counts = { configured: () => configured, starting: () => starting };
  return { clock, client, runtime, policy, pass, stops, warnings, crash, listeners, ...counts };
}

it('at the end of a pause, one failed query for the lease does not stop the primary', async () => {
  const { clock, client, runtime, policy, pass, stops } = await scene();
  await pass(12_000);
  expect(runtime.status.snapshot().cluster?.leader?.leaseId).toBe('4711');
  client.fault = (call) => (call === 'timeToLive' ? 'refused connection' : null);
  policy.next = given.settings();
  runtime.hint('the pause is over');
  await pass(1000);
  expect(policy.settings.paused).toBe(false);
  client.fault = () => null;
  await pass(30_000);
  expect(stops).toEqual([]);
  expect(runtime.status.snapshot().leaderDeadline).toBeGreaterThan(clock.now());
});

it('a start as primary is cancelled when the lease expires meanwhile', async () => {
  const { client, runtime, policy, pass, crash, starting } = await scene();
  await pass(12_000);
  policy.next = given.settings();
  runtime.hint('the pause is over');
  await pass(15_000);
  crash();
  runtime.hint('PostgreSQL has ended');
  await pass(1000);
  expect(starting()?.aborted).toBe(false);
  client.fault = () => 'refused connection';
  await pass(30_000);
  expect(starting()?.aborted).toBe(true);
});

it.each([
  [undefined, 'running', 200],
  ['session-end', 'crashed', 503],
  ['postmaster-exit', 'crashed', 503],
] as const)('after a hint with the code %s, the member is %s', async (code, state, status) => {
  const { runtime, pass, listeners } = await scene();
  await pass(1000);
  for (const listener of listeners) listener('an event', code);
  const snapshot = runtime.status.snapshot();
  expect(snapshot.state).toBe(state);
  expect(check('/primary', new URLSearchParams(), snapshot)).toBe(status);
});

it('a reload that could not be applied is applied by the next HA cycle', async () => {
  const { runtime, pass, configured } = await scene();
  await pass(1000);
  expect(configured()).toBe(1);
  expect(await runtime.applyPolicy()).toBe(false);
  runtime.hint('reload');
  await pass(1000);
  expect(configured()).toBe(3);
});

it('on a full disk new settings are retried at intervals, and the error is logged once', async () => {
  const { runtime, policy, pass, configured, warnings } = await scene({ failures: 1000 });
  await pass(1000);
  policy.next = given.settings({ paused: true, loopWaitMs: 9000 });
  runtime.hint('/config was changed');
  await pass(20_000);
  expect(configured()).toBeGreaterThan(5);
  expect(configured()).toBeLessThan(20);
  const applying = warnings.filter((text) => text.startsWith('could not apply'));
  expect(applying).toEqual(['could not apply the configuration: the disk is full']);
});

it('an unused slot that retains WAL is logged once, before the disk is full', async () => {
  const slot = { name: 'barman', type: 'physical', active: false, restartLsn: 0x5000 } as const;
  const sql = given.primarySql({ currentLsn: 2 * 1024 ** 3, slots: [slot] });
  const { pass, warnings } = await scene({ sql });
  await pass(20_000);
  const said = warnings.filter((text) => text.includes('replication slot barman'));
  expect(said).toEqual([expect.stringContaining('of WAL (from 0/5000)')]);
});

it('C-3.2: in pause a primary stays one for balancers when its daemon is started while etcd is away', async () => {
  const { runtime, pass } = await scene({ away: true });
  for (const ms of [0, 5000]) {
    await pass(ms);
    const snapshot = runtime.status.snapshot();
    expect(snapshot).toMatchObject({ paused: true, cluster: null });
    expect(check('/primary', new URLSearchParams(), snapshot)).toBe(200);
  }
});

it('a server with unknown state is probed when it is promoted, not when the job ends', async () => {
  const clock = new ManualClock();
  const client = new MemoryStore(clock).client();
  const options = { namespace: 'service', scope: 'demo', clock, retryTimeoutMs: 10_000 };
  const initialize = { put: '/service/demo/initialize', value: given.SYSTEM };
  await client.transact([], [initialize], [], { timeoutMs: 100 });
  let facts = given.running(given.standbySql());
  let writable: ((timeline: number) => void) | undefined;
  const nothing = async (): Promise<void> => undefined;
  const postgres = {
    observe: async () => facts,
    onHint: () => undefined,
    configure: nothing,
    slots: nothing,
    follow: nothing,
    askUpstream: () => Promise.reject(new Error('connect ECONNREFUSED')),
    promote: (...[, , , onWritable]: Parameters<Postgres['promote']>) => {
      writable = onWritable;
      return new Promise(() => undefined);
    },
  };
  const policy = { settings: given.settings(), server: {}, initialConfig: {}, see: () => false };
  const store = new ClusterStore(client, options);
  const runtime = runtimeOf({ clock, store, postgres, policy });
  await runtime.observeAtStartup();
  runtime.run().catch(() => undefined); // the test never stops it
  const turns = async (): Promise<void> => {
    for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  };
  for (let gone = 0; gone < 60_000 && writable === undefined; gone += 50) {
    clock.advance(50);
    await turns();
  }
  facts = { ...facts, sql: { known: false, why: 'no answer in time' } };
  await runtime.freshen();
  facts = given.running(given.primarySql());
  writable?.(2);
  await turns();
  expect(check('/primary', new URLSearchParams(), runtime.status.snapshot())).toBe(200);
});

it('deletes the records of takeovers whose window has passed', async () => {
  const { client, runtime, pass } = await scene();
  const records = [5000, 5000, 90_000].map((ms, index) => ({
    put: `/service/demo/tenure/takeovers/${index + 1}`,
    value: JSON.stringify({ from: 'n2', to: 'n1', window_ms: ms }),
  }));
  await client.transact([], records, [], { timeoutMs: 100 });
  await pass(45_000);
  expect(runtime.status.snapshot().cluster?.takeovers).toMatchObject([{ timeline: 3 }]);
});
