/** Backups through a major upgrade and its rollback. Each test continues where the previous one ended. */
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { flushArchiver, untilNothingIsKeptAside } from '../../support/lab/archive.ts';
import { binDir } from '../../support/lab/binaries.ts';
import { guarantee } from '../../support/lab/failures.ts';
import { type Cluster, Lab, waitFor } from '../../support/lab/index.ts';
import { CHECKOUT } from '../../support/lab/lab.ts';
import { Node } from '../../support/lab/node.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';
import { NEW, NEW_BIN_DIR, OLD, startUpgradable, UPGRADE } from './upgrade/site.ts';

const DEADLINE_MS = 400_000;
const PGBACKREST = process.env.TENURE_LAB_NEWER_PGBACKREST_DIR;
const dcs = { ttl: 30, retry_timeout: 10 };

interface Row {
  Backup: string;
  State: string;
  PostgreSQL: number;
}

let lab: Lab;
let cluster: Cluster;
let config: Record<string, unknown>;
let env: Record<string, string>;
let beforeUpgrade: string;

const until = <T>(what: string, probe: () => Promise<T>) => waitFor(what, DEADLINE_MS, probe, 500);
const ctlOf = (node: Node, ...args: string[]) =>
  run([join(CHECKOUT, 'bin/tenurectl'), '-c', node.configFile, ...args], {
    deadlineMs: DEADLINE_MS,
    env,
  });
const ctl = (...args: string[]) => ctlOf(cluster.node('n1'), ...args);
const primary = () => cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
const list = async () => JSON.parse(await ctl('backup', 'list', '-f', 'json')) as Row[];
const listed = async () => (await list()).map((row) => `${row.PostgreSQL} ${row.State}`);
const now = async (node: Node) => String((await node.query('SELECT now()::text'))[0]?.now);

const upgraded = () => join(lab.folder, 'stanza-upgraded');

/** A pgBackRest that never reports the end of its first stanza-upgrade. */
const hangingOnce = () => `#!/bin/sh
case "$*" in *stanza-upgrade*) if [ ! -e ${upgraded()} ]; then
  ${PGBACKREST}/pgbackrest "$@" && touch ${upgraded()} && exec sleep 3600
fi ;; esac
exec ${PGBACKREST}/pgbackrest "$@"
`;

async function status() {
  const { json } = await (await primary()).rest('/api/db/status', { deadlineMs: DEADLINE_MS });
  return (json as ClusterStatus).backup;
}

async function expectSoundBackups() {
  const newest = (await list()).at(-1)?.Backup;
  expect(await ctl('backup', 'verify')).toContain(`Backup ${newest} verified`);
  await until('the restore window', async () => {
    const found = await status();
    return found?.recovery?.restorable && found.verified?.label === newest;
  });
  expect(await status()).toMatchObject({
    last: { label: newest },
    backupError: null,
    recovery: { faults: [], windows: [expect.anything()] },
  });
  // Findings about other things, such as the missing third member, set the exit code.
  const report = await run(
    [
      'sh',
      '-c',
      '"$0" -c "$1" doctor -f json; true',
      join(CHECKOUT, 'bin/tenurectl'),
      cluster.node('n1').configFile,
    ],
    { deadlineMs: DEADLINE_MS, env },
  );
  const { findings } = JSON.parse(report) as { findings: { id: string }[] };
  expect(findings.filter(({ id }) => /^(archive|backup)\./.test(id))).toEqual([]);
}

const newMember = (scope: string) =>
  Node.create(lab, { scope, name: scope, etcdHosts: cluster.etcd.hosts, dcs, env, config });
const restore = (node: Node, ...target: string[]) =>
  ctlOf(node, 'backup', 'restore', '--from', 'demo', ...target);

async function expectRows(copy: Node, rows: readonly number[]) {
  await copy.start();
  await until(`${copy.name} to lead`, async () => (await copy.rest('/primary')).status === 200);
  await guarantee('bad restore', async () => {
    expect((await copy.query('TABLE t ORDER BY n')).map(({ n }) => n)).toEqual(rows);
  });
  await copy.killEverything();
}

