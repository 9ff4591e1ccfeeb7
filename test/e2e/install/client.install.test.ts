/** `tenure/client` in an application that has installed the tarball, under the machine's own Node.js. */
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CHECKOUT, Lab, PostgresServer } from '../../support/lab/index.ts';

const { TENURE_TEST_INSTALLS: INSTALLS, TENURE_TEST_SYSTEM_NODE: NODE } = process.env;
if (!INSTALLS || !NODE) throw new Error('run this file with `npm run test:install`');

let lab: Lab;
let cwd: string;
beforeAll(() => {
  lab = Lab.open();
  cwd = lab.path('application');
  symlinkSync(join(INSTALLS, 'tarball-local/node_modules'), join(cwd, 'node_modules'));
});
afterAll(() => lab.close());

it('works with import and require, without loading the daemon', async () => {
  const { port } = await PostgresServer.start(lab, { name: 'primary' });
  writeFileSync(
    join(cwd, 'main.mjs'),
    `import { createRequire } from 'node:module';
    import { createCluster } from 'tenure/client';
    const require = createRequire(import.meta.url);
    const db = createCluster({ hosts: ['127.0.0.1:${port}'], user: 'postgres' });
    await db.transaction((client) => client.query('CREATE TABLE t AS SELECT 1 AS id'));
    const { rows } = await db.read('TABLE t', { readYourWrites: true });
    await db.close();
    for (const path of ['package.json', 'package', 'bin/tenure', 'dist/cli.js', 'dist/agent']) require.resolve('tenure/' + path);
    const loaded = Object.keys(require.cache).flatMap((file) => file.split('/node_modules/tenure/').slice(1));
    console.log(JSON.stringify({ rows, loaded, same: require('tenure/client').createCluster === createCluster }));`,
  );
  const { stdout, stderr } = await execa(NODE, ['main.mjs'], { cwd, timeout: 60_000 });
  expect(stderr).toBe('');
  expect(JSON.parse(stdout)).toEqual({
    rows: [{ id: 1 }],
    loaded: ['dist/client/index.js'],
    same: true,
  });
});

it('has declarations for both module systems', async () => {
  const source = `import { type Cluster, createCluster } from 'tenure/client';
    const db: Cluster = createCluster({ hosts: ['a'], max: 5 });
    db.on('failover', ({ to }) => to.port.toFixed());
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
