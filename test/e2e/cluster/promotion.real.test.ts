/**
 * Promotions that meet an obstacle, in the mode of the sample configuration. The ttl outlasts the file, so no case
 * passes by waiting for a lease.
 */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { processTitle } from '../../../src/base/proc.ts';
import { flushArchiver, WalArchive } from '../../support/lab/archive.ts';
import { CHECKOUT, Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { signalProcess } from '../../support/lab/processes.ts';
import { run } from '../../support/lab/run.ts';
import { SAMPLE_MODE } from './sample-mode.ts';

const DEADLINE_MS = 45_000;
const CASE = { timeout: 180_000 };
let lab: Lab;
let cluster: Cluster;
/** restore_command does not return while this file exists. */
let outage: string;
let rows = 0;

beforeAll(async () => {
  lab = Lab.open();
  const archive = new WalArchive(lab);
  outage = join(lab.folder, 'outage');
  const restore = `while test -e '${outage}'; do sleep 0.1; done; cp ${archive.folder}/%f %p # fetch`;
  const dcs = {
    ...SAMPLE_MODE,
    postgresql: { parameters: archive.parameters, recovery_conf: { restore_command: restore } },
  };
  cluster = await Cluster.start(lab, { scope: 'promotion', haproxy: false, dcs });
  await (await ready()).primary.query('CREATE TABLE t (id int)');
}, 180_000);
afterAll(() => lab.close());

/** Once both standbys are in `/sync` and have replayed everything; `first` wins a tie by its name. */
async function ready(): Promise<{ primary: Node; first: Node; second: Node }> {
  const primary = await cluster.healthy(DEADLINE_MS);
  await guarantee('no recovery', () =>
    waitFor('two current synchronous standbys', DEADLINE_MS, async () => {
      const { value = '{}' } = (await cluster.etcd.get('/service/promotion/sync')) ?? {};
      const sync = JSON.parse(value) as { leader?: string; sync_standby?: string };
      const current = await primary.query(
        'SELECT FROM pg_stat_replication WHERE replay_lsn = pg_current_wal_flush_lsn()',
      );
      const listed = sync.sync_standby?.split(',').length;
      return sync.leader === primary.name && listed === 2 && current.length === 2;
    }),
  );
  const [first = primary, second = primary] = cluster.others(primary.name);
  return { primary, first, second };
}

/** Returns the new primary once it has acknowledged a commit and has all earlier ones. */
async function commitAfter(old: Node): Promise<Node> {
  const next = await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
  await guarantee('no recovery', async () => {
    const client = await next.connect({ statementMs: DEADLINE_MS });
    await client.query('INSERT INTO t VALUES ($1)', [++rows]).finally(() => client.end());
  });
  await guarantee('lost commit', async () =>
    expect(await next.query('SELECT FROM t')).toHaveLength(rows),
  );
  return next;
}

/** The answer does not matter: it is an error where another member is promoted instead. */
function switchOver(leader: Node, candidate: Node): Promise<unknown> {
  const body = { leader: leader.name, candidate: candidate.name };
  return leader.rest('/switchover', { method: 'POST', body, deadlineMs: DEADLINE_MS });
}

const logOf = (node: Node): string => fs.readFileSync(node.log, 'utf8');
const tenurectl = (node: Node, ...args: string[]): Promise<string> =>
  run([join(CHECKOUT, 'bin', 'tenurectl'), '-c', node.configFile, ...args]);

describe('ALTER SYSTEM on a standby', () => {
  it('does not block a takeover, and is removed with a warning', CASE, async () => {
    const { primary, first, second } = await ready();
    for (const standby of [first, second]) {
      const [own] = await standby.query<{ primary_conninfo: string }>('SHOW primary_conninfo');
      const conninfo = own?.primary_conninfo.replaceAll("'", "''");
      await standby.query(`ALTER SYSTEM SET primary_conninfo = '${conninfo}'`);
      await standby.query("ALTER SYSTEM SET synchronous_standby_names = ''");
      await standby.query('SELECT pg_reload_conf()');
    }
    await primary.killEverything();
    const next = await commitAfter(primary);
    expect(logOf(next)).toMatch(/removed the ALTER SYSTEM override of .*synchronous_standby_names/);
    await primary.start();
  });

  it('has the cause of that takeover in tenurectl history', CASE, async () => {
    const { primary } = await ready();
    await expect
      .poll(() => tenurectl(primary, 'history'), { timeout: DEADLINE_MS })
      .toMatch(/takeover: PostgreSQL and the daemon of n\d/);
  });
});

describe('a winner that cannot be promoted releases the leader key', () => {
  it('when a step before the promotion fails', CASE, async () => {
    const { primary, first } = await ready();
    // Tenure does not edit included files, so it cannot set synchronous_standby_names here.
    const included = join(first.dataDir, 'included.conf');
    fs.writeFileSync(included, "synchronous_standby_names = 'other'\n");
    fs.appendFileSync(join(first.dataDir, 'postgresql.auto.conf'), "include 'included.conf'\n");
    const requested = switchOver(primary, first);
    await guarantee('no recovery', () =>
      expect
        .poll(() => logOf(first), { timeout: DEADLINE_MS })
        .toMatch(/promotion failed.*synchronous_standby_names.*releasing the leader key/),
    );
    fs.writeFileSync(included, '');
    await first.query('SELECT pg_reload_conf()');
    await guarantee('no recovery', () => requested);
    await commitAfter(first);
  });

  it('after a takeover, with one other standby left', CASE, async () => {
    const { primary, ...byName } = await ready();
    // A member that has just given way, as in the test before, is the last choice.
    const key = await cluster.etcd.get(`/service/promotion/members/${byName.first.name}`);
    const gaveWay = key?.value.includes('gave_way');
    const [first, second] = gaveWay ? [byName.second, byName.first] : [byName.first, byName.second];
    const stray = join(first.dataDir, 'pg_wal', '000000FF.history');
    fs.writeFileSync(stray, '');
    await primary.killEverything();
    expect((await commitAfter(primary)).name).toBe(second.name);
    expect(logOf(first)).toMatch(/000000FF.history already exists.*releasing the leader key/);
    fs.rmSync(stray, { force: true });
    await primary.start();
  });

  it('when the promotion hangs', CASE, async () => {
    const { primary, first } = await ready();
    const startup = first
      .postgresProcesses()
      .filter(({ pid }) => /: startup/.test(processTitle(pid)));
    for (const one of startup) signalProcess(one, 'SIGSTOP');
    const requested = switchOver(primary, first);
    await guarantee('no recovery', () =>
      expect
        .poll(() => logOf(first), { timeout: DEADLINE_MS })
        .toMatch(/the promotion has made no progress.*releasing the leader key/),
    );
    await guarantee('no recovery', () => requested);
    await commitAfter(first);
  });
});

describe('an archive that hangs', () => {
  it('delays neither a switchover nor a takeover', CASE, async () => {
    const { primary, first } = await ready();
    fs.writeFileSync(outage, '');
    try {
      await guarantee('no recovery', () => switchOver(primary, first));
      await commitAfter(primary);
      await ready();
      await first.killEverything();
      await commitAfter(first);
    } finally {
      fs.rmSync(outage);
    }
    await first.start();
  });

  it('still serves a standby that cannot stream', CASE, async () => {
    const { primary, first } = await ready();
    await primary.query('ALTER ROLE replicator NOLOGIN');
    await primary.query(
      'SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1',
      [first.name],
    );
    await primary.query('CREATE TABLE archived ()');
    await flushArchiver(primary);
    await guarantee('no recovery', () =>
      waitFor('the table from the archive', DEADLINE_MS, () => first.query('TABLE archived')),
    );
    await primary.query('ALTER ROLE replicator LOGIN');
  });
});

it('replaces a primary whose disk hangs after hang_timeout', CASE, async () => {
  const { primary } = await ready();
  const version = join(primary.dataDir, 'PG_VERSION');
  // Opening a FIFO blocks as a hung disk does. PostgreSQL itself does not open this file.
  execFileSync('mkfifo', [`${version}.hung`]);
  fs.renameSync(`${version}.hung`, version);
  await commitAfter(primary);
  expect(logOf(primary)).toMatch(/the data disk hangs/);
});
