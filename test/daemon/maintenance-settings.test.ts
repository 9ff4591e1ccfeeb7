/** The tags that a drain or a running procedure lays over a member's own. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConfig } from '../../src/config/index.ts';
import { DRAINED_TAGS } from '../../src/core/model/drain.ts';
import type { Procedure } from '../../src/core/model/procedure.ts';
import { keepsCopies } from '../../src/core/slots/ownership.ts';
import { Policy } from '../../src/daemon/policy.ts';
import { folder, MINIMAL } from '../config/files.ts';
import { cluster } from '../core/observations.ts';

const drained = (name: string) => cluster({ drained: [{ name, since: null, etcd: [] }] });

function node(tags = '{}'): () => Policy {
  const data = join(folder(), 'data');
  mkdirSync(data);
  const text = `${MINIMAL.replace('/srv/n1/data', data)}tags: ${tags}\n`;
  return () => new Policy(loadConfig(undefined, { PATRONI_CONFIGURATION: text }).config, () => {});
}

it('replaces the tags of a drained member, and restores them', () => {
  const own = { clonefrom: true, failover_priority: 3, sync_priority: 2, zone: 'a' };
  const policy = node(JSON.stringify(own))();
  expect(policy.see(drained('n1'))).toBe(true);
  expect(policy.settings.tags.raw).toEqual({ zone: 'a', ...DRAINED_TAGS });
  expect(policy.settings.tags).toMatchObject({ failoverPriority: 0, syncPriority: 0 });
  expect(policy.see(cluster())).toBe(true);
  expect(policy.settings.tags.raw).toEqual(own);
});

it.each([
  ['{}', true],
  ['{nofailover: true}', false],
])('a drained member with the tags %s keeps its slots as before', (tags, keeps) => {
  const policy = node(tags)();
  policy.see(drained('n1'));
  expect(keepsCopies(policy.settings)).toBe(keeps);
});

it('is still drained after a restart without etcd', async () => {
  const open = node();
  const restarted = async (): Promise<Policy> => {
    const policy = open();
    await policy.loadCache();
    return policy;
  };
  const first = await restarted();
  first.see(drained('n1'));
  await first.persist();
  const second = await restarted();
  expect(second.settings.tags).toMatchObject({ noloadbalance: true, nofailover: true });
  second.see(cluster());
  await second.persist();
  expect((await restarted()).settings.tags.raw).toEqual({});
});

it('leaves a drained upstream, and keeps its slot whatever member_slots_ttl says', () => {
  const policy = node('{replicatefrom: n2}')();
  const config = { kind: 'valid', values: { member_slots_ttl: 0 }, modRevision: 9 } as const;
  policy.see({ ...drained('n2'), config });
  expect(policy.settings).toMatchObject({ memberSlotsTtlMs: 1_800_000, tags: { nosync: false } });
  expect(policy.settings.tags.replicatefrom).toBeNull();
  policy.see(cluster({ config }));
  expect(policy.settings).toMatchObject({ memberSlotsTtlMs: 0, tags: { replicatefrom: 'n2' } });
});

it.each([
  ['n1', 7, { noloadbalance: true }],
  ['n1', null, {}],
  ['n2', 7, {}],
])('a procedure without reads on %s and the heartbeat %s gives %o', (name, heartbeat, raw) => {
  const policy = node()();
  policy.see(cluster({ procedure: { withoutReads: name, heartbeat } as Procedure }));
  expect(policy.settings.tags.raw).toEqual(raw);
});
