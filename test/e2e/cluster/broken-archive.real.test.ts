/** A cluster in the mode of the sample configuration, whose archive commands all fail in the same way. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { flushArchiver, untilNothingIsKeptAside, WalArchive } from '../../support/lab/archive.ts';
import { Cluster, guarantee, Lab, type Node } from '../../support/lab/index.ts';
import { DEADLINE_MS, expectOutput, SAMPLE_MODE, settled, switchOver } from './sample-mode.ts';

const CASE = { timeout: 240_000 };
let lab: Lab;
let cluster: Cluster;
let archive: WalArchive;
let fault: string;
let rows = 0;

/** Each command first runs `script`. Only restore_command sets `$to`. */
function setFault(script: string): void {
  writeFileSync(`${fault}.new`, script);
  renameSync(`${fault}.new`, fault);
}

beforeAll(async () => {
  lab = Lab.open();
  archive = new WalArchive(lab);
  fault = join(lab.folder, 'fault');
  setFault('');
  const postgresql = {
    use_pg_rewind: true,
    parameters: {
      archive_mode: 'on',
      archive_command: `. ${fault}; ${archive.parameters.archive_command}`,
      wal_keep_size: '1GB',
      log_checkpoints: 'on',
    },
    recovery_conf: {
      restore_command: `to=%p; . ${fault}; cp ${archive.folder}/%f %p`,
      archive_cleanup_command: `. ${fault}`,
      recovery_end_command: `. ${fault}`,
    },
  };
  cluster = await Cluster.start(lab, {
    scope: 'archive',
    haproxy: false,
    dcs: { ...SAMPLE_MODE, postgresql },
  });
  const { primary } = await settled(cluster);
  await primary.query('CREATE TABLE t (id int)');
  await archive.backUp(primary);
}, 180_000);
afterAll(() => lab.close());

async function commit(): Promise<{ primary: Node; first: Node }> {
  const members = await settled(cluster);
  await members.primary.query('INSERT INTO t VALUES ($1)', [++rows]);
  await guarantee('lost commit', async () =>
    expect(await members.primary.query('TABLE t')).toHaveLength(rows),
  );
  return members;
}

async function switchOverWith(script: string): Promise<Node> {
  const { primary, first } = await commit();
  setFault(script);
  await switchOver(primary, first);
  expect((await commit()).primary.name).toBe(first.name);
  return first;
}

it(
  'prepares the candidate of a busy primary, and restores no history file that it has',
  CASE,
  async () => {
    const old = await switchOverWith('');
    await old.query('CHECKPOINT');
    await old.query('CREATE TABLE filler AS SELECT generate_series(1, 100000)');
    await flushArchiver(old);
    const log = readFileSync((await switchOverWith('')).log, 'utf8');
    const [before, promotion] = log.split('received promote request');
    expect(before).toContain('restartpoint starting: immediate');
    expect(promotion).not.toContain('restored log file');
  },
);

it('switches over while the commands exit with 255, and names them', CASE, async () => {
  const primary = await switchOverWith('exit 255');
  await expectOutput(primary, 'why', /WAL archive: restore_command fails on .*status 255/);
  await expectOutput(primary, 'why', /recovery_end_command failed with exit status 255/);
  await expectOutput(primary, 'doctor', /archive\.recovery-command/);
  const [server] = await primary.query<{ server_version_num: string }>('SHOW server_version_num');
  if (Number(server?.server_version_num) >= 140_000)
    await expectOutput(primary, 'why', /WAL archiving is failing/);
});

it('switches over while restore_command delivers empty files', CASE, async () => {
  await switchOverWith('test -z "$to" || { : >"$to"; exit 0; }');
});

it('switches over, fails over, rejoins and clones while the commands hang', CASE, async () => {
  const old = await switchOverWith(`while test -s ${fault}; do sleep 0.3; done`);
  await old.killEverything();
  await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
  await old.start();
  await commit();
  await expectOutput(old, `reinit archive ${old.name} --force --wait`, /Success/);
  await commit();
});

it('S12: completes the archive once it works again', CASE, async () => {
  setFault('');
  const { primary } = await commit();
  await flushArchiver(primary);
  await untilNothingIsKeptAside([primary, ...cluster.others(primary.name)]);
  await guarantee('bad restore', async () =>
    expect(await archive.restore('TABLE t')).toHaveLength(rows),
  );
  await expectOutput(primary, 'why', /^(?!.*restore_command).*Failover candidate/s);
});
