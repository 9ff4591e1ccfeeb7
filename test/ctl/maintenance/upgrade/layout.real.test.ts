/** An upgrade in strict mode, with separate directories for WAL, a tablespace and the configuration, and a WAL archive. */
import { existsSync, mkdirSync, readdirSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { untilNothingIsKeptAside } from '../../../support/lab/archive.ts';
import { binDir, type Cluster, guarantee, Lab, type Node } from '../../../support/lab/index.ts';
import { needs } from '../../../support/needs.ts';
import { DEADLINE_MS, Load, tenurectl, until } from '../site.ts';
import {
  amcheck,
  NEW,
  OLD,
  startUpgradable,
  succeeds,
  UPGRADE,
  upgradeOf,
  versionOf,
} from './site.ts';

describe(
  'an upgrade with external directories',
  needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR', { timeout: 600_000 }),
  () => {
    let lab: Lab;
    let cluster: Cluster;
    let primary: Node;
    let keeper: Node;
    let load: Load | undefined;
    const [wal, space] = ['wal', 'space'].map(
      (name) => (node: Node) => join(node.folder, name),
    ) as [(node: Node) => string, (node: Node) => string];
    const configDir = (node: Node) => join(node.folder, 'etc/postgresql', String(OLD), 'main');
    const versionsIn = (node: Node) =>
      readdirSync(space(node)).map((name) => Number(name.split('_')[1]));
    const rows = async (node: Node) =>
      (await node.query('SELECT count(*)::int AS n FROM far'))[0]?.n;

    /** The request is refused until the candidate is a synchronous standby. */
    async function switchOverTo(candidate: Node): Promise<void> {
      const args = ['switchover', '--force', '--candidate', candidate.name];
      await until(
        'a switchover',
        async () => (await tenurectl(lab, candidate, ...args)).code === 0,
      );
      expect(await cluster.healthy(DEADLINE_MS)).toBe(candidate);
    }

    beforeAll(async () => {
      lab = Lab.open();
      const archive = lab.path('archive');
      const parameters = {
        wal_level: 'logical',
        archive_mode: 'on',
        archive_command: `test ! -f ${archive}/%f && cp %p ${archive}/%f || cmp %p ${archive}/%f`,
      };
      const postgresql = { parameters, recovery_conf: { restore_command: `cp ${archive}/%f %p` } };
      const source = join(lab.path('n1'), 'space');
      const script = `${join(binDir(), 'psql')} -c "CREATE TABLESPACE far LOCATION '${source}'"`;
      mkdirSync(source);
      cluster = await startUpgradable(
        lab,
        // No standby is to restart for a slot during the upgrade.
        {
          dcs: { synchronous_mode_strict: true, tenure: { keep_logical_slots: false }, postgresql },
        },
        (node) => {
          const isFirst = node.name === 'n1';
          const mappings = ['n1', 'n2', 'n3']
            .filter((name) => name !== node.name)
            .map((name) => ({
              'tablespace-mapping': `${join(lab.path(name), 'space')}=${space(node)}`,
            }));
          node.configure({
            bootstrap: isFirst
              ? {
                  initdb: [{ encoding: 'UTF8' }, 'no-data-checksums', { waldir: wal(node) }],
                  post_bootstrap: script,
                }
              : undefined,
            postgresql: {
              config_dir: configDir(node),
              basebackup: isFirst
                ? [{ checkpoint: 'fast' }]
                : [{ checkpoint: 'fast' }, { waldir: wal(node) }, mappings[0]],
            },
          });
        },
      );
      primary = cluster.node('n1');
      await primary.query(
        'CREATE EXTENSION amcheck; CREATE TABLE far TABLESPACE far AS SELECT generate_series(1, 5000)',
      );
      // Two changes of the primary leave history files in the archive.
      for (const name of ['n2', 'n1']) await switchOverTo(cluster.node(name));
      await untilNothingIsKeptAside(cluster.nodes);
    }, 600_000);
    afterAll(async () => {
      await load?.stop();
      await lab?.close();
    });

    it('refuses to lose a logical slot unless told to', async () => {
      await primary.query("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')");
      await primary.query('SELECT txid_current()');
      const { code, output } = await tenurectl(lab, primary, ...UPGRADE);
      expect([code, output]).toEqual([
        1,
        expect.stringContaining(`slot feed ${OLD < 17 ? 'cannot be kept' : 'has changes left'}`),
      ]);
    });

    it('keeps the layout, and leaves the keeper without a clone', async () => {
      load = await Load.start(lab, cluster);
      const output = await succeeds(lab, primary, ...UPGRADE, '--abandon-logical-slots');
      await load.finish();
      keeper = cluster.node((await upgradeOf(primary)).keeper);
      expect(output).toContain('In strict mode, commits wait for all that time.');
      expect(output).toContain(`${keeper.name} is cloned after --finish.`);
      for (const node of cluster.others(keeper.name)) {
        expect([
          await versionOf(node),
          readlinkSync(join(node.dataDir, 'pg_wal')),
          versionsIn(node),
        ]).toEqual([NEW, wal(node), [NEW]]);
        await guarantee('lost commit', async () =>
          expect([await rows(node), await amcheck(node)]).toEqual([5000, '']),
        );
      }
      expect([versionsIn(keeper), readdirSync(keeper.dataDir)]).toEqual([[OLD], []]);
      await until(
        "the keeper's slot to be dropped",
        async () => (await primary.query('TABLE pg_replication_slots')).length === 1,
      );
    });

    it("leaves no postgresql.conf, by which Debian's old package would find the cluster and drop it", () => {
      expect(
        cluster.nodes.filter((node) => existsSync(join(configDir(node), 'postgresql.conf'))),
      ).toEqual([]);
    });

    it('refuses a reinit that would clear the directories of the kept data', async () => {
      const { status, text } = await keeper.rest('/reinitialize', {
        method: 'POST',
        body: { force: true },
        deadlineMs: DEADLINE_MS,
      });
      expect([status, text, versionsIn(keeper)]).toEqual([
        503,
        expect.stringContaining('--finish'),
        [OLD],
      ]);
    });

    it('clones the keeper with --finish, and can then promote it', async () => {
      await succeeds(lab, primary, 'upgrade', '--finish', '--force');
      expect([
        await versionOf(keeper),
        readlinkSync(join(keeper.dataDir, 'pg_wal')),
        versionsIn(keeper),
      ]).toEqual([NEW, wal(keeper), [NEW]]);
      expect(existsSync(`${keeper.dataDir}.upgrade`)).toBe(false);
      await switchOverTo(keeper);
      await guarantee('lost commit', async () => expect(await rows(keeper)).toBe(5000));
    });
  },
);
