/** A member whose data are too damaged to start stays in the cluster, names the damage, and accepts a reinitialize. */
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { damageControlFile, zeroWalFrom } from '../../support/lab/damage.ts';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
  TENURE,
} from '../../support/lab/index.ts';
import {
  expectRefusal,
  fingerprint,
  logged,
  logMark,
  replicates,
  tellOnFailure,
} from '../daemon/watching.ts';
import { everyRow } from './rows.ts';
import { DEADLINE_MS, expectOutput, SAMPLE_MODE, settled } from './sample-mode.ts';

/** As under systemd, the daemon cannot read back what PostgreSQL writes to its standard error. */
const WITH_PIPED_LOG = ['bash', '-c', 'exec "$@" 2> >(exec cat >&2)', 'bash', ...TENURE];

let lab: Lab;
let cluster: Cluster;
beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, { dcs: SAMPLE_MODE, daemon: WITH_PIPED_LOG });
}, 90_000);
beforeEach(() => tellOnFailure(cluster.nodes));
afterAll(() => lab.close());

async function reinitialize(node: Node): Promise<void> {
  await expectOutput(node, `reinit ${cluster.scope} ${node.name} --force`, /Success/);
  await replicates((await settled(cluster)).primary, node);
}

async function startWriter(): Promise<SteadyWriter> {
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary });
  onTestFinished(() => writer.stop());
  return writer;
}

async function failsOver(old: Node, writer: SteadyWriter): Promise<void> {
  const next = await cluster.waitForPrimary({ not: old.name });
  await guarantee('no recovery', () => writer.acknowledges(1, DEADLINE_MS));
  await everyRow(writer, next, DEADLINE_MS);
}

it('names a zeroed pg_control in list, why and doctor', async () => {
  const { primary, first } = await settled(cluster);
  await first.stop();
  await damageControlFile(first.dataDir, 'zeroed');
  const mark = logMark(first);
  await first.start();
  const cause = 'global/pg_control contains only zeros';
  await expectOutput(primary, 'list', new RegExp(`data directory: ${first.name} \\(${cause}`));
  await expectOutput(primary, `why ${first.name}`, new RegExp(cause));
  await expectOutput(primary, 'doctor', new RegExp(`${cause}.* reinit .*${first.name}`));
  expect(mark.since()).not.toMatch(/another cluster|own-data/);
  await reinitialize(first);
});

it.for([
  ['PG_VERSION is missing', (data: string) => rmSync(join(data, 'PG_VERSION'))],
  ['PG_VERSION says 95', (data: string) => writeFileSync(join(data, 'PG_VERSION'), '95\n')],
  [
    'the directory pg_twophase is missing',
    (data: string) => rmSync(join(data, 'pg_twophase'), { recursive: true }),
  ],
  [
    'PostgreSQL reports: replication checkpoint has wrong magic',
    (data: string) => writeFileSync(join(data, 'pg_logical/replorigin_checkpoint'), 'garbage!'),
  ],
] as const)('a standby that was off says: %s', async ([cause, damage]) => {
  const { primary, first } = await settled(cluster);
  await first.stop();
  damage(first.dataDir);
  await first.start();
  await expectOutput(primary, 'list', new RegExp(`${first.name} \\(${cause}`));
  await reinitialize(first);
});

it('a running primary with a zeroed pg_control gives way, and its shutdown writes the file anew', async () => {
  const { primary } = await settled(cluster);
  const writer = await startWriter();
  await damageControlFile(primary.dataDir, 'zeroed');
  await failsOver(primary, writer);
  await replicates((await settled(cluster)).primary, primary);
});

it('a running primary without pg_control gives way', async () => {
  const { primary } = await settled(cluster);
  const writer = await startWriter();
  await damageControlFile(primary.dataDir, 'missing');
  await failsOver(primary, writer);
  await expectOutput(primary, 'list', /pg_control is missing/);
  await reinitialize(primary);
});

it('a running standby without pg_control is stopped', async () => {
  const { first } = await settled(cluster);
  const mark = logMark(first);
  await damageControlFile(first.dataDir, 'missing');
  await logged(first, mark, /pg_control is missing; run tenurectl reinit/);
  await reinitialize(first);
});

it('a primary that returns without its checkpoint record releases the key of its former lease', async () => {
  const { primary } = await settled(cluster);
  const writer = await startWriter();
  const [last] = await primary.query('SELECT checkpoint_lsn::text FROM pg_control_checkpoint()');
  await primary.killEverything();
  await zeroWalFrom(primary.dataDir, last?.checkpoint_lsn);
  await primary.start();
  await failsOver(primary, writer);
  await expectOutput(primary, 'list', /pg_wal lacks the last checkpoint record/);
  await reinitialize(primary);
});

it('leaves the data of another cluster alone, even if they are damaged', async () => {
  const { first } = await settled(cluster);
  const other = await PostgresServer.create(lab, { name: 'other', ownIdentity: true });
  await first.stop();
  const control = 'global/pg_control';
  copyFileSync(join(other.dataDir, control), join(first.dataDir, control));
  rmSync(join(first.dataDir, 'PG_VERSION'));
  const before = fingerprint(first.dataDir);
  first.useDaemon(TENURE);
  await expectRefusal(first, [/belongs to another cluster/]);
  expect(fingerprint(first.dataDir)).toEqual(before);
});
