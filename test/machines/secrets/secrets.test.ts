import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readValues } from '../../../src/ctl/machines/secret/input.ts';
import type { Cluster } from '../../../src/machines/cluster.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { secretsDuty } from '../../../src/machines/secrets/duty.ts';
import { withChanges } from '../../../src/machines/secrets/secrets.ts';
import { resealSecrets, updateSecrets } from '../../../src/machines/secrets/store.ts';
import type { Terminal } from '../../../src/procedures/terminal.ts';
import { file, folder } from '../../config/files.ts';

const newKey = () =>
  String(
    generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({
      type: 'pkcs8',
      format: 'pem',
    }),
  );

/** Two machines, and the one key of etcd that they share. */
function site() {
  const caKey = newKey();
  const etcd: { value?: string | undefined } = {};
  const machine = () => {
    const layout = layoutOf(folder());
    mkdirSync(layout.tls, { recursive: true });
    writeFileSync(layout.caKey, caKey);
    writeFileSync(layout.tenure, '# edited\ntenure:\n  guard: required\n');
    const replace = async (key: string, _revision: number, values: Record<string, string>) => {
      etcd.value = values[key];
      return true;
    };
    const cluster = {
      machine: { layout, scope: 'shop', cluster: {} },
      read: async () => ({ secrets: etcd.value === undefined ? undefined : { ...etcd } }),
      etcd: { replace },
    } as unknown as Cluster;
    const context = {
      cluster: () => cluster,
      log: () => undefined,
      requestReload: () => undefined,
    };
    const duty = secretsDuty(context);
    return {
      layout,
      cluster,
      // A clock that stands still must not matter.
      set: (values: Record<string, string | null>) =>
        updateSecrets(cluster, (all) => withChanges(all, new Map(Object.entries(values)), 1)),
      round: async () => {
        await duty.follow(await cluster.read());
        const read = (name: string) => [name, readFileSync(join(layout.secrets, name), 'utf8')];
        return Object.fromEntries(readdirSync(layout.secrets).map(read));
      },
    };
  };
  return { etcd, db1: machine(), db2: machine() };
}

it('writes private files, and encrypts their values in etcd', async () => {
  const { etcd, db1, db2 } = site();
  await db1.set({ hook: 'hunter2' });
  expect(await db2.round()).toEqual({ hook: 'hunter2' });
  expect(atob(JSON.parse(String(etcd.value)).data)).not.toMatch(/hook|hunter2/);
  expect(statSync(join(db2.layout.secrets, 'hook')).mode & 0o777).toBe(0o600);
});

it.each([
  ['lost', () => undefined],
  ['restored', (old: string) => old],
  ['overwritten', () => 'text'],
  ['damaged', (old: string) => old.replace('"data":"', '"data":"AAAA')],
])(
  'keeps the latest values when the key is %s, and an outdated machine comes first',
  async (_how, harm) => {
    const { etcd, db1, db2 } = site();
    await db1.set({ key: 'old', gone: 'old' });
    await db2.round();
    const old = String(etcd.value);
    await db1.set({ key: 'new', gone: null });
    await db1.round();
    etcd.value = harm(old);
    expect(await db2.round()).toEqual({ key: 'old', gone: 'old' });
    expect([await db1.round(), await db2.round()]).toEqual([{ key: 'new' }, { key: 'new' }]);
  },
);

it('hides later values from a machine that has only the former CA', async () => {
  const { db1, db2 } = site();
  const next = newKey();
  mkdirSync(db1.layout.nextTls);
  writeFileSync(join(db1.layout.nextTls, 'ca.key'), next);
  await resealSecrets(db1.cluster, next);
  await db1.set({ key: 'new' });
  expect(await db1.round()).toEqual({ key: 'new' });
  await expect(db2.round()).rejects.toThrow('whose key this machine lacks');
});

it('keeps what the operator has put into the directory', async () => {
  const { db1 } = site();
  mkdirSync(db1.layout.secrets);
  for (const name of ['key', 'other']) writeFileSync(join(db1.layout.secrets, name), 'by hand');
  await db1.set({ key: 'new' });
  expect(await db1.round()).toEqual({ key: 'new', 'key.replaced-1': 'by hand', other: 'by hand' });
});

const typing = (text: string) =>
  ({ input: async () => text, secret: async (question: string) => question }) as Terminal;

it('reads values from prompts, standard input and a file of secrets', async () => {
  const values = async (...args: Parameters<typeof readValues>) => [
    ...(await readValues(...args)).values(),
  ];
  expect(await values(typing(''), ['a', 'b'], {}, true)).toEqual(['Value of a', 'Value of b']);
  expect(await values(typing('1\r\n2\n'), ['a', 'b'], {}, false)).toEqual(['1', '2']);
  const secretsFile = file(`# keys\na = !x #y=z\r\nrepo1-storage-ca-file=${file('A\nB\n')}\n`);
  expect(await values(typing(''), [], { secretsFile }, false)).toEqual(['!x #y=z', 'A\nB\n']);
});

it.each([
  [['key=hunter2'], '', {}, 'never from the command line'],
  [['key', 'hunter2'], '', {}, 'never comes from the command line'],
  [['../key'], 'hunter2', {}, 'lower-case letters'],
  [['repo1-s3-secret'], 'hunter2', {}, 'not a secret option'],
  [['repo1-s3-key'], 'hunter2\nstanza=x', {}, 'one line'],
  [['key'], '\n', {}, 'is empty'],
  [[], 'key: hunter2=', { secretsFile: '-' }, 'line 1: expected NAME=VALUE'],
])('refuses %j with the input %j', async (names, text, options, error) => {
  await expect(readValues(typing(text), names, options, false)).rejects.toThrow(
    new RegExp(`^(?!.*hunter2).*${error}`),
  );
});
