/** Spoils the files of a running machine, which would show only at its next start. */
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { editYaml } from '../../src/machines/settings.ts';
import { findProgram } from '../../src/machines/system/programs.ts';
import { createKey } from '../../src/machines/tls/certificates.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { PATIENTLY } from '../machines/etcd/etcd-site.ts';
import { found, siteIn, succeeded, type TestMachine } from '../machines/site.ts';
import { Lab } from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';
import { repairs, untilFound } from './repairs.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

let lab: Lab;
let db1: TestMachine;

const doctor = () => db1.doctor();
const inData = (...names: string[]): string => join(db1.layout.databases, 'shop', ...names);
const modeOf = (path: string): number => statSync(path).mode & 0o777;
const workstationFile = (): string => join(lab.path('workstation'), 'tenure.yml');

/** On the machine itself, tenurectl fails on the same main.yml or key as the daemon would, and says so. */
async function findings(): Promise<Finding[]> {
  const own = await db1.ctl('doctor', '-f', 'json');
  const { text } = own.text.startsWith('{')
    ? own
    : await db1.tenurectl(['-c', workstationFile(), 'doctor', '-f', 'json']);
  return (JSON.parse(text).findings as Finding[]).filter(({ id }) => id.startsWith('files.'));
}

/** Each of these returns a function that undoes it. */
function appended(path: string, text: string): () => void {
  const before = readFileSync(path);
  appendFileSync(path, text);
  return () => writeFileSync(path, before);
}

function movedAway(path: string): () => void {
  renameSync(path, `${path}.away`);
  return () => renameSync(`${path}.away`, path);
}

beforeAll(async () => {
  lab = Lab.open();
  db1 = siteIn(lab)('db1');
  await found([db1], '--pgbouncer');
  const key = join(lab.path('workstation'), 'machine.key');
  copyFileSync(db1.layout.key, key);
  const config = readFileSync(db1.layout.tenure, 'utf8');
  writeFileSync(workstationFile(), config.replaceAll(db1.layout.key, key));
});
afterAll(() => lab.close());

it('finds nothing on a sound machine', async () => {
  await expect.poll(async () => (await doctor()).passed, PATIENTLY).toContain('files');
});

it.each<[string, () => (() => void) | Promise<() => void>, RegExp]>([
  [
    'a syntax error in the settings',
    () => appended(inData('postgresql.auto.conf'), "work_mem = '1MB\n"),
    /^error .*trial start fails.*syntax error.*shop\/postgresql\.auto\.conf/,
  ],
  [
    'an unknown setting',
    () => appended(inData('postgresql.base.conf'), 'work_memory = 1MB\n'),
    /^error .*trial start fails.*work_memory/,
  ],
  [
    'a key that does not match its certificate',
    async () => {
      const undo = movedAway(db1.layout.key);
      await createKey(db1.layout.key);
      return undo;
    },
    /^error .*machine\.key/,
  ],
  ["the CA's key is missing", () => movedAway(db1.layout.caKey), /^error .*ca\.key is missing/],
  [
    'an invalid main.yml',
    () => appended(db1.layout.tenure, 'tags: [\n'),
    /^warning .*the configuration cannot be used/,
  ],
  ['an invalid etcd.yml', () => appended(db1.layout.etcd, 'name: [\n'), /^error .*not valid YAML/],
  [
    'an invalid haproxy.cfg',
    () => appended(db1.layout.haproxy, '    no-such-keyword\n'),
    /^error .*no-such-keyword/,
  ],
  [
    'a link to a tablespace that is gone',
    () => {
      symlinkSync(join(lab.folder, 'unmounted'), inData('pg_tblspc/99999'));
      return () => rmSync(inData('pg_tblspc/99999'));
    },
    /^error .*99999 leads to .*unmounted, which does not exist/,
  ],
])('reports %s', async (_, spoil, wanted) => {
  const undo = await spoil();
  const texts = async () => (await findings()).map((one) => `${one.severity} ${one.problem}`);
  try {
    await expect.poll(texts, PATIENTLY).toEqual([expect.stringMatching(wanted)]);
  } finally {
    undo();
  }
  await expect.poll(texts, PATIENTLY).toEqual([]);
});

it('files.prevent-start', () =>
  repairs(doctor, 'files.prevent-start', {
    cause: () => rmSync(inData('pg_notify'), { recursive: true }),
  }));

it('services.disabled', needs(findProgram('systemctl') !== null, 'systemctl'), async () => {
  const { units, root } = db1.layout;
  onTestFinished(() => rmSync(units, { recursive: true }));
  await repairs(doctor, 'services.disabled', {
    cause: () => {
      mkdirSync(units, { recursive: true });
      for (const unit of ['-etcd', '-machine', '@', '-haproxy', '-pgbouncer'])
        writeFileSync(
          join(units, `tenure${unit}.service`),
          '[Install]\nWantedBy=multi-user.target\n',
        );
    },
    type: ({ remedy }) =>
      execa('sh', ['-c', `${remedy[0]?.command?.replace(/^sudo /, '')} --root ${root}`]),
  });
});

it('starts again after a wrong mode of the data directory, and with a broken postgresql.conf', async () => {
  chmodSync(inData(), 0o755);
  await doctor();
  expect(modeOf(inData())).toBe(0o700);
  await db1.stop('bin/tenure');
  chmodSync(inData(), 0o755);
  appendFileSync(inData('postgresql.conf'), "work_mem = '1MB\n");
  await db1.start('bin/tenure');
  await expect.poll(() => db1.values('SELECT 1'), PATIENTLY).toEqual([1]);
});

/** The lab's own directory keeps the others out. */
function openPathTo(file: string): void {
  for (
    let path = dirname(file);
    statSync(path).uid === process.getuid?.() && path !== '/';
    path = dirname(path)
  ) {
    const [folder, mode] = [path, statSync(path).mode];
    chmodSync(folder, mode | 0o001);
    onTestFinished(() => chmodSync(folder, mode));
  }
}

it('files.secret-exposed, for a key of the operator', async () => {
  const key = join(db1.layout.etc, 'own.pem');
  writeFileSync(key, readFileSync(db1.layout.key), { mode: 0o600 });
  await editYaml(db1.layout.tenure, { 'restapi.keyfile': key });
  succeeded(await db1.ctl('reload', 'shop', '--force'));
  openPathTo(key);
  await repairs(doctor, 'files.secret-exposed', { cause: () => chmodSync(key, 0o644) });
});

it('closes its own keys again, and says that everybody could read them', async () => {
  const { caKey, key, serverCert, passwords } = db1.layout;
  const secrets = [caKey, key, serverCert, passwords];
  openPathTo(caKey);
  for (const path of secrets) chmodSync(path, 0o644);
  await expect.poll(() => secrets.map(modeOf), PATIENTLY).toEqual(secrets.map(() => 0o600));
  const { problem } = await untilFound(doctor, 'files.secret-exposed');
  expect(problem).toMatch(/could read .*ca\.key.*until tenure-machine corrected the mode/);
});
