/** A real gap: the primary dies with unarchived WAL that its standby has already recycled. */
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { doctorOn, typeRemedies } from '../../health/doctor-on.ts';
import { untilFound } from '../../health/repairs.ts';
import { flushArchiver, WalArchive } from '../../support/lab/archive.ts';
import {
  CHECKOUT,
  Cluster,
  guarantee,
  type Node,
  waitFor,
  withLab,
} from '../../support/lab/index.ts';

const DEADLINE_MS = 90_000;

function doctorSays({ configFile }: Node, text: string): Promise<string> {
  return waitFor(`doctor to say ${text}`, DEADLINE_MS, async (seen) => {
    const { all } = await execa(join(CHECKOUT, 'bin', 'tenurectl'), ['-c', configFile, 'doctor'], {
      all: true,
      reject: false,
    });
    seen(all);
    return all.includes(text) && all;
  });
}

it(
  'reports the gap after a failover, and nothing once the former primary has filled it',
  () =>
    withLab(async (lab) => {
      const parameters = { ...new WalArchive(lab).parameters, wal_keep_size: '16MB' };
      const cluster = await Cluster.create(lab, {
        nodes: 2,
        haproxy: false,
        dcs: { ttl: 8, synchronous_mode: true, postgresql: { parameters } },
        config: {
          restapi: { authentication: { username: 'operator', password: 'secret' } },
          etcd3: { username: 'root', password: 'secret' },
        },
      });
      await cluster.etcd.demandUsers('secret');
      await cluster.startDaemons();
      const primary = await cluster.healthy(DEADLINE_MS);
      const [standby] = cluster.others(primary.name) as [Node];
      await flushArchiver(primary);
      await primary.query("ALTER SYSTEM SET archive_command = 'false'");
      await primary.query('SELECT pg_reload_conf()');
      await primary.query('CREATE TABLE t ()');
      await primary.query('SELECT pg_switch_wal()');
      await primary.query('INSERT INTO t DEFAULT VALUES');
      const [lost] = await primary.query('SELECT pg_walfile_name(pg_current_wal_lsn()) AS name');
      await waitFor(
        'the standby to recycle the segment',
        DEADLINE_MS,
        async () => {
          await primary.query('SELECT pg_switch_wal()');
          for (const node of [primary, standby]) await node.query('CHECKPOINT');
          return (
            (await standby.query('SELECT FROM pg_ls_waldir() WHERE name <= $1', [lost?.name]))
              .length === 0
          );
        },
        700,
      );
      await doctorSays(standby, 'Passed: failover');
      // Without a reload, this takes effect at the next start.
      await primary.query('ALTER SYSTEM RESET archive_command');
      await primary.killEverything();
      await cluster.waitForPrimary({ not: primary.name, deadlineMs: DEADLINE_MS });
      expect(await doctorSays(standby, 'WARNING archive.gap')).toMatch(
        /timeline 1 from 0\/\w+000000 to/,
      );

      const cwd = lab.path('operator');
      await typeRemedies([await untilFound(() => doctorOn(standby), 'archive.gap')], { cwd });
      const label = await execa('tar', ['-xOf', 'base-backup/base.tar', 'backup_label'], { cwd });
      expect(label.stdout).toContain('START TIMELINE: 2');

      await primary.start();
      await cluster.healthy(DEADLINE_MS);
      await guarantee('bad restore', async () =>
        expect(
          await doctorSays(
            standby,
            'hba, rewind, settings, collation, slots, archive, timing, api, certificates',
          ),
        ).not.toContain('archive.gap'),
      );
    }),
  300_000,
);
