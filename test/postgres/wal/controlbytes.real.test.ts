/** Reading pg_control directly agrees with pg_controldata, on whichever version runs the tests. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { parseLsn } from '../../../src/core/model/lsn.ts';
import { runOrThrow } from '../../../src/postgres/exec/run.ts';
import { Tools } from '../../../src/postgres/exec/tools.ts';
import { parseControlBytes, withMinimumRecovery } from '../../../src/postgres/wal/controlbytes.ts';
import { type ControlData, parseControlData } from '../../../src/postgres/wal/controlfile.ts';
import { shutdownCheckpointEnd } from '../../../src/postgres/wal/wal-math.ts';
import { caughtUp, clock, type Node, PostgresLab, primary, standby } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

const fileOf = (node: Node): string => join(node.dataDir, 'global', 'pg_control');

async function byProgram({ dataDir }: Node): Promise<ControlData> {
  const version = Number(readFileSync(join(dataDir, 'PG_VERSION'), 'utf8'));
  const file = new Tools().find('pg_controldata', version);
  const { stdout } = await runOrThrow({ file, args: ['-D', dataDir], clock, timeoutMs: 10_000 });
  return parseControlData(stdout);
}

test('matches for stopped and crashed servers, and trusts no file with a wrong checksum', async () => {
  const a = await primary(lab, 'a');
  const b = await standby(lab, 'b', a);
  await lab.ask(a, 'CREATE TABLE t AS SELECT generate_series(1, 1000) x');
  await lab.ask(a, 'CHECKPOINT');
  await caughtUp(b, a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  const stopped = parseControlBytes(readFileSync(fileOf(b)));
  expect(stopped).toEqual(await byProgram(b));
  expect(stopped).toMatchObject({ state: 'shut down in recovery', minRecoveryEndTimeline: 1 });

  await a.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  const bytes = readFileSync(fileOf(a));
  const crashed = parseControlBytes(bytes);
  expect(crashed).toEqual(await byProgram(a));
  expect(crashed?.required.max_connections).toBe(40);

  const changed = (at: number): Buffer => {
    const copy = Buffer.from(bytes);
    copy.writeUInt8(copy.readUInt8(at) ^ 1, at);
    return copy;
  };
  for (const at of [8, 16, 33, 228, 280]) expect(parseControlBytes(changed(at))).toBeNull();
  expect(parseControlBytes(bytes.subarray(0, 100))).toBeNull();
  // pg_controldata warns of a wrong checksum and still prints the values.
  writeFileSync(fileOf(a), changed(280));
  expect((await a.postgres.observe({ searchWalEnd: false })).control).toMatchObject({
    known: false,
    why: expect.stringContaining('wrong checksum'),
  });
});

test('the shutdown checkpoint ends where a standby stops receiving, and an edited file stays valid', async () => {
  const c = await primary(lab, 'c');
  const d = await standby(lab, 'd', c);
  await caughtUp(d, c);
  await c.postgres.stop('fast', { becomeStandby: false, timeoutMs: 60_000 });
  const control = await byProgram(c);
  const [row] = await lab.ask(d, 'SELECT pg_last_wal_receive_lsn()::text AS lsn');
  expect(shutdownCheckpointEnd(control)).toBe(parseLsn(String(row?.lsn)));

  const edited =
    withMinimumRecovery(readFileSync(fileOf(c)), { lsn: 2 ** 33, timeline: 7 }) ?? Buffer.alloc(0);
  writeFileSync(fileOf(c), edited);
  const expected = { ...control, minRecoveryEndLsn: 2 ** 33, minRecoveryEndTimeline: 7 };
  expect([await byProgram(c), parseControlBytes(edited)]).toEqual([expected, expected]);
});
