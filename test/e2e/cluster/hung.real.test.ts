/**
 * A primary that runs and serves nobody, in synchronous mode: another leads, nothing that was
 * acknowledged is lost, and the old one comes back (rule F2).
 */
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { doctorOn } from '../../health/doctor-on.ts';
import {
  Cluster,
  Lab,
  type Node,
  SteadyWriter,
  signalAll,
  waitFor,
} from '../../support/lab/index.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 90_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, { scope: 'hung', dcs: { ttl: 5, synchronous_mode: true } });
}, 120_000);
afterAll(() => lab.close());

/** The primary, once somebody else may lead: until `/sync` names a standby it would be started again in place. */
async function replaceable(): Promise<Node> {
  const primary = await cluster.healthy(DEADLINE_MS);
  await waitFor('a synchronous standby', DEADLINE_MS, async (seen) => {
    const members = (await cluster.members()) ?? [];
    seen(members.map(({ name, role }) => `${name} ${role}`).join(', '));
    return members.some(({ role }) => role === 'sync_standby');
  });
  return primary;
}

function signal(node: Node, whom: 'postmaster' | 'all'): void {
  const postmaster = node.postmaster();
  if (postmaster === undefined) throw new Error(`${node.name} has no PostgreSQL`);
  process.kill(postmaster.pid, 'SIGSTOP');
  if (whom === 'postmaster') return;
  signalAll(node.postgresProcesses(), 'SIGSTOP');
}

/** Opening a FIFO waits for ever, as on a disk that hangs. PostgreSQL itself does not open this one. */
function hangDisk(node: Node): () => void {
  const version = join(node.dataDir, 'PG_VERSION');
  const [kept, hung] = [`${version}.kept`, `${version}.hung`];
  execFileSync('mkfifo', [hung]);
  renameSync(version, kept);
  renameSync(hung, version);
  return () => {
    renameSync(version, hung);
    renameSync(kept, version);
    closeSync(openSync(hung, constants.O_WRONLY | constants.O_NONBLOCK));
    rmSync(hung);
  };
}

describe('a primary that hangs', () => {
  it.each<[string, 'postmaster' | 'all', RegExp]>([
    [
      'with every process of it',
      'all',
      /PostgreSQL hangs: no response for \d+ s \(it does not answer queries\)/,
    ],
    [
      'with its postmaster alone: sessions go on',
      'postmaster',
      /PostgreSQL hangs: no response for \d+ s \(it does not accept connections\)/,
    ],
  ])(
    '%s: another leads, nothing is lost, and the old one follows',
    async (_what, whom, reason) => {
      const old = await replaceable();
      const writer = await SteadyWriter.start({
        port: cluster.haproxy.ports.primary,
        table: `hung_${whom}`,
      });
      // It would keep the next test's disk from ever being silent.
      onTestFinished(() => writer.stop());
      await writer.acknowledges(20, DEADLINE_MS);
      const before = old.postmaster();
      signal(old, whom);
      const next = await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
      expect(readFileSync(old.log, 'utf8')).toMatch(reason);
      await writer.acknowledges(20, DEADLINE_MS);
      await writer.stop();
      await cluster.healthy(DEADLINE_MS);
      expect((await cluster.waitForPrimary()).name).toBe(next.name);
      expect(old.postmaster()?.pid).not.toBe(before?.pid);
      for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
    },
    300_000,
  );

  it('D67: with its disk, while it answers from memory', async () => {
    const old = await replaceable();
    const resume = hangDisk(old);
    await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
    expect(readFileSync(old.log, 'utf8')).toMatch(/the data disk hangs: .* for \d+ s/);
    await waitFor('its end', DEADLINE_MS, () => old.postgresProcesses().length === 0);
    resume();
    await cluster.healthy(DEADLINE_MS);
  }, 300_000);

  it('with its disk, while its role cannot move, is reported until the disk works', async () => {
    const primary = await replaceable();
    const standby = cluster.others(primary.name)[0] as Node;
    const pause = (value: boolean) =>
      standby.rest('/config', { method: 'PATCH', body: { pause: value }, deadlineMs: DEADLINE_MS });
    const reported = async () =>
      (await doctorOn(standby)).findings.find(({ id }) => id === 'failover.disk-hangs');
    await pause(true);
    await waitFor('the pause', DEADLINE_MS, () =>
      readFileSync(primary.log, 'utf8').includes('[paused.keep]'),
    );
    const resume = hangDisk(primary);
    const finding = await waitFor('the finding', DEADLINE_MS, reported).finally(resume);
    expect(finding).toMatchObject({ severity: 'error', member: primary.name });
    await waitFor('its end', DEADLINE_MS, async () => (await reported()) === undefined);
    await pause(false);
    expect((await cluster.healthy(DEADLINE_MS)).name).toBe(primary.name);
  }, 300_000);

  it('whose data directory is taken away is ended before another leads, and copies it again', async () => {
    const old = await replaceable();
    const before = old.postmaster();
    if (before === undefined) throw new Error(`${old.name} has no PostgreSQL`);
    const away = `${old.dataDir}.away`;
    renameSync(old.dataDir, away);
    mkdirSync(old.dataDir, { mode: 0o700 });
    await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
    await waitFor('its end', DEADLINE_MS, () => !existsSync(`/proc/${before.pid}`));
    expect(readFileSync(old.log, 'utf8')).toMatch(
      /the data directory is empty; killing PostgreSQL/,
    );
    await cluster.healthy(DEADLINE_MS);
    rmSync(away, { recursive: true });
  }, 300_000);
});