describe(
  'backups',
  needs(NEW > OLD && PGBACKREST, 'a newer PostgreSQL and pgBackRest', { timeout: 2 * DEADLINE_MS }),
  () => {
    beforeAll(async () => {
      lab = Lab.open();
      const backup = {
        repository: join(lab.folder, 'repository'),
        port: await lab.port(),
        schedule: { full: 0, incremental: 0, verify: 0 },
        create_replicas: true,
        retention: 3,
      };
      config = {
        bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
        tenure: { backup },
      };
      writeFileSync(join(lab.path('bin'), 'pgbackrest'), hangingOnce(), { mode: 0o755 });
      env = { PATH: `${lab.path('bin')}:${process.env.PATH}` };
      cluster = await startUpgradable(lab, {
        nodes: 2,
        haproxy: false,
        pgbouncer: false,
        dcs,
        env,
        config,
      });
      const first = await primary();
      await first.query('CREATE TABLE t AS SELECT 1 AS n');
      await until('the backup service', status);
      await ctl('backup', 'create');
      await first.switchOver(DEADLINE_MS);
      await cluster.healthy(DEADLINE_MS);
      await untilNothingIsKeptAside(cluster.nodes);
    }, 2 * DEADLINE_MS);
    afterAll(() => lab.close());

    it('go on after an upgrade, although the schedule is off and the leader is killed', async () => {
      await (await primary()).query('INSERT INTO t VALUES (2)');
      beforeUpgrade = await now(await primary());
      const leader = await primary();
      const killLeader = async () => {
        await until('stanza-upgrade', async () => existsSync(upgraded()));
        await leader.kill();
        await leader.start();
      };
      await Promise.all([ctl(...UPGRADE), killLeader()]);
      expect(await listed()).toEqual([`${OLD} ok`, `${NEW} ok`]);
      await (await primary()).query('INSERT INTO t VALUES (3)');
      await expectSoundBackups();
      for (const { log } of cluster.nodes)
        expect(readFileSync(log, 'utf8')).not.toMatch(
          /restores are limited|the copy has system identifier/,
        );
    });

    it('from before the upgrade are verified with the old programs', async () => {
      const [before, after] = (await list()).map(({ Backup }) => Backup);
      expect(await ctl('backup', 'verify', '--backup', String(before))).toContain('verified');
      expect((await status())?.verified?.label).toBe(after);
      expect(await ctl('backup', 'list')).toContain(
        `Restore window (earlier, on PostgreSQL ${OLD}): 2`,
      );
    });

    it('restore every row to a time just before the upgrade', async () => {
      const copy = await newMember('before');
      copy.configure({ postgresql: { bin_dir: NEW_BIN_DIR } });
      await expect(restore(copy, '--time', beforeUpgrade)).rejects.toThrow(
        `is version ${NEW}; set postgresql.bin_dir to the programs of PostgreSQL ${OLD}`,
      );
      copy.configure({ postgresql: { bin_dir: binDir() } });
      const [first] = await list();
      const late = ['--time', await now(await primary()), '--backup', String(first?.Backup)];
      await expect(restore(copy, ...late)).rejects.toThrow(`use --end --backup ${first?.Backup}`);
      await restore(copy, '--time', beforeUpgrade);
      await expectRows(copy, [1, 2]);
    });

    it('go on after a rollback, and keep what the rollback lost', async () => {
      await flushArchiver(await primary());
      await ctl('upgrade', '--rollback', '--force');
      expect(await listed()).toEqual([`${OLD} ok`, `${NEW} ok`, `${OLD} ok`]);
      const oldest = String((await list())[0]?.Backup);
      expect(await ctl('backup', 'verify', '--backup', oldest)).toContain(`${oldest} verified`);
      await ctl('backup', 'create');
      expect(await listed()).toEqual([`${OLD} ok`, `${NEW} ok`, `${OLD} ok`, `${OLD} ok`]);
    });

    it('expire only once the upgrade is finished', async () => {
      await ctl('upgrade', '--finish', '--force');
      // Retention removes the oldest backup, and must leave the WAL of the next one.
      await ctl('backup', 'create', '--type', 'incr');
      expect(await listed()).toEqual([`${NEW} ok`, `${OLD} ok`, `${OLD} ok`, `${OLD} ok`]);
      await (await primary()).query('INSERT INTO t VALUES (4)');
      await expectSoundBackups();
      const copy = await newMember('lost');
      copy.configure({ postgresql: { bin_dir: NEW_BIN_DIR } });
      await restore(copy, '--end', '--backup', String((await list())[0]?.Backup));
      await expectRows(copy, [1, 2, 3]);
    });

    it('of an earlier version are marked when their WAL is corrupt', async () => {
      const archive = join(lab.folder, `repository/archive/demo/${NEW}-2`);
      const files = readdirSync(archive, { recursive: true }).map(String);
      // Only the checksums are made wrong, because pgBackRest gives up if it cannot read the first segment's header.
      for (const file of files.filter((name) => /[\dA-F]{24}-/.test(name)))
        renameSync(join(archive, file), join(archive, file.replace(/[\da-f]{40}/, '0'.repeat(40))));
      await ctl('backup', 'verify');
      expect(await listed()).toEqual([`${NEW} no WAL`, `${OLD} ok`, `${OLD} ok`, `${OLD} ok`]);
    });
  },
);
