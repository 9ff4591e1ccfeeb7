/** Standbys that are upgraded by hard links, with a tablespace and a WAL directory, on the oldest and the newest pair of versions. */
import { existsSync, globSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { saidBy } from '../../../e2e/daemon/watching.ts';
import {
  ACCOUNTS,
  binDir,
  type Cluster,
  guarantee,
  Lab,
  type Node,
} from '../../../support/lab/index.ts';
import { run } from '../../../support/lab/run.ts';
import { needs } from '../../../support/needs.ts';
import { Ctl, DEADLINE_MS, tenurectl, until } from '../site.ts';
import {
  NEW,
  NEW_BIN_DIR,
  NEWEST,
  NEWEST_BIN_DIR,
  OLD,
  startUpgradable,
  succeeds,
} from './site.ts';

/** Each of these makes a standby's files differ from the primary's, or is a special case of pg_upgrade. */
const CONTENTS = [
  `CREATE EXTENSION amcheck; CREATE EXTENSION pg_visibility;
  CREATE TABLE near (id serial PRIMARY KEY, note text);
  INSERT INTO near (note) SELECT md5(g::text) FROM generate_series(1, 20000) g;
  INSERT INTO near (note) SELECT string_agg(md5(g::text), '') FROM generate_series(1, 2000) g;
  CREATE TABLE far TABLESPACE far AS SELECT id, left(note, 32) AS note FROM near;
  CREATE INDEX ON far (note) TABLESPACE far; CREATE INDEX ON far USING hash (id); CREATE INDEX ON far USING brin (id);
  CREATE TABLE empty (id int PRIMARY KEY);
  CREATE TABLE extended (id int); COPY extended FROM PROGRAM 'seq 100000';
  CREATE UNLOGGED TABLE cache (id serial PRIMARY KEY, note text) TABLESPACE far;
  INSERT INTO cache (note) SELECT note FROM near;
  SELECT lo_from_bytea(4711, 'large');
  DELETE FROM far WHERE id > 5000`,
  'VACUUM FULL pg_largeobject',
  'VACUUM FREEZE far',
  'CREATE DATABASE moved TABLESPACE far',
  'SELECT count(*) FROM near',
];
const CHANGES = [
  `UPDATE far SET note = 'changed' WHERE id % 7 = 0; DELETE FROM near WHERE id BETWEEN 100 AND 9000;
  INSERT INTO extended SELECT generate_series(1, 5000); INSERT INTO empty VALUES (1)`,
  'VACUUM near',
];

/** The first lines that differ, which a failure can print. */
function difference(one: string, other: string): string[] {
  const [a, b] = [one.split('\n'), other.split('\n')];
  const longer = a.length > b.length ? a : b;
  return longer.flatMap((_line, at) => (a[at] === b[at] ? [] : `${a[at]} | ${b[at]}`)).slice(0, 5);
}

const PAIRS = [
  { from: OLD, to: NEW, before: binDir(), after: NEW_BIN_DIR, hasFaults: true },
  { from: NEW, to: NEWEST, before: NEW_BIN_DIR, after: NEWEST_BIN_DIR, hasFaults: false },
];

for (const { from, to, before, after, hasFaults } of PAIRS)
  describe(
    `hard links on the ${hasFaults ? 'oldest' : 'newest'} pair of versions`,
    needs(to > from, 'two further versions of PostgreSQL', { timeout: 600_000 }),
    () => {
      let lab: Lab;
      let cluster: Cluster;
      let [primary, keeper, linked] = [] as unknown as [Node, Node, Node];
      let oldDump: string;
      const space = (node: Node) => join(node.folder, 'space');
      const tool = (name: string, { address, postgresPort }: Node, ...args: string[]) => {
        const login = ['-h', address, '-p', `${postgresPort}`, '-U', ACCOUNTS.superuser.username];
        return run([join(after, name), ...login, ...args], { deadlineMs: DEADLINE_MS });
      };
      const dump = async (node: Node) =>
        (await tool('pg_dump', node, '--no-unlogged-table-data', 'postgres')).replace(
          /^\\(un)?restrict .*/gm,
          '',
        );
      const inodes = async (node: Node) =>
        (await node.query("SELECT pg_relation_filepath(unnest('{near,far}'::regclass[])) AS path"))
          .map(({ path }) => statSync(join(node.dataDir, path), { bigint: true }))
          .map(({ ino, birthtimeNs }) => `${ino} ${birthtimeNs}`);

      /** A step may be over before it is seen, so each later one also counts. */
      async function losePowerAtEachStep(node: Node): Promise<void> {
        const work = `${node.dataDir}.upgrade`;
        const journal = join(`${node.dataDir}.tenure`, 'upgrade.json');
        const has = (pattern: string) => () => globSync(pattern).length > 0;
        const steps = Object.entries({
          'the switch': () => existsSync(journal),
          'a link in the tablespace': has(`${space(node)}/PG_${to}_*/*/*`),
          'a copied file': has(`${work}/scratch/global/pg_control`),
          'the complete directory': has(`${work}/scratch/standby.signal`),
          'the rename': () => existsSync(work) && existsSync(join(node.dataDir, 'PG_VERSION')),
          'the deletion of the old data': () => readFileSync(journal, 'utf8').includes('"done"'),
        });
        for (const [index, [step, isReached]] of steps.entries()) {
          const later = index === 0 ? [] : steps.slice(Math.max(index + 1, 4));
          await until(step, () => isReached() || later.some(([, isOver]) => isOver()), 1);
          await node.killEverything();
          await node.start();
        }
      }

      beforeAll(async () => {
        lab = Lab.open();
        const source = join(lab.path('n1'), 'space');
        const script = `${join(before, 'psql')} -c "CREATE TABLESPACE far LOCATION '${source}'"`;
        mkdirSync(source);
        const options = { nodes: hasFaults ? 4 : 3, haproxy: false, pgbouncer: false };
        cluster = await startUpgradable(lab, options, (node) => {
          const waldir = join(node.folder, 'wal');
          const initdb = [{ encoding: 'UTF8' }, 'data-checksums', { waldir }];
          const own = [{ waldir }, { 'tablespace-mapping': `${source}=${space(node)}` }];
          node.configure({
            bootstrap: node.name === 'n1' ? { initdb, post_bootstrap: script } : undefined,
            postgresql: { bin_dir: before, basebackup: node.name === 'n1' ? [] : own },
          });
        });
        [primary, keeper, linked] = cluster.nodes as [Node, Node, Node];
        for (const sql of CONTENTS) await primary.query(sql);
        await until('the standbys to replay', async () => {
          const sql =
            'SELECT FROM pg_stat_replication WHERE replay_lsn = pg_current_wal_flush_lsn()';
          return (await primary.query(sql)).length === cluster.nodes.length - 1;
        });
        // A standby's sequences are ahead of the primary's.
        oldDump = await dump(keeper);
      }, 600_000);
      afterAll(() => lab?.close());

      it(`keeps a standby's files${hasFaults ? ' through a power loss at each step, and clones one that is behind' : ''}`, async () => {
        const files = await inodes(linked);
        const args = ['upgrade', '--to', String(to), '--bin-dir', after, '--force'];
        const command = await Ctl.start(lab, primary, args);
        await command.prints(/Requesting/);
        expect(command.output).toMatch(/Upgrade n3(, then n4)? by hard links.*n2 keeps/s);
        if (hasFaults) {
          await cluster.node('n4').query('SELECT pg_wal_replay_pause()');
          await losePowerAtEachStep(linked);
        }
        await command.ended();
        await until('n3 to stream', async () => (await cluster.streaming()).includes('n3'));
        const output = await succeeds(lab, primary, ...args);
        expect(await inodes(linked), saidBy(linked)).toEqual(files);
        expect(output.match(/n\d could not use hard links: it stopped at/g)).toEqual(
          hasFaults ? ['n4 could not use hard links: it stopped at'] : null,
        );
        const leftovers = cluster
          .others(keeper.name)
          .flatMap((node) => [
            `${node.dataDir}.upgrade`,
            `${node.dataDir}/global/pgsql_tmp*`,
            `${space(node)}/PG_${from}_*`,
          ]);
        await expect.poll(() => globSync(leftovers), { timeout: DEADLINE_MS }).toEqual([]);
      });

      it('promotes that standby, whose data are sound and the same', async () => {
        for (const sql of CHANGES) await primary.query(sql);
        const expected = await dump(primary);
        const args = ['switchover', '--force', '--candidate', linked.name];
        await until('a switchover', async () => (await tenurectl(lab, linked, ...args)).code === 0);
        await guarantee('lost commit', async () => {
          expect(difference(await dump(linked), expected)).toEqual([]);
          const all = ['--all', '--install-missing', '--heapallindexed'];
          expect(await tool('pg_amcheck', linked, ...all)).toBe('');
          const sql = `SELECT FROM unnest('{near,far}'::regclass[]) t, pg_check_visible(t)`;
          expect(await linked.query(sql)).toEqual([]);
          await linked.query("INSERT INTO cache (note) VALUES ('new')");
          expect(await linked.query('SELECT note FROM cache')).toEqual([{ note: 'new' }]);
        });
        await linked.stop(DEADLINE_MS);
        const check = [join(after, 'pg_checksums'), '--check', '-D', linked.dataDir];
        expect(await run(check, { deadlineMs: DEADLINE_MS })).toMatch(/Bad checksums: +0/);
      });

      if (hasFaults)
        it('rolls back to the data that the keeper has', async () => {
          await linked.start();
          await until('n3 to run', async () => (await linked.rest('/health')).status === 200);
          await succeeds(lab, keeper, 'upgrade', '--rollback', '--force');
          await guarantee('lost commit', async () =>
            expect(difference(await dump(keeper), oldDump)).toEqual([]),
          );
        });
    },
  );
