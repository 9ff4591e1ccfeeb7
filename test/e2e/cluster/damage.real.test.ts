/** A member with a damaged page or file is found, kept from clients and from the other members, and repaired. */
import { readdirSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { ctlOn, doctorOn, typeRemedies } from '../../health/doctor-on.ts';
import { untilFound } from '../../health/repairs.ts';
import {
  damagePage,
  evictFromBuffers,
  relationFile,
  removeFile,
  shortenFile,
} from '../../support/lab/damage.ts';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  query,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { logged, logMark, tellOnFailure } from '../daemon/watching.ts';
import { DEADLINE_MS, SAMPLE_MODE, settled } from './sample-mode.ts';

const CASE = { timeout: 300_000 };
const ROWS = 20_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, { dcs: SAMPLE_MODE });
  await (await settled(cluster)).primary.query('CREATE ROLE app LOGIN');
}, 180_000);
afterAll(() => lab.close());

/** Its rows are frozen, so that no later WAL record overwrites a damaged page. */
async function createTable(primary: Node, name: string): Promise<void> {
  await primary.query(`CREATE TABLE ${name} AS SELECT id, md5(id::text) FROM generate_series(1, ${ROWS}) id;
    ALTER TABLE ${name} ADD PRIMARY KEY (id); GRANT SELECT ON ${name} TO app`);
  await primary.query(`VACUUM FREEZE ${name}`);
  for (const node of cluster.nodes) await waitFor(name, DEADLINE_MS, () => node.query(sumOf(name)));
}

const sumOf = (table: string): string => `SELECT count(md5)::int AS rows FROM ${table}`;
const isDamaged = async (node: Node): Promise<boolean> =>
  (await node.rest('/patroni')).text.includes('"damaged"');
const keptData = (node: Node): string[] =>
  readdirSync(`${node.dataDir}.tenure`).filter((name) => name.startsWith('damaged.'));

async function meetDamage(node: Node, table: string): Promise<void> {
  await expect(node.query(sumOf(table))).rejects.toThrow(/invalid page|could not open file/);
}

async function untilRepaired(table: string): Promise<Node> {
  await guarantee('no recovery', () =>
    waitFor('three sound copies', 2 * DEADLINE_MS, async () => {
      for (const node of cluster.nodes) {
        if ((await isDamaged(node)) || keptData(node).length > 0) return false;
        expect(await node.query(sumOf(table))).toEqual([{ rows: ROWS }]);
      }
      return true;
    }),
  );
  return (await settled(cluster)).primary;
}

async function paused(node: Node): Promise<void> {
  expect((await ctlOn(node, 'pause', '--wait')).exitCode).toBe(0);
  onTestFinished(async () => void (await ctlOn(node, 'resume', '--wait')));
}

it('repairs a standby and then the primary under a writer, and loses no commit', CASE, async () => {
  tellOnFailure(cluster.nodes);
  const { primary, first } = await settled(cluster);
  await createTable(primary, 'orders');
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 50 });
  onTestFinished(() => writer.stop());

  const mark = logMark(first);
  await damagePage(first, 'orders', { block: 3, primary });
  await meetDamage(first, 'orders');
  await logged(
    first,
    mark,
    /damaged: public\.orders in database postgres \(block 3 of base\/\d+\/\d+ is invalid\)/,
  );
  expect(await untilRepaired('orders')).toBe(primary);
  // The old data outlast the clone and the scan of the new copy.
  expect(mark.since()).toMatch(/replica has been created.*sound again.*removing the damaged data/s);

  await damagePage(primary, 'orders', { block: 5 });
  await meetDamage(primary, 'orders');
  await waitFor(
    'another primary',
    DEADLINE_MS,
    async () => (await cluster.leader()) !== primary.name,
  );
  const successor = await untilRepaired('orders');
  expect(successor).not.toBe(primary);
  expect((await ctlOn(successor, 'history')).stdout).toMatch(/data are damaged/);
  await writer.acknowledges(5);
  const client = await successor.connect();
  await guarantee('lost commit', async () => expect(await writer.missing(client)).toEqual([]));
  await client.end();
  const { findings } = await doctorOn(successor);
  const repaired = findings
    .filter(({ id }) => id.startsWith('data.'))
    .map(({ id, member }) => `${id} ${member}`);
  expect(repaired.toSorted()).toEqual(
    [first, primary].map(({ name }) => `data.repaired ${name}`).toSorted(),
  );
});

