/** Rule S14: a member that has lost the end of its WAL, or is an older snapshot, costs no acknowledged commit. */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { zeroWalFrom } from '../../support/lab/damage.ts';
import { binDir, Cluster, connect, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 60_000;
const TEST_MS = 180_000;
const ROWS = 2000;
/** Seconds. The leader key outlasts the power loss, also on a busy machine. */
const TTL = 20;
const MODES = { quorum: 'quorum', priority: true, asynchronous: false } as const;
type Mode = keyof typeof MODES;

let lab: Lab;
let cluster: Cluster;

beforeEach(() => {
  lab = Lab.open();
});
afterEach(() => lab.close());

async function startCluster(mode: Mode, dcs: object = {}): Promise<Node> {
  const settings = { ttl: TTL, synchronous_mode: MODES[mode], failsafe_mode: true, ...dcs };
  cluster = await Cluster.start(lab, { scope: 'lost', haproxy: false, dcs: settings });
  const primary = await settled(mode);
  await primary.query(
    'CREATE ROLE app LOGIN; CREATE TABLE kept (id int); GRANT ALL ON kept TO app',
  );
  // The checkpoint record has to survive the damage, or PostgreSQL would not start.
  await primary.query('CHECKPOINT');
  return primary;
}

async function synchronousStandbys(): Promise<readonly string[]> {
  const sync = JSON.parse((await cluster.etcd.get('/service/lost/sync'))?.value ?? '{}');
  return (sync as { sync_standby?: string | null }).sync_standby?.split(',') ?? [];
}

async function settled(mode: Mode): Promise<Node> {
  const primary = await cluster.healthy(DEADLINE_MS);
  const wanted = { quorum: 2, priority: 1, asynchronous: 0 }[mode];
  await waitFor('/sync', DEADLINE_MS, async () => (await synchronousStandbys()).length === wanted);
  return primary;
}

async function count(node: Node): Promise<number> {
  const [row] = await node.query<{ count: number }>('SELECT count(*)::int FROM kept');
  return row?.count ?? -1;
}

async function allHave(rows: number, nodes = cluster.nodes): Promise<void> {
  for (const node of nodes)
    await waitFor(`${rows} rows on ${node.name}`, DEADLINE_MS, async (seen) => {
      seen(`${await count(node)} rows`);
      return (await count(node)) === rows;
    });
}

/** @returns where the WAL ended before the rows */
async function commitRows(primary: Node): Promise<string> {
  const [before] = await primary.query<{ lsn: string }>('SELECT pg_current_wal_flush_lsn() AS lsn');
  await primary.query('INSERT INTO kept SELECT generate_series(1, $1::int)', [ROWS]);
  await allHave(ROWS);
  return before?.lsn ?? '';
}

const powerOff = (nodes = cluster.nodes): Promise<unknown> => {
  // No member may see another one fail.
  for (const node of nodes) node.freeze();
  return Promise.all(nodes.map((node) => node.killEverything()));
};

/** What an ordinary client finds on the member; undefined if it is not admitted. */
async function rowsForClient(node: Node): Promise<number | undefined> {
  const client = await connect({ port: node.postgresPort, user: 'app', password: '' }).catch(
    () => undefined,
  );
  try {
    return (await client?.query('SELECT count(*)::int FROM kept'))?.rows[0].count;
  } finally {
    await client?.end();
  }
}

/** The first primary has every row, and in the end all members have equal copies. */
async function nothingIsLost(): Promise<void> {
  const primary = await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
  expect(await count(primary)).toBe(ROWS);
  await primary.query('INSERT INTO kept VALUES (0)');
  await cluster.healthy(DEADLINE_MS);
  await allHave(ROWS + 1);
  for (const node of cluster.nodes)
    await waitFor(`a client on ${node.name}`, DEADLINE_MS, () => rowsForClient(node));
}

const logs = (node: Node, text: string): Promise<unknown> =>
  waitFor(`"${text}" in the log of ${node.name}`, DEADLINE_MS, () =>
    readFileSync(node.log, 'utf8').includes(text),
  );

const keyExpires = (): Promise<unknown> =>
  waitFor('the leader key to expire', DEADLINE_MS, async () => {
    return (await cluster.etcd.get('/service/lost/leader')) === undefined;
  });

/** @returns a function that puts the copies back */
function snapshot(...folders: readonly string[]): () => void {
  for (const folder of folders) execFileSync('cp', ['-a', folder, `${folder}.snapshot`]);
  return () => {
    for (const folder of folders) {
      rmSync(folder, { recursive: true });
      execFileSync('mv', [`${folder}.snapshot`, folder]);
    }
  };
}

function crashSnapshot(node: Node, ...folders: readonly string[]): () => void {
  const thaw = node.freeze();
  try {
    return snapshot(...folders);
  } finally {
    thaw();
  }
}

const stateDir = (node: Node): string => `${node.dataDir}.tenure`;

function discardedCommits(node: Node): number {
  const root = join(stateDir(node), 'discarded');
  return (existsSync(root) ? readdirSync(root) : [])
    .map((id) => JSON.parse(readFileSync(join(root, id, 'record.json'), 'utf8')).commits as number)
    .reduce((sum, commits) => sum + commits, 0);
}

describe('a primary that has lost the end of its WAL', { timeout: TEST_MS }, () => {
  it.each(['quorum', 'priority', 'asynchronous'] as const)(
    'gives way when all machines are switched on together: %s mode',
    async (mode) => {
      const primary = await startCluster(mode);
      const lsn = await commitRows(primary);
      await powerOff();
      await zeroWalFrom(primary.dataDir, lsn);
      await cluster.startDaemons();
      await nothingIsLost();
    },
  );

  it.each(['held', 'expired'] as const)(
    'admits no client while it is up before the others, with the leader key %s',
    async (key) => {
      const primary = await startCluster('quorum');
      const lsn = await commitRows(primary);
      await powerOff();
      await zeroWalFrom(primary.dataDir, lsn);
      if (key === 'expired') await keyExpires();
      await primary.start();
      await waitFor('PostgreSQL', DEADLINE_MS, async () => (await count(primary)) === 0);
      await logs(primary, 'not said where it ends');
      expect(await rowsForClient(primary)).toBeUndefined();
      for (const path of ['/primary', '/replica', '/read-only'])
        expect((await primary.rest(path)).status, path).toBe(503);
      await Promise.all(cluster.others(primary.name).map((node) => node.start()));
      await nothingIsLost();
    },
  );

  it('gives way after a crash under a running daemon, even if WAL follows the gap', async () => {
    const primary = await startCluster('asynchronous');
    const lsn = await commitRows(primary);
    const [switched] = await primary.query<{ file: string }>(
      'SELECT pg_walfile_name(pg_switch_wal() + 16777216) AS file',
    );
    await primary.query('CREATE TABLE later (id int)');
    primary.pause();
    await primary.killPostgres();
    const restoreLaterSegment = snapshot(join(primary.dataDir, 'pg_wal', switched?.file ?? ''));
    await zeroWalFrom(primary.dataDir, lsn);
    restoreLaterSegment();
    primary.resume();
    await logs(primary, 'PostgreSQL is down');
    await nothingIsLost();
  });

  it('goes on without standbys that stay off, and they keep their commits as discarded ones', async () => {
    const primary = await startCluster('quorum', { ttl: 10 });
    const lsn = await commitRows(primary);
    await powerOff();
    await zeroWalFrom(primary.dataDir, lsn);
    await primary.start();
    await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
    // The primary passes the standbys' LSN with other content.
    await primary.query('CREATE TABLE other AS SELECT generate_series(1, 20000) AS id');
    const standbys = cluster.others(primary.name);
    await Promise.all(standbys.map((node) => node.start()));
    await cluster.healthy(DEADLINE_MS);
    await primary.query('INSERT INTO kept VALUES (0)');
    await allHave(1);
    for (const node of standbys) expect(discardedCommits(node), node.name).toBeGreaterThan(0);
  });

  it('has no streaming standby if it was started without its daemon', async () => {
    const primary = await startCluster('asynchronous');
    const lsn = await commitRows(primary);
    await primary.rest('/config', { method: 'PATCH', body: { pause: true } });
    await logs(primary, 'paused');
    await primary.killEverything();
    await zeroWalFrom(primary.dataDir, lsn);
    rmSync(join(primary.dataDir, 'postmaster.pid'));
    const postgres = [
      join(binDir(), 'postgres'),
      '-D',
      primary.dataDir,
      '-p',
      `${primary.postgresPort}`,
    ];
    await lab.spawn(postgres, { name: 'by-hand', cwd: primary.folder });
    await waitFor('PostgreSQL', DEADLINE_MS, async () => (await count(primary)) === 0);
    await primary.start();
    await waitFor('the primary to see both standbys ahead', DEADLINE_MS, async (seen) => {
      const { text, json } = await primary.rest('/patroni');
      seen(text);
      const { replication = [] } = json as { replication?: { state: string }[] };
      return replication.filter(({ state }) => state === 'ahead').length === 2;
    });
    const standbys = cluster.others(primary.name);
    for (const node of standbys) {
      await waitFor(
        '/replica to fail',
        DEADLINE_MS,
        async () => (await node.rest('/replica')).status === 503,
      );
      expect((await node.rest('/patroni')).json).not.toHaveProperty('replication_state');
    }
    await primary.rest('/config', { method: 'PATCH', body: { pause: null } });
    for (const node of standbys) await logs(node, `${primary.name} has lost commits`);
    await primary.query('CREATE TABLE other AS SELECT generate_series(1, 20000) AS id');
    for (const node of standbys) {
      await logs(node, 'not starting PostgreSQL');
      await node.stop();
      const before = readFileSync(node.log, 'utf8').split('not starting PostgreSQL').length;
      await node.start();
      await waitFor(
        'the next daemon to refuse too',
        DEADLINE_MS,
        () => readFileSync(node.log, 'utf8').split('not starting PostgreSQL').length > before,
      );
      expect(node.postmaster()).toBeUndefined();
    }
  });
});

it('starts after a power loss that no standby opens after', { timeout: TEST_MS }, async () => {
  const primary = await startCluster('quorum', { ttl: 15 });
  await commitRows(primary);
  const busy = await primary.connect();
  busy.on('error', () => undefined);
  await busy.query(`BEGIN; ${'SAVEPOINT s; INSERT INTO kept VALUES (-1);'.repeat(100)}`);
  // Each member's recovery begins at a checkpoint that cannot list those subtransactions.
  await primary.query('CHECKPOINT');
  await primary.query('CREATE TABLE replayed (id int)');
  for (const node of cluster.others(primary.name)) {
    await waitFor('replay', DEADLINE_MS, () => node.query('TABLE replayed'));
    await node.query('CHECKPOINT');
  }
  await powerOff();
  await cluster.startDaemons();
  await logs(primary, '[lead.unopened-standby]');
  await nothingIsLost();
});

describe('a primary that is an older snapshot', { timeout: TEST_MS }, () => {
  it('gives way if its state directory is as old', async () => {
    const primary = await startCluster('quorum');
    const putBack = crashSnapshot(primary, primary.dataDir, stateDir(primary));
    await commitRows(primary);
    await powerOff();
    putBack();
    await cluster.startDaemons();
    await nothingIsLost();
  });

  it('gives way if the snapshot is of a clean shutdown on an earlier timeline', async () => {
    const first = await startCluster('priority');
    await Promise.all(cluster.others(first.name).map((node) => node.stop()));
    await first.stop();
    const putBack = snapshot(first.dataDir);
    await cluster.startDaemons();
    expect((await settled('priority')).name).toBe(first.name);
    await commitRows(first);
    await powerOff();
    putBack();
    await cluster.startDaemons();
    await nothingIsLost();
  });
});

describe('a synchronous standby that has lost confirmed WAL', { timeout: TEST_MS }, () => {
  it('does not win the leader race before the former primary has answered', async () => {
    const primary = await startCluster('priority', { ttl: 15 });
    const standby = cluster.node((await synchronousStandbys())[0] ?? '');
    const putBack = crashSnapshot(standby, standby.dataDir);
    await commitRows(primary);
    await powerOff();
    putBack();
    await keyExpires();
    await standby.start();
    await logs(standby, 'not said where it ends');
    await Promise.all(cluster.others(standby.name).map((node) => node.start()));
    await nothingIsLost();
  });

  it('follows the next leader although its WAL ends before its minimum recovery point', async () => {
    const primary = await startCluster('priority', { ttl: 10 });
    const standby = cluster.node((await synchronousStandbys())[0] ?? '');
    const lsn = await commitRows(primary);
    // A restartpoint without a new checkpoint record only moves the minimum recovery point.
    await standby.query('CHECKPOINT');
    await standby.query('CHECKPOINT');
    await powerOff();
    await zeroWalFrom(standby.dataDir, lsn);
    await keyExpires();
    await cluster.startDaemons();
    await nothingIsLost();
  });
});
