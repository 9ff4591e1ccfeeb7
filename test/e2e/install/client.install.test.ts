/** The client in applications that have installed one of the tarballs, under the machine's own Node.js. */
import { globSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CHECKOUT, Lab, PostgresServer } from '../../support/lab/index.ts';

const { TENURE_TEST_INSTALLS: INSTALLS = '', TENURE_TEST_SYSTEM_NODE: NODE } = process.env;
if (!INSTALLS || !NODE) throw new Error('run this file with `npm run test:install`');

let lab: Lab;
let port: number;
beforeAll(async () => {
  lab = Lab.open();
  ({ port } = await PostgresServer.start(lab, { name: 'primary' }));
});
afterAll(() => lab.close());

let applications = 0;
/** A writable folder that uses the packages of an installation. */
function application(installation: string): string {
  const cwd = lab.path(`application-${++applications}`);
  symlinkSync(join(INSTALLS, installation, 'node_modules'), join(cwd, 'node_modules'));
  return cwd;
}

it.each([
  ['tenure/client', 'tarball-local', 'tenure/dist/client/index.js'],
  ['tenure-client', 'client-alone', 'tenure-client/index.js'],
  ['tenure-client', 'client-old-pg', 'tenure-client/index.js'],
])(
  "%s in %s is a Pool of the application's pg, by import and require",
  async (name, from, file) => {
    const cwd = application(from);
    writeFileSync(
      join(cwd, 'main.mjs'),
      `import { createRequire } from 'node:module';
    import pg from 'pg';
    import { createCluster } from '${name}';
    const require = createRequire(import.meta.url);
    const db = createCluster({ hosts: ['127.0.0.1:${port}'], user: 'postgres' });
    await db.query('CREATE TABLE "${from}" (id int)');
    const insert = { text: 'INSERT INTO "${from}" VALUES (1)' };
    const inserted = await db.transaction(async (client) => [
      (await client.query(insert)).rowCount,
      (await client.query(insert)).rowCount,
    ]);
    const { rows } = await db.read('TABLE "${from}"', { readYourWrites: true });
    await db.close();
    const files = Object.keys(require.cache).map((file) => file.split('/node_modules/').at(-1));
    const loaded = files.filter((file) => file.startsWith('tenure'));
    const same = require('${name}').createCluster === createCluster;
    console.log(JSON.stringify({ inserted, rows, loaded, same, isPool: db instanceof pg.Pool }));`,
    );
    const { stdout, stderr } = await execa(NODE, ['main.mjs'], { cwd, timeout: 60_000 });
    expect(stderr).toBe('');
    expect(JSON.parse(stdout)).toEqual({
      inserted: [1, 1],
      rows: [{ id: 1 }, { id: 1 }],
      loaded: [file],
      same: true,
      isPool: true,
    });
  },
);

it('tenure-client takes less than 1 MB together with pg, and installs nothing else', () => {
  const cwd = join(INSTALLS, 'client-alone/node_modules');
  const files = globSync('**', { cwd }).map((file) => statSync(join(cwd, file)));
  const bytes = files.reduce((sum, file) => sum + (file.isFile() ? file.size : 0), 0);
  expect(bytes).toBeLessThan(1_000_000);
  const others = globSync('*', { cwd }).filter(
    (name) => !/^(pg|postgres-|split2|xtend)/.test(name),
  );
  expect(others).toEqual(['tenure-client']);
});

it.each([
  ['tenure/client', 'tarball-local'],
  ['tenure-client', 'client-old-pg'],
])('%s has declarations for both module systems', async (name, from) => {
  const cwd = application(from);
  const source = `import type { Pool } from 'pg';
    import { type Cluster, createCluster } from '${name}';
    const db: Cluster = createCluster({ hosts: ['a'], max: 5 });
    const pool: Pool = db;
    db.on('failover', ({ to }) => to.port.toFixed()).on('error', (error) => error.message);
    db.query('', [1], (error, { rows }) => [error.message, rows.length]);
    db.connect((_, client, done) => done(client === undefined));
    // @ts-expect-error
    db.on('failover', ({ other }) => other);
    // @ts-expect-error
    db.query<{ id: number }>('', [], { idempotent: true }).then(({ rows }) => rows[0].other);
    // @ts-expect-error
    createCluster({ hosts: 5 });`;
  const files = ['typed.mts', 'typed.cts'];
  for (const file of files) writeFileSync(join(cwd, file), source);
  const args = [
    join(CHECKOUT, 'node_modules/.bin/tsc'),
    '--noEmit',
    '--strict',
    '--module',
    'node16',
    ...files,
  ];
  expect(await execa(process.execPath, args, { cwd, reject: false })).toMatchObject({
    stdout: '',
    exitCode: 0,
  });
});
