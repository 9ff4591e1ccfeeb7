/** Kills the command and the primary's daemon at the steps of an upgrade and a rollback, under load. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type Cluster, guarantee, Lab, type Node } from '../../../support/lab/index.ts';
import { needs } from '../../../support/needs.ts';
import { Ctl, DEADLINE_MS, Load, tenurectl, until } from '../site.ts';
import {
  amcheck,
  NEW,
  OLD,
  startUpgradable,
  succeeds,
  turnTakeoversOff,
  UPGRADE,
  upgradeOf,
  versionOf,
} from './site.ts';

describe(
  'an interrupted upgrade',
  needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR', { timeout: 600_000 }),
  () => {
    let lab: Lab;
    let cluster: Cluster;
    let load: Load | undefined;
    const versions = () => Promise.all(cluster.nodes.map(versionOf));
    const otherThan = ({ name }: Node): Node => cluster.others(name)[0] as Node;
    const appears = (node: Node, ...path: string[]) =>
      until(path.join('/'), () => existsSync(join(`${node.dataDir}.upgrade`, ...path)), 2);
    const leftovers = () => cluster.nodes.filter(({ dataDir }) => existsSync(`${dataDir}.upgrade`));

    /** A replaced primary may leave the slot of an absent member, or a standby that is still catching up. */
    async function begin(): Promise<{ primary: Node; command: Ctl }> {
      const primary = await cluster.healthy(DEADLINE_MS);
      load = await Load.start(lab, cluster);
      const command = await until('the checks to pass', async (seen) => {
        const attempt = await Ctl.start(lab, primary, UPGRADE);
        await attempt.prints(/Requesting|Error/);
        seen(attempt.output);
        return attempt.output.includes('Requesting') && attempt;
      });
      return { primary, command };
    }

    beforeAll(async () => {
      lab = Lab.open();
      cluster = await startUpgradable(lab, { dcs: { ttl: 15, loop_wait: 3, retry_timeout: 5 } });
      await (await cluster.waitForPrimary()).query('CREATE EXTENSION amcheck');
    }, 600_000);
    afterEach(() => load?.stop());
    afterAll(() => lab?.close());

    it('serves the old version again when pg_upgrade fails after its checks', async () => {
      const first = await cluster.waitForPrimary();
      await first.query(
        'CREATE VIEW checkpoints AS SELECT checkpoints_timed FROM pg_stat_bgwriter',
      );
      const { primary, command } = await begin();
      const { code, output } = await command.ended();
      expect(output).toMatch(
        /the cluster runs on PostgreSQL \d+: pg_upgrade failed: .*checkpoints_timed/,
      );
      expect(output).not.toContain('re-initdb');
      expect(code).toBe(1);
      expect(await load?.finish()).toEqual([]);
      expect(await cluster.healthy(DEADLINE_MS)).toBe(primary);
      expect(leftovers()).toEqual([]);
      await primary.query('DROP VIEW checkpoints');
    });

    it('fails over on the old version when the daemon dies after pg_upgrade has linked the files', async () => {
      const { primary, command } = await begin();
      await appears(primary, String(OLD), 'global', 'pg_control.old');
      await primary.kill();
      const { code, output } = await command.ended();
      expect([code, output]).toEqual([
        1,
        expect.stringContaining(`${primary.name} lost the leader key`),
      ]);
      await primary.start();
      expect(await cluster.healthy(DEADLINE_MS)).not.toBe(primary);
      await load?.finish();
      expect([await versions(), leftovers()]).toEqual([[OLD, OLD, OLD], []]);
      await guarantee('lost commit', async () => expect(await amcheck(primary)).toBe(''));
    });

    it('returns to the old data when the machine restarts in the middle of pg_upgrade', async () => {
      const { primary, command } = await begin();
      await appears(primary, String(OLD), 'postmaster.pid');
      await command.killAt(/running pg_upgrade/);
      await primary.killEverything();
      await primary.start();
      await until(
        'the failure to be recorded',
        async () => (await upgradeOf(primary)).phase === 'failed',
      );
      await cluster.healthy(DEADLINE_MS);
      await load?.finish();
      expect([await versions(), leftovers()]).toEqual([[OLD, OLD, OLD], []]);
    });

    it('completes although the daemon dies right after the commit, and the command at every step', async () => {
      const { primary, command } = await begin();
      await command.killAt(/Preparing|running pg_upgrade/);
      const journal = join(`${primary.dataDir}.tenure`, 'upgrade.json');
      await until(
        'the commit',
        () => /"step":"(switching|waiting)"/.test(readFileSync(journal, 'utf8')),
        1,
      );
      await primary.kill();
      const elsewhere = otherThan(primary);
      await (await Ctl.start(lab, elsewhere, UPGRADE)).killAt(/Starting/);
      await primary.start();
      await (await Ctl.start(lab, elsewhere, UPGRADE)).killAt(
        /hard links|Cloning|Rebuilding|Success/,
      );
      expect(await succeeds(lab, primary, ...UPGRADE)).toContain(
        `PostgreSQL ${NEW} runs on n1, n2, n3`,
      );
      await load?.finish();
      await guarantee('lost commit', async () => {
        for (const node of cluster.nodes)
          expect([await versionOf(node), await amcheck(node)]).toEqual([NEW, '']);
      });
    });

    it('returns to the new version when the keeper is lost as a rollback begins', async () => {
      const primary = await cluster.healthy(DEADLINE_MS);
      const keeper = cluster.node((await upgradeOf(primary)).keeper);
      await primary.query('CREATE TABLE after_upgrade AS SELECT 1 AS id');
      const control = join(`${keeper.dataDir}.upgrade`, String(OLD), 'global', 'pg_control.old');
      const command = await Ctl.start(lab, primary, ['upgrade', '--rollback', '--force']);
      await command.prints(/will be lost/);
      await keeper.killEverything();
      await command.killAt(/Waiting|Starting/);
      await until('the primary to stop', () =>
        existsSync(join(`${primary.dataDir}.upgrade`, String(NEW), 'global', 'pg_control.old')),
      );
      await until('the rollback to be reversed', async (seen) => {
        const { output } = await tenurectl(lab, primary, ...UPGRADE);
        seen(output);
        return output.includes('Success');
      });
      await guarantee('lost commit', async () =>
        expect(await primary.query('TABLE after_upgrade')).toEqual([{ id: 1 }]),
      );
      await keeper.start();
      await cluster.healthy(DEADLINE_MS);
      expect([await versions(), existsSync(control)]).toEqual([[NEW, NEW, NEW], true]);
    });

    it('does not lead on the old data while the upgraded primary can still accept writes', async () => {
      const primary = await cluster.healthy(DEADLINE_MS);
      const keeper = cluster.node((await upgradeOf(primary)).keeper);
      await turnTakeoversOff(lab, cluster);
      await primary.kill();
      const rollback = ['upgrade', '--rollback', '--force'];
      await (await Ctl.start(lab, keeper, rollback)).killAt(/Waiting for the leader to stop/);
      await until(
        'the keeper to lead',
        async () => (await keeper.query('SELECT WHERE NOT pg_is_in_recovery()')).length === 1,
        20,
      );
      await guarantee('two writers', () => expect(primary.postgresProcesses()).toEqual([]));
      await primary.start();
      await cluster.healthy(DEADLINE_MS);
      expect((await tenurectl(lab, primary, ...rollback)).output).toContain(
        `PostgreSQL ${OLD} runs on n1, n2, n3`,
      );
      await succeeds(lab, keeper, 'upgrade', '--finish', '--force');
      expect(leftovers()).toEqual([]);
    });
  },
);
