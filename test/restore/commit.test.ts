/** The transaction of a restore in place, over a store in memory. n1 leads and has stopped; n2 is the source. */
import { describe, expect, it, vi } from 'vitest';
import { commitStopped, switchWithoutLeader } from '../../src/restore/commit.ts';
import type { Context } from '../../src/restore/context.ts';
import type { Work } from '../../src/restore/record.ts';
import { ClusterStore } from '../../src/store/cluster.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';
import { PREVIEW, SWITCHED, SYSTEM } from './records.ts';

const CALL = { timeoutMs: 1000 };
const request = { ...PREVIEW, phase: 'prepared' } as const;

async function prepared(changes: Partial<Context> = {}) {
  const clock = new ManualClock();
  const raw = new MemoryStore(clock).client();
  const store = new ClusterStore(raw, {
    namespace: 'service',
    scope: 's',
    clock,
    retryTimeoutMs: 1000,
  });
  const put = (key: string, value: string, lease: { leaseId?: string } = {}) =>
    raw.transact([], [{ put: `/service/s/${key}`, value, ...lease }], [], CALL);
  const [{ leaseId: first }, { leaseId }] = [
    await store.grantLease(30),
    await store.grantLease(300),
  ];
  await put('initialize', SYSTEM);
  await put('leader', 'n1', { leaseId: first });
  await put('members/n2', '{"api_url":"http://n2:8008/patroni"}', { leaseId });
  await put('sync', '{"leader":"n1","sync_standby":"n2,n3"}');
  await put('status', '{"optime":9000}');
  await put('tenure/timeline', '[[1,"n1"]]');
  await store.restore.replace({ request }, 0);
  const wait = async (ms: number) => clock.advance(ms);
  const context = {
    name: 'n1',
    store,
    parts: {
      clock: { now: () => clock.now(), wall: () => clock.wall(), wait },
      log: () => undefined,
    },
    settings: () => ({ ttlMs: 30_000 }),
    holdsLeaderKey: () => true,
    expectRestore: vi.fn(),
    hasFailsafePromise: () => false,
    answers: async () => true,
    ...changes,
  } as unknown as Context;
  return {
    clock,
    raw,
    store,
    put,
    leaseId,
    work: { context, signal: new AbortController().signal } as Work,
  };
}

describe('the commit of a restore in place', () => {
  it('lets later failovers be recorded', async () => {
    const { store, work } = await prepared();
    await commitStopped(work, request);
    await store.read();
    await store.failovers.replace('[]', SYSTEM);
    await store.read();
    expect(store.failovers.value).toBe('[]');
  });

  it('rewinds no keeper', async () => {
    const { store, work } = await prepared();
    await commitStopped(work, { ...request, keepers: ['n3'], rewinds: ['n1', 'n4'] });
    expect((await store.read()).restore?.last?.rewinds).toEqual(['n4']);
  });

  it('lets the keepers of the plan keep their data after a change of the leader', async () => {
    const { store, work } = await prepared();
    await commitStopped(work, { ...request, keepers: ['n3'] });
    expect((await store.read()).restore?.last?.keepers).toEqual(['n1', 'n3']);
  });

  it('elects the source alone, and locks out earlier releases', async () => {
    const { raw, store, leaseId, work } = await prepared();
    expect(await commitStopped(work, request)).toBe(true);
    expect(work.context.expectRestore).toHaveBeenLastCalledWith(true);
    expect(await store.read()).toMatchObject({
      leader: { name: 'n2', leaseId },
      sync: { leader: 'n2', standbys: [] },
      status: { optime: null },
      initialize: { systemIdentifier: SYSTEM },
      timelines: {
        claims: [
          [1, 'n1'],
          [12, 'n2'],
        ],
      },
      restore: { last: { keepers: ['n1'], served: false } },
    });
    const { kvs } = await raw.range('/service/s/initialize', CALL);
    expect(kvs[0]?.value).toBe(`0${SYSTEM}`);
  });

  it.each(['leader', 'tenure/timeline', 'tenure/restore'])(
    'fails after a change of %s',
    async (key) => {
      const { store, put } = await prepared();
      const seen = await store.read();
      await put(key, '[]');
      expect(await store.restore.commit(SWITCHED, seen)).toBe(false);
    },
  );

  it('is withdrawn if the source does not answer, or failovers have reached its timeline', async () => {
    const [silent, overtaken] = [await prepared({ answers: async () => false }), await prepared()];
    await overtaken.put('tenure/timeline', '[[12,"n1"]]');
    for (const { store, work } of [silent, overtaken]) {
      expect(await commitStopped(work, request)).toBe(false);
      expect(await store.read()).toMatchObject({
        leader: { name: 'n1' },
        restore: { request: { phase: 'preview' } },
      });
    }
  });

  it.each([false, true])(
    'lets the primary start again only if a lost transaction is void (applied: %s)',
    async (applied) => {
      const { store, work } = await prepared();
      const commit = store.restore.commit.bind(store.restore);
      let arrive = async () => true;
      store.restore.commit = async (...args) => {
        arrive = () => commit(...args);
        if (applied) await arrive();
        throw new Error('no answer');
      };
      expect(await commitStopped(work, request)).toBe(applied);
      expect(work.context.expectRestore).toHaveBeenLastCalledWith(applied);
      expect(await arrive()).toBe(false);
    },
  );

  it.each([
    [0, 30_000],
    [50_000, 50_000],
  ])(
    'waits out a deleted leader key and a failsafe promise of %d ms',
    async (promisedMs, waitedMs) => {
      const hasFailsafePromise = (): boolean => clock.now() - began < promisedMs;
      const { clock, raw, store, work } = await prepared({ name: 'n2', hasFailsafePromise });
      const began: number = clock.now();
      await raw.transact([], [{ delete: '/service/s/leader' }], [], CALL);
      await switchWithoutLeader(work, request);
      expect([clock.now() - began, (await store.read()).leader?.name]).toEqual([waitedMs, 'n2']);
    },
  );
});

it('keeps the lost logical slots in /status, so that the new leader does not create them', async () => {
  const logicalSlots = [{ name: 'feed', database: 'app', plugin: 'pgoutput' }];
  const { store } = await prepared();
  expect(await store.restore.commit(SWITCHED, await store.read(), logicalSlots)).toBe(true);
  expect((await store.read()).status).toMatchObject({ optime: null, slots: { feed: 0 } });
});
