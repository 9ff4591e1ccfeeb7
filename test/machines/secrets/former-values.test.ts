/** What `tenurectl secret` keeps of a value that it replaces or removes. The secrets are in memory. */
import { beforeEach, expect, it, vi } from 'vitest';
import { changeSecrets } from '../../../src/ctl/machines/secret/commands.ts';
import type { Cluster } from '../../../src/machines/cluster.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import type { Secrets } from '../../../src/machines/secrets/secrets.ts';
import { Person } from '../../ctl/scene.ts';

const store = vi.hoisted(() => ({
  secrets: [] as Secrets,
  snapshot: { view: { config: { kind: 'valid', values: {} } }, registry: { machines: [] } },
}));
vi.mock('../../../src/machines/secrets/store.ts', () => ({
  openSecrets: async () => store,
  updateSecrets: async (_: unknown, change: (all: Secrets, snapshot: unknown) => Secrets) => {
    store.secrets = await change(store.secrets, store.snapshot);
  },
}));
vi.mock('../../../src/config/load.ts', () => ({ loadConfig: () => ({ config: { tenure: {} } }) }));
vi.mock('../../../src/config/cluster-backup.ts', () => ({
  withClusterBackup: (config: unknown) => config,
}));

const cluster = {
  machine: { layout: layoutOf('/nonexistent'), witness: false },
  read: async () => store.snapshot,
} as unknown as Cluster;

async function change(name: string, value: string | null, force = false): Promise<string> {
  const person = new Person();
  await changeSecrets(person, cluster, new Map([[name, value]]), force);
  return person.output;
}

const values = () =>
  Object.fromEntries(store.secrets.flatMap(({ name, value }) => (value ? [[name, value]] : [])));

beforeEach(() => {
  store.secrets = [];
});

it('keeps the last value that it has replaced or removed, until that is removed too', async () => {
  await change('hook', 'first');
  expect(await change('hook', 'second')).toContain('tenurectl secret remove replaced-hook');
  await change('hook', 'second');
  expect(values()).toEqual({ hook: 'second', 'replaced-hook': 'first' });
  await change('hook', null);
  expect(values()).toEqual({ 'replaced-hook': 'second' });
  await change('replaced-hook', null);
  expect(values()).toEqual({});
});

it('gives up a value that it has no room to keep only with --force', async () => {
  const [first, second] = ['a'.repeat(40_000), 'b'.repeat(40_000)];
  await change('large', first);
  await expect(change('large', second)).rejects.toThrow('add --force to give that value up');
  expect(values()).toEqual({ large: first });
  expect(await change('large', second, true)).not.toContain('former value');
  expect(values()).toEqual({ large: second });
});

it('gives up a former passphrase only with --force', async () => {
  await change('repo1-cipher-pass', 'old');
  await change('repo1-cipher-pass', 'new', true);
  const [former = ''] = Object.keys(values());
  const both = { [former]: 'old', 'repo1-cipher-pass': 'new' };
  expect(values()).toEqual(both);
  for (const value of ['other', null])
    await expect(change(former, value)).rejects.toThrow('add --force to give them up');
  expect(values()).toEqual(both);
  await change(former, null, true);
  expect(values()).toEqual({ 'repo1-cipher-pass': 'new' });
});
