/** A primary on a small file system runs short of space, transaction IDs and connections. The printed remedies repair it. */
import { mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { execa } from 'execa';
import type pg from 'pg';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { canMount, OWN_MOUNTS } from '../machines/small-disks.ts';
import { binDir, CHECKOUT, Cluster, Lab, type Node, waitFor } from '../support/lab/index.ts';
import { LOOPBACK } from '../support/lab/place.ts';
import { needs } from '../support/needs.ts';

const DEADLINE_MS = 90_000;
const MB = 1024 ** 2;
const SEGMENT = "SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()";
const ROWS = "SELECT repeat('x', 1000) AS x FROM generate_series(1, 150000)";

describe('early warnings', needs(canMount, 'mount namespaces', { timeout: 240_000 }), () => {
  let lab: Lab;
  let [n1, n2] = [] as unknown as [Node, Node];
  let disk: string;
  const clients: pg.Client[] = [];
  const inside = (path: string): string => `/proc/${n1.daemon?.pid}/root${path}`;

  beforeAll(async () => {
    lab = Lab.open();
    disk = lab.path('n1', 'disk');
    const mount = 'mount -t tmpfs -o size=1500m,nr_inodes=5000,mode=0700 tmpfs "$0" && exec "$@"';
    const small = { ...LOOPBACK, disk, enter: ['unshare', ...OWN_MOUNTS, 'sh', '-c', mount, disk] };
    const parameters = {
      autovacuum_freeze_max_age: 100_000,
      autovacuum_multixact_freeze_max_age: 10_000,
      autovacuum_naptime: 3,
      max_prepared_transactions: 2,
      max_connections: 30,
      hot_standby_feedback: 'on',
      wal_receiver_status_interval: 1,
      wal_level: 'logical',
      wal_keep_size: '16MB',
      min_wal_size: '32MB',
      max_wal_size: '32MB',
      archive_mode: 'on',
      archive_command: `test ! -e ${lab.folder}/broken`,
    };
    const cluster = await Cluster.create(lab, {
      nodes: 2,
      haproxy: false,
      // A restart to copy a slot would end the standby's sessions.
      dcs: {
        ttl: 30,
        retry_timeout: 10,
        tenure: { keep_logical_slots: false },
        postgresql: { parameters },
      },
      place: (name) => (name === 'n1' ? small : LOOPBACK),
    });
    [n1, n2] = cluster.nodes as [Node, Node];
    await n1.start();
    await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
    await n2.start();
    await cluster.healthy(DEADLINE_MS);
    // A reserve that came later would take most of what fill() leaves.
    await waitFor('the reserve', DEADLINE_MS, async () => {
      const { members } = (await n1.rest('/api/db/status')).json as ClusterStatus;
      return members[0]?.resources?.reserve?.disks[0]?.heldBytes === 128 * MB;
    });
  }, 240_000);
  afterEach(async () => {
    await Promise.all(clients.splice(0).map((client) => client.end()));
    rmSync(inside(`${disk}/filler`), { force: true, recursive: true });
  });
  afterAll(() => lab?.close());

  async function session(node: Node, ...statements: string[]): Promise<void> {
    const client = await node.connect({ statementMs: DEADLINE_MS });
    clients.push(client);
    for (const statement of statements) await client.query(statement);
  }

  /** Judges the standby's status, without any diagnostics. */
  async function current(id: string): Promise<Finding | undefined> {
    const value = (await n2.rest('/api/db/status')).json as ClusterStatus;
    const { findings, unchecked } = examine({
      scope: value.scope,
      now: Date.now(),
      options: ['-c', n2.configFile],
      leader: { known: true, value: 'n1' },
      status: { known: true, value },
      members: value.members.map(({ name }) => ({ name, diagnostics: { known: false, why: '' } })),
      etcd: [],
    });
    const found = findings.find((one) => one.id === id && one.member !== 'n2');
    const gap = unchecked.find(
      ({ checks, reason }) => reason && checks.some((one) => id.startsWith(one)),
    );
    if (!found && gap) throw new Error(gap.reason);
    return found;
  }

  const finds = (id: string, problem: RegExp): Promise<Finding> =>
    waitFor(`${id} with ${problem}`, DEADLINE_MS, async (seen) => {
      const found = await current(id);
      seen(JSON.stringify(found ?? null));
      return found !== undefined && problem.test(found.problem) && found;
    });

  const clears = (id: string) =>
    expect.poll(() => current(id), { timeout: DEADLINE_MS, interval: 500 }).toBeUndefined();

  async function repairs({ id, remedy }: Finding): Promise<void> {
    const env = { PATH: `${CHECKOUT}/bin:${binDir()}:${process.env.PATH}`, PGPASSWORD: 'secret' };
    for (const { command } of remedy) {
      const typed = command?.startsWith('sudo ')
        ? command.slice(5).replace(disk, inside(disk))
        : command;
      if (typed) await execa('bash', ['-c', typed], { env });
    }
    await clears(id);
  }

  /** Leaves a little less than 15% free. */
  async function fill(path = `${disk}/filler`): Promise<void> {
    await clears('disk.space');
    const { bavail, bsize } = statfsSync(inside(disk));
    mkdirSync(dirname(inside(path)), { recursive: true });
    await execa`fallocate -l ${bavail * bsize - 180 * MB} ${inside(path)}`;
  }

  async function writeWal(): Promise<void> {
    await session(n1, ...Array<string>(12).fill(SEGMENT), 'CHECKPOINT');
  }

  it('names a slot that holds the space, and the time left', async () => {
    await session(n1, "SELECT pg_create_physical_replication_slot('gone', true)");
    await writeWal();
    await fill();
    const found = await finds('disk.space', /full in \d.*outside PostgreSQL.*slot gone/);
    expect(found).toMatchObject({ severity: 'warning', member: 'n1', subject: disk });
    await repairs(found);
  });

  it('names a slot that has lost its WAL', async () => {
    const keep = (max_slot_wal_keep_size: string | null) =>
      n1.rest('/config', {
        method: 'PATCH',
        body: { postgresql: { parameters: { max_slot_wal_keep_size } } },
      });
    await keep('64MB');
    await session(n1, "SELECT pg_create_physical_replication_slot('dead', true)");
    // One segment at a time, so that the standby's slot keeps up.
    await waitFor('the loss of the slot', DEADLINE_MS, async () => {
      for (const statement of [SEGMENT, 'CHECKPOINT']) await n1.query(statement);
      const lost = "SELECT FROM pg_replication_slots WHERE wal_status = 'lost'";
      return (await n1.query(lost)).length > 0;
    });
    await keep(null);
    await repairs(await finds('slots.lost', /slot dead is invalidated/));
    expect(await n1.query('SELECT slot_name FROM pg_replication_slots')).toEqual([
      { slot_name: 'n2' },
    ]);
  });

  it('names unarchived WAL', async () => {
    writeFileSync(`${lab.folder}/broken`, '');
    await writeWal();
    await fill();
    const found = await finds('disk.space', /unarchived WAL/);
    rmSync(`${lab.folder}/broken`);
    await session(n1, 'CREATE TABLE wake ()', 'SELECT pg_switch_wal()');
    const waiting = "SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'";
    await expect.poll(() => n1.query(waiting), { timeout: DEADLINE_MS }).toEqual([]);
    await repairs(found);
  });

  it('names temporary files', async () => {
    await session(n1, `DECLARE held CURSOR WITH HOLD FOR ${ROWS}`);
    await fill();
    await repairs(await finds('disk.space', /temporary files/));
  });

  it('names the largest table, although it is locked', async () => {
    await session(n1, `CREATE UNLOGGED TABLE "a b" AS ${ROWS}`, 'BEGIN', 'LOCK "a b"');
    await fill();
    await finds('disk.space', /public\."a b" in postgres 1\d\d MB/);
    await clients[0]?.query('DROP TABLE "a b"; COMMIT');
    await clears('disk.space');
  });

  it.each([
    ['/log/postgresql-1.log', /held by logs in/],
    ['.failed/base', /held by the set-aside directory/],
  ])('names DATA%s', async (path, problem) => {
    await fill(`${n1.dataDir}${path}`);
    await repairs(await finds('disk.space', problem));
  });

  it('counts inodes', async () => {
    for (let left = statfsSync(inside(disk)).ffree; left > 150; left--)
      mkdirSync(inside(`${disk}/filler/${left}`), { recursive: true });
    await finds('disk.inodes', /of 5000 inodes/);
    rmSync(inside(`${disk}/filler`), { recursive: true });
    await clears('disk.inodes');
  });

  const repeat = (times: number, body: string) =>
    session(
      n1,
      'SET synchronous_commit = off',
      `DO $$ BEGIN FOR i IN 1..${times} LOOP ${body}; COMMIT; END LOOP; END $$`,
    );

  it('names everything that leads to wraparound', async () => {
    await session(n1, "SELECT pg_create_logical_replication_slot('stuck', 'pgoutput')");
    await session(n2, 'BEGIN ISOLATION LEVEL REPEATABLE READ', 'SELECT 1');
    await session(n1, 'BEGIN', 'SELECT txid_current()', "PREPARE TRANSACTION 'it''s'");
    await session(n1, 'BEGIN', 'SELECT txid_current()');
    await repeat(210_000, 'PERFORM txid_current()');
    const found = await finds('wraparound.xid', /\(lab\) on n2.*hot_standby_feedback/);
    for (const cause of ['slot stuck', "prepared transaction 'it''s'", '(lab) on n1'])
      expect(found.problem).toContain(cause);
    await repairs(found);
  });

  it('finds old multixacts', async () => {
    await session(n1, 'CREATE TABLE two AS SELECT generate_series(1, 2) AS id');
    await session(n1, 'BEGIN', 'SELECT FROM two FOR SHARE');
    await repeat(21_000, 'PERFORM FROM two FOR SHARE');
    await repairs(await finds('wraparound.multixact', /transaction of process \d+ \(lab\) on n1/));
  });

  it('counts connections, also when the daemon gets none', async () => {
    while (clients.length < 22) await session(n1);
    await repairs(await finds('connections.near-limit', /max_connections is 30.*Role postgres/));
    const full = await waitFor('no connection to be left', DEADLINE_MS, async () => {
      await session(n1).catch(() => undefined);
      const found = await current('connections.near-limit');
      return found?.problem.includes('including those for superusers') === true && found;
    });
    await repairs(full);
  });

  const pause = () => n1.rest('/config', { method: 'PATCH', body: { pause: true } });

  it("finds a pause that was set as Patroni's tools do", async () => {
    await pause();
    await repairs(await finds('failover.paused', /paused/));
  });

  it('names the slot while PostgreSQL is down', async () => {
    await session(n1, "SELECT pg_create_physical_replication_slot('gone', true)");
    await pause();
    await writeWal();
    await finds('failover.paused', /paused/);
    await n1.killPostgres();
    await fill();
    const { remedy } = await finds('disk.space', /slot gone/);
    expect(JSON.stringify(remedy)).toContain('Once PostgreSQL runs again');
  });
});
