/** A drain while a backup runs, with an etcd user that may use only the cluster's keys. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { logged, logMark, tellOnFailure } from '../../../e2e/daemon/watching.ts';
import { Cluster, guarantee, Lab, type Node } from '../../../support/lab/index.ts';
import { sampleSettings } from '../../../support/lab/sample.ts';
import { Ctl, DEADLINE_MS, tenurectl, until } from '../site.ts';

const DRAIN = ['drain', '--force', '--skip-etcd-check'];
vi.setConfig({ testTimeout: 600_000, hookTimeout: 600_000 });

let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const backup = {
    repository: join(lab.folder, 'repository'),
    port: await lab.port(),
    schedule: { full: 0, incremental: 0, verify: 0 },
  };
  const config = {
    bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
    etcd3: { username: 'tenure', password: 'Secret-1' },
    tenure: { backup },
  };
  cluster = await Cluster.create(lab, { haproxy: false, dcs: sampleSettings(), config });
  const { etcd } = cluster;
  await etcd.etcdctl(['user', 'add', 'tenure:Secret-1']);
  await etcd.etcdctl(['role', 'add', 'ours']);
  const rights = ['readwrite', '--prefix=true', '/service/demo/'];
  await etcd.etcdctl(['role', 'grant-permission', 'ours', ...rights]);
  await etcd.etcdctl(['user', 'grant-role', 'tenure', 'ours']);
  await etcd.demandUsers('secret of root');
  await cluster.startDaemons();
});
beforeEach(() => tellOnFailure(cluster.nodes));
afterAll(() => lab?.close());

/** The command lines of `pgbackrest backup` that use the node's own files. */
function backupsOn(node: Node): string[] {
  return readdirSync('/proc')
    .map(commandLineOf)
    .filter(
      (line) => /pgbackrest\b.* backup\b/.test(line) && line.includes(`--config=${node.folder}/`),
    );
}

function commandLineOf(pid: string): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
  } catch {
    return '';
  }
}

it("learns of etcd's members without etcd's root role", async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  expect((await tenurectl(lab, primary, 'drain', primary.name, '--force')).output).toContain(
    'etcd would lose its quorum, 1 of 1',
  );
});

it('ends the backup on the drained standby, and another member completes it', async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  await until('the leader to see both standbys streaming', async () => {
    const members = await cluster.membersSeenBy(primary);
    return members.filter(({ state }) => state === 'streaming').length === 2;
  });
  // A backup cannot end before its WAL is archived.
  const [{ pid } = {}] = await primary.query(
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'",
  );
  process.kill(pid, 'SIGSTOP');
  const resume = () => void process.kill(pid, 'SIGCONT');
  onTestFinished(resume);
  const backup = await Ctl.start(lab, primary, ['backup', 'create']);
  const standby = await until('pgBackRest on a standby', (seen) => {
    seen(backup.output);
    return cluster.others(primary.name).find((node) => backupsOn(node).length > 0);
  });

  const mark = logMark(standby);
  const drained = await tenurectl(lab, primary, ...DRAIN, standby.name);
  expect(drained.code, drained.output).toBe(0);
  const failure = await logged(standby, mark, /backup on this member failed/, DEADLINE_MS);
  expect(failure).toContain('the job was cancelled or reassigned');
  await until('pgBackRest to end', () => backupsOn(standby).length === 0);
  await standby.killEverything();
  resume();

  const { code, output } = await backup.ended();
  expect(code, output).toBe(0);
  expect(output).toMatch(new RegExp(`created on (?!${standby.name})`));
  await guarantee('bad restore', async () => {
    const verified = await tenurectl(lab, primary, 'backup', 'verify');
    expect(verified.code, verified.output).toBe(0);
  });
});