it(
  'keeps clients and the role from a standby that lacks a file, also after its restart',
  CASE,
  async () => {
    tellOnFailure(cluster.nodes);
    const { primary, first } = await settled(cluster);
    await createTable(primary, 'items');
    await paused(primary);
    const asApp = { port: first.postgresPort, user: 'app' };
    const session = await first.connect({ user: 'app' });
    const ended = new Promise((resolve) => session.on('error', resolve));
    await evictFromBuffers(first, 'items', primary);
    await removeFile(await relationFile(first, 'items'));
    await meetDamage(first, 'items');
    expect(await ended).toMatchObject({ code: '57P01' });

    const expectContained = async (): Promise<void> => {
      await waitFor('the tag', DEADLINE_MS, () => isDamaged(first));
      expect((await first.rest('/replica?drain=1')).status).toBe(503);
      await expect(query(asApp, 'SELECT 1')).rejects.toThrow(/pg_hba.conf/);
    };
    await expectContained();
    await first.kill();
    await first.start();
    await expectContained();
    const refused = await ctlOn(primary, 'switchover', '--candidate', first.name, '--force');
    expect(refused.stdout + refused.stderr).toContain(`${first.name} has damaged data`);
    const report = await doctorOn(primary);
    expect(report.findings.filter(({ id }) => /differ/.test(id))).toEqual([]);
    expect(report.findings.filter(({ severity }) => severity === 'error')).toMatchObject([
      {
        id: 'data.damaged',
        member: first.name,
        problem: expect.stringMatching(/public\.items .* is missing/),
      },
    ]);
    expect((await primary.rest('/api/cluster/status')).text).not.toContain('public.items');

    await ctlOn(primary, 'resume', '--wait');
    await untilRepaired('items');
    expect(await query(asApp, sumOf('items'))).toEqual([{ rows: ROWS }]);
  },
);

it('refuses a switchover to a standby whose table has silently lost its end', CASE, async () => {
  tellOnFailure(cluster.nodes);
  const { primary, first } = await settled(cluster);
  await createTable(primary, 'halved');
  await evictFromBuffers(first, 'halved', primary);
  const file = await relationFile(first, 'halved');
  const sizes = `${first.dataDir}.tenure/file-sizes`;
  await waitFor('the size to be known', DEADLINE_MS, () =>
    readFileSync(sizes, 'utf8').includes(`${relative(first.dataDir, file)} `),
  );
  await shortenFile(file);
  const refused = await ctlOn(primary, 'switchover', '--candidate', first.name, '--force');
  expect(refused.stdout + refused.stderr).toContain(`${first.name} has damaged data`);
  expect(await untilRepaired('halved')).toBe(primary);
});

it(
  'lets no client write to a primary whose table lost its end while it was off',
  CASE,
  async () => {
    tellOnFailure(cluster.nodes);
    const { primary, first, second } = await settled(cluster);
    await createTable(primary, 'cut');
    await primary.query('GRANT INSERT ON cut TO app');
    const file = await relationFile(primary, 'cut');
    for (const node of [first, second, primary]) await node.stop();
    await shortenFile(file);
    await Promise.all(cluster.nodes.map((node) => node.start()));
    const asApp = { port: cluster.haproxy.ports.primary, user: 'app' };
    await waitFor('the first insert', DEADLINE_MS, () =>
      query(asApp, 'INSERT INTO cut (id) SELECT generate_series(-3000, -1) ON CONFLICT DO NOTHING'),
    );
    await guarantee('lost commit', async () =>
      expect(await query(asApp, sumOf('cut'))).toEqual([{ rows: ROWS }]),
    );
    expect(await untilRepaired('cut')).not.toBe(primary);
  },
);

