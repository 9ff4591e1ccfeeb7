import { cpSync, readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { formatLsn } from '../../../src/core/model/lsn.ts';
import { placesOf } from '../../../src/postgres/options.ts';
import { findDamagedFiles } from '../../../src/postgres/probe/damaged-files.ts';
import {
  controlPath,
  readControlBytes,
  readSystemIdentifier,
} from '../../../src/postgres/wal/controlbytes.ts';
import { WAL_PAGE } from '../../../src/postgres/wal/wal-math.ts';
import { damageControlFile, zeroWalFrom } from '../../support/lab/damage.ts';
import { type Node, never, noProgress, PostgresLab, settings, until } from '../lab.ts';

/** The checkpoint record is to begin this close to the end of a WAL page, so that it continues on the next one. */
const LAST_BYTES = 96;

const lab = new PostgresLab();
let node: Node;
let checkpointLsn = 0;

beforeAll(async () => {
  node = await lab.node('sound');
  await node.postgres.configure(settings());
  await node.postgres.bootstrap(noProgress, never);
  await until(
    'a checkpoint record that crosses a page boundary',
    async () => {
      await lab.ask(node, 'CHECKPOINT');
      checkpointLsn = (await readControlBytes(node.dataDir))?.checkpointLsn ?? 0;
      return checkpointLsn % WAL_PAGE >= WAL_PAGE - LAST_BYTES;
    },
    60_000,
    0,
  );
  await node.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
}, 90_000);
afterAll(() => lab.close());

async function causeAfter(damage: (dataDir: string) => unknown): Promise<string | null> {
  const dataDir = join(lab.folder, 'copy');
  rmSync(dataDir, { recursive: true, force: true });
  cpSync(node.dataDir, dataDir, { recursive: true });
  await damage(dataDir);
  return await findDamagedFiles(placesOf({ ...node.options, dataDir }), true);
}

const otherVersion = (dataDir: string): string =>
  readFileSync(join(dataDir, 'PG_VERSION'), 'utf8') === '14\n' ? '15\n' : '14\n';

const zeroWal = (dataDir: string, after: number): Promise<void> =>
  zeroWalFrom(dataDir, formatLsn(checkpointLsn + after));

it.for<[string, (dataDir: string) => unknown]>([
  ['global/pg_control contains only zeros', (data) => damageControlFile(data, 'zeroed')],
  ['global/pg_control has only 100 bytes', (data) => damageControlFile(data, 'short')],
  ['global/pg_control is missing', (data) => damageControlFile(data, 'missing')],
  ['global/pg_control has a wrong checksum', (data) => damageControlFile(data, 'wrong checksum')],
  [
    'global/pg_control is overwritten',
    (data) => writeFileSync(controlPath(data), 'x'.repeat(8192)),
  ],
  ['global/pg_control is missing', (data) => rmSync(join(data, 'global'), { recursive: true })],
  ['PG_VERSION is missing', (data) => rmSync(join(data, 'PG_VERSION'))],
  ['PG_VERSION does not contain a version', (data) => truncateSync(join(data, 'PG_VERSION'))],
  ['PG_VERSION says 1', (data) => writeFileSync(join(data, 'PG_VERSION'), otherVersion(data))],
  ['PG_VERSION says 1,', (data) => truncateSync(join(data, 'PG_VERSION'), 1)],
  ['lacks the last checkpoint record', (data) => zeroWal(data, 0)],
  [
    'lacks the last checkpoint record',
    (data) => zeroWal(data, WAL_PAGE - (checkpointLsn % WAL_PAGE) - 8),
  ],
  ['lacks the last checkpoint record', (data) => rmSync(join(data, 'pg_wal'), { recursive: true })],
])('finds that %s (%#)', async ([cause, damage]) => {
  expect(await causeAfter(damage)).toContain(cause);
});

it.for<[string, (dataDir: string) => unknown]>([
  ['a crashed primary', () => {}],
  ['WAL that ends after the checkpoint record', (data) => zeroWal(data, 200)],
  [
    'the old cluster of pg_upgrade',
    (data) => renameSync(controlPath(data), `${controlPath(data)}.old`),
  ],
  [
    'a backup without WAL',
    async (data) => {
      writeFileSync(join(data, 'backup_label'), '');
      await zeroWal(data, 0);
    },
  ],
])('finds no damage in %s', async ([_what, change]) => {
  expect(await causeAfter(change)).toBeNull();
});

it('reads no system identifier from a damaged pg_control', async () => {
  const sound = await readControlBytes(node.dataDir);
  expect(await readSystemIdentifier(node.dataDir)).toBe(sound?.systemIdentifier);
  await causeAfter(async (data) => {
    await damageControlFile(data, 'wrong checksum');
    await expect(readSystemIdentifier(data)).rejects.toThrow('has a wrong checksum');
  });
});
