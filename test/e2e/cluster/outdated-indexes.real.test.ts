/** One of two members has another ICU, which sorts German as Swedish: `ä` comes after `z`. */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { ctlOn, doctorOn } from '../../health/doctor-on.ts';
import { binDir, Cluster, Lab, type Node, query } from '../../support/lab/index.ts';
import { TENURE } from '../../support/lab/node.ts';
import { tellOnFailure } from '../daemon/watching.ts';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });
const SOON = { timeout: 60_000, interval: 200 };

const [, ICU] =
  /ucol_getVersion(\w*)/.exec(readFileSync(join(binDir(), 'postgres'), 'latin1')) ?? [];
const OTHER_ICU = `#define _GNU_SOURCE
  #include <dlfcn.h>
  void ucol_getVersion${ICU}(void *collator, char *v) { v[0] = v[1] = v[2] = v[3] = 1; }
  void *ucol_open${ICU}(const char *locale, int *status) {
    void *(*real)(const char *, int *) = dlsym(RTLD_NEXT, "ucol_open${ICU}");
    return real("sv", status);
  }`;

let lab: Lab;
let cluster: Cluster;
let usual: Node;
let other: Node;

const installed = ({ name }: Node, file: string) => join(lab.path('usr', name), file);
/** While this file exists, the index of that name cannot be built. */
const brake = (index: string): string => join(lab.path('brakes'), index);

const schema = () => `CREATE EXTENSION amcheck; CREATE ROLE app LOGIN;
  CREATE FUNCTION braked(id int, file text) RETURNS int IMMUTABLE LANGUAGE plpgsql SECURITY DEFINER
    AS 'BEGIN WHILE id = 1 AND (pg_stat_file(file, true)).size = 0 LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN 0; END';
  CREATE TABLE words (id serial, word text COLLATE "de-x-icu" PRIMARY KEY, note text COLLATE "de-x-icu");
  INSERT INTO words (word, note) SELECT letter || n, letter || n FROM unnest('{a,ä,m,z}'::text[]) letter, generate_series(1, 1000) n;
  CREATE UNIQUE INDEX strict ON words (word, braked(id, '${brake('strict')}'));
  CREATE INDEX plain ON words (note, braked(id, '${brake('plain')}'));
  CREATE PUBLICATION feed FOR TABLE words;
  ANALYZE words; GRANT ALL ON words, words_id_seq TO app`;

function installLibrary(node: Node, input: string): void {
  execFileSync('gcc', ['-shared', '-fPIC', '-xc', '-o', installed(node, 'new'), '-'], { input });
  renameSync(installed(node, 'new'), installed(node, 'first.so'));
  // Another version of ICU comes with another build of PostgreSQL.
  utimesSync(installed(node, 'bin/postgres'), new Date(), new Date());
}

const asApp = async (node: Node, sql: string): Promise<unknown[]> =>
  (await query({ host: node.address, port: node.postgresPort, user: 'app' }, sql)).flatMap(
    Object.values,
  );
const found = (node: Node): Promise<unknown> =>
  asApp(
    node,
    "SELECT count(*)::int FROM words WHERE word = 'ä500' UNION ALL SELECT count(*)::int FROM words WHERE note = 'ä500'",
  ).catch(String);
const REFUSED = expect.stringContaining('pg_hba.conf');

const values = async (node: Node, sql: string) => (await node.query(sql)).flatMap(Object.values);
const invalid = (node: Node) =>
  values(
    node,
    "SELECT indexrelid::regclass FROM pg_index WHERE NOT indisvalid AND indexrelid::regclass::text !~ '_cc'",
  );
const recorded = async (node: Node) =>
  (
    await values(
      node,
      "SELECT collversion FROM pg_collation WHERE collname = 'de-x-icu' AND collversion <> pg_collation_actual_version(oid)",
    )
  )[0];
const findings = async (node: Node) => (await doctorOn(node)).findings.map(({ id }) => id);
const status = async (node: Node, path: string) => (await node.rest(path)).status;

async function ctl(...args: string[]): Promise<void> {
  const { exitCode, stdout, stderr } = await ctlOn(usual, ...args);
  expect(exitCode, stdout + stderr).toBe(0);
}

async function switchTo(node: Node): Promise<void> {
  await cluster.waitForStreaming(1);
  await expect
    .poll(async () => (await node.rest('/patroni')).text, SOON)
    .toMatch(/"noloadbalance": ?true/);
  await ctl('switchover', '--candidate', node.name, '--force');
}