it('believes no error that a user has raised', CASE, async () => {
  const { primary } = await settled(cluster);
  await createTable(primary, 'forged');
  const [{ path } = { path: '' }] = await primary.query<{ path: string }>(
    `SELECT pg_relation_filepath('forged') AS path`,
  );
  const raise = `DO $$ BEGIN RAISE data_corrupted USING MESSAGE = 'invalid page in block 1 of relation ${path}; missing chunk number 0'; END $$`;
  const hints = () => readdirSync(`${primary.dataDir}.tenure`).includes('damage-hints.log');
  await expect(primary.query(raise)).rejects.toThrow('invalid page');
  await waitFor('the hint', DEADLINE_MS, hints, 5);
  await waitFor('the check of the hint', DEADLINE_MS, () => !hints());
  expect(await isDamaged(primary)).toBe(false);
});

it(
  'finds a damaged page by the count of checksum failures if the log has nothing',
  CASE,
  async () => {
    tellOnFailure(cluster.nodes);
    const { primary, second } = await settled(cluster);
    await createTable(primary, 'unlogged_error');
    await damagePage(second, 'unlogged_error', { primary });
    const mark = logMark(second);
    await expect(
      second.query(`SET log_min_messages = panic; ${sumOf('unlogged_error')}`),
    ).rejects.toThrow('invalid page');
    await logged(
      second,
      mark,
      /scanning the data, because PostgreSQL has counted a checksum failure/,
    );
    await logged(second, mark, /damaged: public\.unlogged_error/);
    await untilRepaired('unlogged_error');
  },
);

it('deletes nothing while no copy is sound, and ends with a REINDEX', CASE, async () => {
  tellOnFailure(cluster.nodes);
  const { primary, first } = await settled(cluster);
  await createTable(primary, 'everywhere');
  const marks = cluster.nodes.map(logMark);
  for (const node of cluster.nodes)
    await damagePage(node, 'everywhere_pkey', { block: 1, primary });
  await expect(primary.query('SELECT FROM everywhere WHERE id = 1')).rejects.toThrow(
    'invalid page',
  );
  const finding = await waitFor('no sound copy', DEADLINE_MS, async () =>
    (await doctorOn(primary)).findings.find(
      ({ member, remedy }) =>
        member === primary.name && remedy[0]?.text.startsWith('Nothing is deleted'),
    ),
  );
  expect(finding.problem).toContain('public.everywhere_pkey');
  const refused = await first.rest('/reinitialize', {
    method: 'POST',
    body: { force: true },
    deadlineMs: DEADLINE_MS,
  });
  expect(refused).toMatchObject({ status: 503, text: expect.stringContaining('has damaged data') });

  await primary.query('REINDEX INDEX everywhere_pkey');
  expect(await untilRepaired('everywhere')).toBe(primary);
  for (const mark of marks) expect(mark.since()).not.toMatch(/cloning this member|switchover to/);
});

it('leaves a clone that must delete the old data to one command', CASE, async () => {
  tellOnFailure(cluster.nodes);
  const { primary, first } = await settled(cluster);
  await createTable(primary, 'held');
  await damagePage(first, 'held', { primary });
  await first.query('SELECT pg_wal_replay_pause()');
  const mark = logMark(first);
  await meetDamage(first, 'held');
  const finding = await waitFor('the command', DEADLINE_MS, async () => {
    const found = await untilFound(() => doctorOn(primary), 'data.damaged');
    return found.remedy[0]?.command ? found : undefined;
  });
  expect(finding.remedy[0]?.text).toContain('its replay is paused');
  expect(mark.since()).not.toContain('cloning this member');
  await typeRemedies([finding]);
  await untilRepaired('held');
});
