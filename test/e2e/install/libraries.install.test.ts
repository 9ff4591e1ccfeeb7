/** The recipes of docs/guide/client.md as they are printed, with the tenure-client tarball, through a switchover. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { at, listen, until } from '../../client/support.ts';
import { CHECKOUT, Cluster, guarantee, Lab, waitFor } from '../../support/lab/index.ts';

const { TENURE_TEST_INSTALLS: INSTALLS } = process.env;
if (!INSTALLS) throw new Error('run this file with `npm run test:install`');

const LIBRARIES = ['Kysely', 'Knex', 'Drizzle', 'Prisma', 'TypeORM'];
/** An item's name makes its INSERT or its COMMIT wait until the server shuts down. */
const SCHEMA = `CREATE USER app; CREATE TABLE orders (item text PRIMARY KEY,
    xid bigint DEFAULT txid_current(), port int DEFAULT inet_server_port());
  GRANT ALL ON orders TO app;
  CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); RETURN NEW; END';
  CREATE TRIGGER in_insert BEFORE INSERT ON orders
    FOR EACH ROW WHEN (NEW.item LIKE '%insert 2') EXECUTE FUNCTION stall();
  CREATE CONSTRAINT TRIGGER in_commit AFTER INSERT ON orders INITIALLY DEFERRED
    FOR EACH ROW WHEN (NEW.item LIKE '%commit 2') EXECUTE FUNCTION stall()`;

let lab: Lab;
let cluster: Cluster;
let cwd: string;
let env: Record<string, string>;

function recipe(heading: string): string {
  const guide = readFileSync(join(CHECKOUT, 'docs/guide/client.md'), 'utf8');
  const code = new RegExp(`^#+ ${heading}\n.*?^\`\`\`js\n(.*?)^\`\`\``, 'ms').exec(guide)?.[1];
  if (code === undefined) throw new Error(`the guide has no recipe under "${heading}"`);
  return code;
}

beforeAll(async () => {
  lab = Lab.open();
  cwd = lab.path('application');
  cpSync(join(import.meta.dirname, 'libraries'), cwd, { recursive: true });
  symlinkSync(join(INSTALLS, 'libraries/node_modules'), join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'pool.js'), recipe('Query builders and ORMs'));
  for (const name of LIBRARIES) writeFileSync(join(cwd, `${name}.js`), recipe(name));
  const generated = execa(process.execPath, ['node_modules/.bin/prisma', 'generate'], {
    cwd,
    // Prisma would otherwise look for updates, and download an engine that only migrations need.
    env: { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/bin/false' },
  });
  [cluster] = await Promise.all([Cluster.start(lab, { nodes: 2, haproxy: false }), generated]);
  await (await cluster.healthy()).query(SCHEMA);
  env = {
    DB_ENDPOINTS: cluster.nodes.map((node) => `http://${at({ port: node.restPort })}`).join(),
    PGUSER: 'app',
    PGDATABASE: 'postgres',
  };
});
afterAll(() => lab.close());

it('runs transactions through a switchover under each library', async () => {
  const decoy = vi.fn((socket: { destroy(): void }) => socket.destroy());
  const defaults = { PGHOST: '127.0.0.1', PGPORT: String(await listen(createServer(decoy))) };
  const application = fork('main.js', LIBRARIES, {
    cwd,
    env: { ...env, ...defaults },
    execArgv: [],
  });
  const exit = once(application, 'exit');
  onTestFinished(() => void application.kill('SIGKILL'));
  const outcomes = new Map<string, string>();
  application.on('message', ({ id, outcome }: { id: string; outcome: string }) =>
    outcomes.set(id, outcome),
  );
  const outcomeOf = (id: string): Promise<string> =>
    waitFor(`the application to report "${id}"`, 90_000, async () => outcomes.get(id));
  const start = (phase: string, second = 2): void => {
    for (const library of LIBRARIES)
      application.send({ library, items: [1, second].map((n) => `${library} ${phase} ${n}`) });
  };
  const expectAll = async (phase: string, expected: unknown): Promise<void> => {
    for (const library of LIBRARIES)
      expect
        .soft(await outcomeOf(`${library} ${phase} 1`), `${library} ${phase}`)
        .toEqual(expected);
  };

  await outcomeOf('ready');
  const old = await cluster.healthy();
  start('before');
  await expectAll('before', 'committed');
  start('duplicate', 1);
  await expectAll('duplicate', expect.stringMatching(/^(23505|P2002)$/));

  start('insert');
  start('commit');
  await until('all transactions to stall', async () => {
    const stalled = await old.query(
      "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND application_name <> 'Tenure'",
    );
    return stalled.length === 2 * LIBRARIES.length;
  });
  const body = { leader: old.name };
  const switchover = old.rest('/switchover', { method: 'POST', body, deadlineMs: 60_000 });
  await outcomeOf('primaryLost');
  start('held');
  expect(await switchover).toMatchObject({ status: 200 });
  await expectAll('insert', 'NOT_COMMITTED');
  await expectAll('commit', 'OUTCOME_UNKNOWN');
  await expectAll('held', 'committed');

  const next = await cluster.waitForPrimary({ not: old.name });
  const stored = await next.query(`SELECT string_agg(item, ',' ORDER BY item) || ' on ' || port AS t
    FROM orders GROUP BY xid, port`);
  const expected = LIBRARIES.flatMap((name) => [
    `${name} before 1,${name} before 2 on ${old.postgresPort}`,
    `${name} held 1,${name} held 2 on ${next.postgresPort}`,
  ]);
  await guarantee('lost commit', () =>
    expect(stored.map(({ t }) => t).sort()).toEqual(expected.sort()),
  );
  expect(decoy).not.toHaveBeenCalled();
  application.disconnect();
  expect(await exit).toEqual([0, null]);
});

it('runs cursors and streams through query(), and takes their connection back', async () => {
  const { stdout } = await execa(process.execPath, ['streams.js'], { cwd, env, timeout: 90_000 });
  const rows = [{ n: 1 }, { n: 2 }, { n: 3 }];
  expect(JSON.parse(stdout)).toEqual({ cursor: rows, stream: rows, copy: '1\n2\n3\n', idle: 1 });
});