async function expectRepaired(node: Node): Promise<void> {
  await expect.poll(() => recorded(node), SOON).toBeUndefined();
  expect(
    await values(node, 'SELECT indexrelid::regclass FROM pg_index WHERE NOT indisvalid'),
  ).toEqual([]);
  await node.query(
    "SELECT bt_index_check(indexrelid, true) FROM pg_index WHERE indrelid = 'words'::regclass",
  );
  expect(await found(node)).toEqual([1, 1]);
}

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    dcs: { ttl: 20, retry_timeout: 5 },
  });
  for (const node of cluster.nodes) {
    // The programs look for their libraries beside their own directory.
    for (const name of ['lib', 'share'])
      symlinkSync(join(binDir(), '..', name), installed(node, name));
    cpSync(binDir(), installed(node, 'bin'), { recursive: true });
    installLibrary(node, '');
    node.useDaemon(['env', `LD_PRELOAD=${installed(node, 'first.so')}`, ...TENURE]);
    node.configure({ postgresql: { bin_dir: installed(node, 'bin') } });
  }
  await cluster.startDaemons();
  usual = await cluster.healthy();
  other = cluster.others(usual.name)[0] as Node;
  await usual.query(schema());
  await vi.waitFor(async () => expect(await found(other)).toEqual([1, 1]), SOON);
  installLibrary(other, OTHER_ICU);
  await ctl('restart', cluster.scope, other.name, '--force');
});
beforeEach(() => tellOnFailure(cluster.nodes));
afterAll(() => lab?.close());

it('a standby with another sort order gives right answers to a direct client', async () => {
  await expect.poll(() => found(other), { timeout: 15_000 }).toEqual([1, 1]);
  const byIndex = "SET enable_indexscan = on; SELECT count(*)::int FROM words WHERE word = 'ä500'";
  const client = await other.connect({ user: 'app' });
  const [, wrong] = [await client.query(byIndex).finally(() => client.end())].flat();
  expect(wrong?.rows).toEqual([{ count: 0 }]);
});

it('its promotion admits clients once the unique indexes are rebuilt, and keeps them from the others', async () => {
  for (const index of ['strict', 'plain']) writeFileSync(brake(index), '');
  const earlier = await other.connect({ user: 'app' });
  earlier.on('error', () => undefined);
  await switchTo(other);
  expect(await found(other)).toEqual(REFUSED);
  await expect(earlier.query('SELECT 1')).rejects.toThrow();
  expect(await status(other, '/primary')).toBe(503);
  await expect.poll(() => findings(other), SOON).toContain('collation.rebuilding');

  // A new daemon goes on where the last one was.
  await other.kill();
  await other.start();
  await expect
    .poll(
      () => readFileSync(other.log, 'utf8').split('running REINDEX INDEX public.strict').length,
      SOON,
    )
    .toBe(3);
  expect(await found(other)).toEqual(REFUSED);

  rmSync(brake('strict'));
  await expect.poll(() => status(other, '/primary'), SOON).toBe(200);
  await expect.poll(() => found(other), SOON).toEqual([1, 1]);
  expect(await invalid(other)).toEqual(['plain']);
  await expect(asApp(other, "INSERT INTO words (word) VALUES ('ä500')")).rejects.toThrow(
    'duplicate key',
  );
  const upsert =
    "INSERT INTO words (word) VALUES ('ä7') ON CONFLICT (word) DO UPDATE SET note = 'ä' RETURNING note";
  expect(await asApp(other, upsert)).toEqual(['ä']);
});

it('the former primary knows that the indexes have changed, also in the middle of the rebuild', async () => {
  expect(await recorded(other)).toBe('1.1.1.1 (reindex pending)');
  await switchTo(usual);
  rmSync(brake('plain'));
  await expectRepaired(usual);
});

it('with use_outdated_indexes, a primary only marks them, and a later one reports them', async () => {
  await ctl('edit-config', '--force', '-s', 'tenure.use_outdated_indexes=true');
  await switchTo(other);
  await expect.poll(() => recorded(other), SOON).toMatch(/reindex unfinished/);
  await expect.poll(() => found(other), SOON).toEqual([0, 0]);
  await asApp(other, "INSERT INTO words (word, note) VALUES ('äb', 'äb')");
  await switchTo(usual);
  await expect.poll(() => findings(usual), SOON).toContain('collation.version-mismatch');
  expect(await invalid(usual)).toEqual([]);
});

it('a new daemon does not stop a primary whose clients already use such indexes', async () => {
  await ctl('edit-config', '--force', '-s', 'tenure.use_outdated_indexes=null');
  await usual.kill();
  const before = readFileSync(usual.log, 'utf8').length;
  await usual.start();
  await expect
    .poll(() => readFileSync(usual.log, 'utf8').slice(before), SOON)
    .toContain('may miss rows until you rebuild them');
  expect(await asApp(usual, 'SELECT 1')).toEqual([1]);
  expect(await invalid(usual)).toEqual([]);
});

it('a primary that restarts with another library admits no client before the rebuild', async () => {
  installLibrary(usual, OTHER_ICU);
  writeFileSync(brake('strict'), '');
  await ctl('restart', cluster.scope, usual.name, '--force');
  expect(await found(usual)).toEqual(REFUSED);
  // The standby has the same library now, but the indexes do not suit it yet.
  await expect
    .poll(async () => (await other.rest('/patroni')).text, SOON)
    .toMatch(/"noloadbalance": ?true/);
  rmSync(brake('strict'));
  await expectRepaired(usual);
  await expect.poll(() => status(other, '/replica'), SOON).toBe(200);
  await expect.poll(() => values(other, 'SHOW enable_bitmapscan'), SOON).toEqual(['on']);
});
