/** What a daemon leaves unchanged on a running standby whose cluster is unknown to etcd. */
import { expect, it } from 'vitest';
import type { PostgresFacts } from '../../src/core/model/model.ts';
import { ClusterStore } from '../../src/store/cluster.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';
import { runtimeOf } from '../support/runtimes.ts';

/** n1 has just been started, and etcd is empty. */
async function scene(facts: PostgresFacts) {
  const clock = new ManualClock();
  const client = new MemoryStore(clock).client();
  const names = { namespace: 'service', scope: 'demo' };
  const store = new ClusterStore(client, { ...names, clock, retryTimeoutMs: 10_000 });
  let configured = 0;
  const postgres = {
    observe: async () => facts,
    onHint: () => undefined,
    configure: async () => {
      configured += 1;
    },
    slots: async () => undefined,
    follow: async () => true,
    askUpstream: () => Promise.reject(new Error('nobody')),
  };
  const policy = { settings: given.settings(), server: {}, initialConfig: {}, see: () => false };
  const runtime = runtimeOf({ clock, store, postgres, policy });
  await client.grant('7', 60, { timeoutMs: 100 });
  await runtime.observeAtStartup();
  runtime.run().catch(() => undefined); // the test never stops it
  const pass = async (ms: number): Promise<void> => {
    for (let gone = 0; gone < ms; gone += 50) {
      clock.advance(50);
      for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  const put = async (key: string, value: string): Promise<void> => {
    const change = {
      put: `/service/demo/${key}`,
      value,
      ...(key === 'leader' && { leaseId: '7' }),
    };
    await client.transact([], [change], [], { timeoutMs: 100 });
    runtime.hint('a key was written');
  };
  return { runtime, pass, put, configured: () => configured };
}

it('keeps the settings of a standby, which name its upstream, until its primary is known', async () => {
  const { runtime, pass, put, configured } = await scene(given.running(given.standbySql('n2')));
  await pass(5000);
  expect(await runtime.applyPolicy(), 'a reload').toBe(false);
  await pass(5000);
  expect(configured()).toBe(0);
  await put('leader', 'n2');
  await pass(1000);
  expect(runtime.status.snapshot().cluster?.leader?.name).toBe('n2');
  expect(configured(), 'a leader that may be of another cluster').toBe(0);
  await put('initialize', given.SYSTEM);
  await pass(1000);
  expect(configured()).toBe(1);
});

it('applies the settings to a primary, which defines the cluster', async () => {
  const { pass, configured } = await scene(given.running(given.primarySql()));
  await pass(1000);
  expect(configured()).toBe(1);
});
