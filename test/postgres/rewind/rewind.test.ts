/** The state of a data directory after pg_rewind fails. Shell scripts stand in for the programs. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { NotBegun } from '../../../src/postgres/postgres.ts';
import { CONTROL } from '../control.ts';
import { noProgress, PostgresLab } from '../lab.ts';

const LOST = 'pg_rewind: error: server closed the connection unexpectedly';

let folder: string;
let lab: PostgresLab;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-rewind.'));
  lab = new PostgresLab();
});
afterEach(async () => {
  await lab.close();
  rmSync(folder, { recursive: true, force: true });
});

function program(name: string, script: string): void {
  writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`);
  chmodSync(join(folder, name), 0o755);
}

test.each([
  ['before it has begun', '', null],
  [
    'after it has begun, and said much since',
    'rewinding from last common checkpoint at 0/28',
    'rewind',
  ],
] as const)('one that loses its source %s', async (_when, said, interrupted) => {
  program('postgres', 'exit 0');
  program('pg_controldata', `cat <<'END'\n${CONTROL}\nEND`);
  const much = 'yes "restored log file" | head -n 20000 >&2';
  program('pg_rewind', `echo 'pg_rewind: ${said}' >&2\n${much}\necho '${LOST}' >&2\nexit 1`);
  const node = await lab.node('n2', { binDir: folder });
  mkdirSync(join(node.dataDir, 'global'), { recursive: true });
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '15\n');
  writeFileSync(join(node.dataDir, 'postgresql.conf'), '');
  const from = { name: 'n1', host: '127.0.0.1', port: 1 };
  const error: unknown = await node.postgres.rewind(from, noProgress).catch((why) => why);
  expect(String(error)).toContain(LOST);
  expect(error instanceof NotBegun).toBe(interrupted === null);
  expect((await node.postgres.observe({ searchWalEnd: false })).interrupted).toBe(interrupted);
});

test('D52: after a crash, where pg_rewind cannot find the configuration: before PostgreSQL 15', async () => {
  const shutDown = join(folder, 'shut-down');
  program('postgres', `[ "$1" != --single ] || echo "$@" > ${shutDown}`);
  const crashed = CONTROL.replace('shut down', 'in production');
  program('pg_controldata', `cat <<'END'\n${crashed}\nEND`);
  const complaint = 'postgres: could not access the server configuration file';
  program('pg_rewind', `[ -e ${shutDown} ] || { echo '${complaint}' >&2; exit 1; }`);
  const configDir = join(folder, 'etc');
  const node = await lab.node('n2', { binDir: folder, configDir });
  for (const path of [configDir, join(node.dataDir, 'global')])
    mkdirSync(path, { recursive: true });
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '14\n');
  await node.postgres.rewind({ name: 'n1', host: '127.0.0.1', port: 1 }, noProgress);
  expect(readFileSync(shutDown, 'utf8')).toContain(`config_file=${configDir}/postgresql.conf`);
});

test('pg_ctl_timeout: 0 leaves time to read a file', async () => {
  program('postgres', 'exit 0');
  program('pg_controldata', `sleep 0.1; cat <<'END'\n${CONTROL}\nEND`);
  program('pg_rewind', 'echo Done! >&2');
  const node = await lab.node('n2', { binDir: folder, ctlTimeoutMs: 0 });
  mkdirSync(join(node.dataDir, 'global'), { recursive: true });
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '15\n');
  await node.postgres.rewind({ name: 'n1', host: '127.0.0.1', port: 1 }, noProgress);
  expect(node.said).toContain('info: pg_rewind: Done!');
  expect(existsSync(join(node.dataDir, 'standby.signal'))).toBe(true);
  expect(readFileSync(join(node.dataDir, 'postgresql.conf'), 'utf8')).toMatch(
    /^primary_conninfo = .*host=127\.0\.0\.1 port=1 /m,
  );
  expect((await node.postgres.observe({ searchWalEnd: false })).interrupted).toBeNull();
});
