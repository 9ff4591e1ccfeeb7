/** A copy that counts as complete outlasts a power loss (rule S8). */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { CustomMethod, LocalPostgresOptions } from '../../../src/postgres/options.ts';
import { killAllIn } from '../../support/lab/index.ts';
import {
  createDisk,
  dropUnsynced,
  HAS_OWN_DISKS,
  OWN_DISKS_NEED,
  removeDisk,
} from '../../support/lab/own-disk.ts';
import { run } from '../../support/lab/run.ts';
import { freeSharedMemory } from '../../support/lab/shared-memory.ts';
import { needs } from '../../support/needs.ts';
import { type Node, never, noProgress, PostgresLab, settings } from '../lab.ts';

const ROWS = 'SELECT count(*)::int AS rows FROM t';
const lab = new PostgresLab();
afterAll(() => lab.close());

async function newDisk(name: string): Promise<string> {
  const disk = join(lab.folder, name);
  mkdirSync(disk);
  await createDisk(disk);
  onTestFinished(async () => {
    await killAllIn(disk);
    freeSharedMemory(disk);
    await removeDisk(disk);
  });
  return disk;
}

const nodeOn = (disk: string, name: string, more: Partial<LocalPostgresOptions> = {}) =>
  lab.node(name, { dataDir: join(disk, 'data'), ...more });

/** Returns the node as its restarted daemon sees it. */
async function losePower(node: Node, disk: string): Promise<Node> {
  await node.postgres.close();
  await killAllIn(disk);
  await dropUnsynced(disk);
  const restarted = lab.restarted(node);
  await restarted.postgres.configure(settings({ pgHba: null }));
  return restarted;
}

/** A method that copies `from` with cp, which syncs nothing. */
function copying(from: string, dataDir: string): CustomMethod {
  const command = join(lab.folder, 'copy.sh');
  writeFileSync(command, `#!/bin/sh\nexec cp -a ${from}/. ${dataDir}\n`, { mode: 0o755 });
  return { name: 'copy', command, options: {}, noParameters: true, keepData: false };
}

describe('after a power loss', needs(HAS_OWN_DISKS, OWN_DISKS_NEED), () => {
  const stopped = join(lab.folder, 'stopped');
  let source: Node;
  beforeAll(async () => {
    source = await lab.node('source');
    await source.postgres.configure(settings({ parameters: { wal_keep_size: '64MB' } }));
    await source.postgres.bootstrap(noProgress, never);
    await lab.ask(source, 'CREATE TABLE t AS SELECT generate_series(1, 1000)');
    await source.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
    await run(['cp', '-a', source.dataDir, stopped]);
    await source.postgres.start('primary', null, 20_000, noProgress, never);
  });

  async function expectStandbyWithRows(node: Node): Promise<void> {
    await node.postgres.start('standby', source.upstream, 20_000, noProgress, never);
    expect(await lab.ask(node, ROWS)).toEqual([{ rows: 1000 }]);
  }

  test("a custom replica method's copy is whole", async () => {
    const disk = await newDisk('replica-disk');
    const node = await nodeOn(disk, 'replica');
    const replicaMethods = [copying(stopped, node.dataDir)];
    await node.postgres.configure(
      settings({ replicaCreation: { replicaMethods, basebackup: [], rewind: [] } }),
    );
    await node.postgres.clone(source.upstream, noProgress, never);
    await expectStandbyWithRows(await losePower(node, disk));
  });

  test("a custom bootstrap method's copy is whole", async () => {
    const disk = await newDisk('bootstrap-disk');
    const program = copying(stopped, join(disk, 'data'));
    const bootstrapMethod = { program, recoveryConf: {}, keepRecoveryConf: false };
    const first = await nodeOn(disk, 'bootstrapped', { bootstrapMethod });
    await first.postgres.configure(settings());
    await first.postgres.bootstrap(noProgress, never);
    const node = await losePower(first, disk);
    await node.postgres.start('primary', null, 20_000, noProgress, never);
    expect(await lab.ask(node, ROWS)).toEqual([{ rows: 1000 }]);
  });

  test('config_dir has the files that the first clone has copied there', async () => {
    const disk = await newDisk('config-disk');
    const configDir = join(disk, 'etc');
    const node = await nodeOn(disk, 'configured', { configDir });
    await node.postgres.configure(settings({ pgHba: null }));
    await node.postgres.clone(source.upstream, noProgress, never);
    const restarted = await losePower(node, disk);
    for (const name of ['postgresql.base.conf', 'pg_hba.conf', 'pg_ident.conf'])
      expect(readFileSync(join(configDir, name))).toEqual(readFileSync(join(source.dataDir, name)));
    await expectStandbyWithRows(restarted);
  });
});
