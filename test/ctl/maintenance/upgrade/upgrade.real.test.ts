/** One cluster with the sample's settings through a refusal, an upgrade under load, a rollback and a finish. */
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { saidBy } from '../../../e2e/daemon/watching.ts';
import {
  binDir,
  CHECKOUT,
  type Cluster,
  guarantee,
  Lab,
  Node,
} from '../../../support/lab/index.ts';
import { run } from '../../../support/lab/run.ts';
import { needs } from '../../../support/needs.ts';
import { DEADLINE_MS, Load, tenurectl, until } from '../site.ts';
import {
  amcheck,
  NEW,
  NEW_BIN_DIR,
  OLD,
  startUpgradable,
  succeeds,
  UPGRADE,
  upgradeOf,
  versionOf,
} from './site.ts';

const OWN_FILES = ['postgresql.key', 'tls/own.crt'];
const workMem = ({ name }: Node): string => `${name.slice(1)}MB`;

function expectOwnFiles({ dataDir, name }: Node): void {
  expect(OWN_FILES.map((file) => readFileSync(join(dataDir, file), 'utf8'))).toEqual([name, name]);
}

describe(
  'tenurectl upgrade',
  needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR', { timeout: 600_000 }),
  () => {
    let lab: Lab;
    let cluster: Cluster;
    let primary: Node;
    let keeper: Node;
    let load: Load | undefined;
    const versions = () => Promise.all(cluster.nodes.map(versionOf));
    const orders = async (node: Node) =>
      (await node.query('SELECT count(*)::int AS n FROM orders'))[0]?.n;

    beforeAll(async () => {
      lab = Lab.open();
      const initdb = [
        { encoding: 'UTF8' },
        { locale: 'C.UTF-8' },
        { 'wal-segsize': 4 },
        'data-checksums',
      ];
      cluster = await startUpgradable(lab, { config: { bootstrap: { initdb } } });
      const first = await cluster.waitForPrimary();
      await first.query(`CREATE EXTENSION amcheck;
      CREATE TABLE orders AS SELECT g AS id, md5(g::text) AS note FROM generate_series(1, 20000) g;
      CREATE INDEX ON orders (note)`);
      await until('a switchover', () => first.switchOver(DEADLINE_MS).then(() => true));
      primary = await cluster.healthy(DEADLINE_MS);
      for (const node of cluster.nodes) {
        await node.query(`ALTER SYSTEM SET work_mem = '${workMem(node)}'`);
        mkdirSync(join(node.dataDir, 'tls'));
        for (const file of OWN_FILES) writeFileSync(join(node.dataDir, file), node.name);
      }
    }, 600_000);
    afterAll(async () => {
      await load?.stop();
      await lab?.close();
    });

    it('names every obstacle at once, and changes nothing', async () => {
      await primary.query(
        `CREATE EXTENSION adminpack; ALTER DATABASE postgres SET force_parallel_mode = off`,
      );
      await until('the standbys to replay', async () => {
        const rows = await Promise.all(
          cluster.nodes.map((node) => node.query('TABLE pg_db_role_setting')),
        );
        return rows.every(({ length }) => length === 1);
      });
      const { code, output } = await tenurectl(lab, primary, ...UPGRADE);
      expect(output).toContain(
        `n1, n2, n3: PostgreSQL ${NEW} lacks the extension adminpack (database postgres)`,
      );
      expect(output).toContain(
        'rejects a setting of database postgres: unrecognized configuration parameter "force_parallel_mode"',
      );
      expect(code).toBe(1);
      await primary.query(
        `DROP EXTENSION adminpack; ALTER DATABASE postgres RESET ALL; CREATE TABLE odd (f regproc)`,
      );
      expect((await tenurectl(lab, primary, ...UPGRADE)).output).toMatch(
        /pg_upgrade failed: .*reg\* data types.*public\.odd\.f/,
      );
      await primary.query('DROP TABLE odd');
      const dryRun = await succeeds(lab, primary, ...UPGRADE, '--dry-run');
      expect(dryRun).toMatch(/one copy of new commits until n\d is linked: about \d+ s/);
      expect(await upgradeOf(primary)).toEqual({});
      expect(existsSync(`${primary.dataDir}.upgrade`)).toBe(false);
    });

    it('explains a wrong version or directory', async () => {
      const refusal = async (...args: string[]) =>
        (await tenurectl(lab, primary, 'upgrade', '--dry-run', ...args)).output;
      expect(await refusal('--to', String(OLD - 1))).toContain('pg_upgrade cannot downgrade');
      expect(await refusal('--to', String(NEW), '--bin-dir', binDir())).toContain(
        `${binDir()} has PostgreSQL ${OLD}; install it`,
      );
    });

    it('refuses in a container', async () => {
      const node = await Node.create(lab, {
        scope: 'pod',
        name: 'pod',
        etcdHosts: cluster.etcd.hosts,
        env: { KUBERNETES_SERVICE_HOST: '127.0.0.1' },
      });
      await node.start();
      await until('its primary', async () => (await node.rest('/primary')).status === 200);
      expect((await tenurectl(lab, node, ...UPGRADE)).output).toMatch(
        /pod: it runs in a container.*logical method/,
      );
      await node.stop();
    });

    it('upgrades every member while the pooler holds the clients', async () => {
      const { json: config } = await primary.rest('/config');
      const files = cluster.nodes.map(({ configFile }) => readFileSync(configFile, 'utf8'));
      load = await Load.start(lab, cluster);
      const output = await succeeds(lab, primary, ...UPGRADE);
      expect(output).toContain(`Success: PostgreSQL ${NEW} runs on n1, n2, n3.`);
      expect(
        cluster.nodes.filter((node) => /linked \d+ files/.test(saidBy(node))),
        output,
      ).toHaveLength(1);
      await primary.query('ALTER EXTENSION amcheck UPDATE');
      expect(await load.finish()).toEqual([]);
      expect(await versions()).toEqual([NEW, NEW, NEW]);
      await guarantee('lost commit', async () => {
        for (const node of cluster.nodes)
          expect([await orders(node), await amcheck(node)]).toEqual([20_000, '']);
      });
      const [carried] = await primary.query(`SELECT
      current_setting('wal_segment_size') AS segment, current_setting('data_checksums') AS checksums,
      (SELECT datcollate FROM pg_database WHERE datname = 'template0') AS locale,
      (SELECT count(*)::int FROM pg_stats WHERE tablename = 'orders') AS statistics`);
      expect(carried).toEqual({
        segment: '4MB',
        checksums: 'on',
        locale: 'C.UTF-8',
        statistics: 2,
      });
      for (const node of cluster.nodes) {
        expectOwnFiles(node);
        expect(await node.query('SHOW work_mem')).toEqual([{ work_mem: workMem(node) }]);
      }
      expect((await primary.rest('/config')).json).toEqual(config);
      expect(cluster.nodes.map(({ configFile }) => readFileSync(configFile, 'utf8'))).toEqual(
        files,
      );
    });

    it("keeps one standby's old data, on which PostgreSQL does not start", async () => {
      keeper = cluster.node((await upgradeOf(primary)).keeper);
      expect(cluster.nodes.filter(({ dataDir }) => existsSync(`${dataDir}.upgrade`))).toEqual([
        keeper,
      ]);
      const start = run([
        join(binDir(), 'postgres'),
        '-D',
        join(`${keeper.dataDir}.upgrade`, String(OLD)),
      ]);
      await expect(start).rejects.toThrow(/could not find the database system/);
      expect(await succeeds(lab, primary, 'list')).toContain(
        `${keeper.name} keeps the data of ${OLD}`,
      );
    });

    it('stays on the new version through a failover and a reboot', async () => {
      await until('a takeover to be possible', async () => {
        const { takeover } = (await primary.rest('/api/db/status')).json as {
          takeover: { obstacle: string | null };
        };
        return takeover.obstacle === null;
      });
      await primary.query("INSERT INTO orders VALUES (0, 'after the upgrade')");
      await primary.killEverything();
      await cluster.waitForPrimary({ not: primary.name, deadlineMs: DEADLINE_MS });
      await primary.start();
      primary = await cluster.healthy(DEADLINE_MS);
      // The rollback is to find another member's election in etcd.
      await until('a leader other than the keeper', async () => {
        if (primary === keeper) await primary.switchOver(DEADLINE_MS);
        primary = await cluster.healthy(DEADLINE_MS);
        return primary !== keeper;
      });
      expect(await versions()).toEqual([NEW, NEW, NEW]);
      await guarantee('lost commit', async () => expect(await orders(primary)).toBe(20_001));
    });

    it('rolls back to the last commit before the upgrade', async () => {
      // The old version would not start with this setting.
      await primary.query('ALTER SYSTEM SET reserved_connections = 1');
      const output = await succeeds(lab, primary, 'upgrade', '--rollback', '--force');
      expect(output).toMatch(/Every transaction committed since the upgrade \(20.*\) will be lost/);
      expect(await cluster.healthy(DEADLINE_MS)).toBe(keeper);
      expect(await versions()).toEqual([OLD, OLD, OLD]);
      await guarantee('lost commit', async () =>
        expect(await Promise.all(cluster.nodes.map(orders))).toEqual([20_000, 20_000, 20_000]),
      );
      expect(saidBy(keeper)).not.toContain('giving up the leader key');
      expectOwnFiles(primary);
      await until('a switchover', () => keeper.switchOver(DEADLINE_MS).then(() => true));
      await cluster.healthy(DEADLINE_MS);
    });

    it('leaves the lost rows to the commands of the guide', async () => {
      const guide = readFileSync(join(CHECKOUT, 'docs/guide/major-upgrade.md'), 'utf8');
      const script = (/```sh\n(cp -aL[^`]+)```/.exec(guide)?.[1] ?? '')
        .replace('DATA_DIR.upgrade/17', `${primary.dataDir}.upgrade/${NEW}`)
        .replaceAll('/usr/lib/postgresql/17/bin', NEW_BIN_DIR)
        .replace(/^psql .*/m, `${NEW_BIN_DIR}/$& -Atc 'SELECT note FROM orders WHERE id = 0'`);
      const stop = `trap '${NEW_BIN_DIR}/pg_ctl -s -D . stop' EXIT`;
      const options = { cwd: lab.path('r'), deadlineMs: DEADLINE_MS };
      expect(await run(['sh', '-ec', `${stop}\n${script}`], options)).toContain(
        'after the upgrade',
      );
    });

    it('deletes the kept data with --finish', async () => {
      await succeeds(lab, primary, 'upgrade', '--finish', '--force');
      const leftovers = ['.upgrade', '.own-files*', '.tenure/upgrade.pgpass'];
      for (const { dataDir } of cluster.nodes)
        expect(globSync(leftovers.map((suffix) => `${dataDir}${suffix}`))).toEqual([]);
      expect(await succeeds(lab, primary, 'list')).not.toContain('PostgreSQL');
      expect((await tenurectl(lab, primary, 'upgrade', '--rollback')).output).toContain(
        'no upgrade to roll back',
      );
    });
  },
);
