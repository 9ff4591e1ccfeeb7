import { spawnSync } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type Hints, hintsIn } from '../../../src/postgres/damage/log-lines.ts';
import { LogReader } from '../../../src/postgres/damage/log-reader.ts';
import { hintFile } from '../../../src/postgres/damage/log-relay.ts';
import type { Places } from '../../../src/postgres/options.ts';

function folders(): Places {
  const root = mkdtempSync(join(tmpdir(), 'hints-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'log'));
  return { dataDir: root, stateDir: root } as Places;
}

it.each([
  ['ERROR:  invalid page in block 3 of relation base/5/16384', 'base/5/16384', 3],
  ['FEHLER:  ungültige Seite in Block 7 von Relation base/5/16384_vm', 'base/5/16384_vm', 7],
  ['ERROR:  could not open file "global/1262": No such file or directory', 'global/1262', null],
  [
    'ERROR:  could not read block 131075 in file "base/5/16384.1": read only 0 of 8192 bytes',
    'base/5/16384',
    131_075,
  ],
  [
    'ERROR:  could not read blocks 90..90 in file "base/5/16384": Input/output error',
    'base/5/16384',
    90,
  ],
  [
    'WARNING:  checksum verification failed in file "./base/5/16384.2", block 3: calculated',
    'base/5/16384',
    262_147,
  ],
  [
    'FATAL:  invalid page in block 0 of relation pg_tblspc/16400/PG_15_202209061/5/16401',
    'pg_tblspc/16400/PG_15_202209061/5/16401',
    0,
  ],
])('finds the place in %s', (line, file, block) => {
  expect(hintsIn(`${line}\n${line}`)).toEqual({ places: [{ file, block }], isVague: false });
});

it('tells an error without a file from ordinary lines', () => {
  expect(hintsIn('ERROR:  missing chunk number 0 for toast value 7 in pg_toast_16384')).toEqual({
    places: [],
    isVague: true,
  });
  expect(
    hintsIn(
      'LOG:  temporary file: path "base/pgsql_tmp/pgsql_tmp12.0", size 9\nSTATEMENT: database/5/6',
    ),
  ).toEqual({ places: [], isVague: false });
});

it('relays every byte, also after the process that started it has gone, and keeps only the hints', () => {
  const places = folders();
  const hint = 'ERROR:  invalid page in block 3 of relation base/5/16384';
  const module = new URL('../../../src/postgres/damage/log-relay.ts', import.meta.url);
  const server = `while kill -0 $PPID 2>&-; do sleep 0.01; done; printf 'LOG: \\377\\n${hint}\\nunfinished' >&2`;
  const daemon = `import { spawn } from 'node:child_process';
    import { startLogRelay } from '${module}';
    const relay = startLogRelay(${JSON.stringify(places)});
    spawn('sh', ['-c', ${JSON.stringify(server)}], { stdio: ['ignore', 'ignore', relay] }).unref();
    relay.destroy();`;
  // The call returns once the relay has closed its standard error.
  const { stderr } = spawnSync(
    'sh',
    [
      '-c',
      '{ "$@" || echo failed; } 2>&1 | cat >&2',
      'sh',
      process.execPath,
      '--input-type=module',
      '-e',
      daemon,
    ],
    { encoding: 'latin1' },
  );
  expect(stderr).toBe(`LOG: \xff\n${hint}\nunfinished`);
  expect(readFileSync(hintFile(places), 'utf8')).toBe(`${hint}\n`);
});

it.each([
  ['the journal', 'export JOURNAL_STREAM=$(stat -L -c %d:%i /dev/stderr)', true],
  ['another stream', 'export JOURNAL_STREAM=8:1', false],
])('limits a flood only in the journal, and keeps its hints: %s', (_name, variable, isLimited) => {
  const places = folders();
  const hint = 'ERROR:  invalid page in block 3 of relation base/5/16384';
  const module = new URL('../../../src/postgres/damage/log-relay.ts', import.meta.url);
  const server = `{ seq 200000; echo '${hint}'; } >&2`;
  const daemon = `import { spawn } from 'node:child_process';
    import { startLogRelay } from '${module}';
    const relay = startLogRelay(${JSON.stringify(places)});
    spawn('sh', ['-c', ${JSON.stringify(server)}], { stdio: ['ignore', 'ignore', relay] }).unref();
    relay.destroy();`;
  const script = `{ ${variable}; "$@"; } 2>&1 | cat`;
  const node = [process.execPath, '--input-type=module', '-e', daemon];
  const { stdout } = spawnSync('sh', ['-c', script, 'sh', ...node], {
    encoding: 'utf8',
    maxBuffer: 2 ** 22,
  });
  expect(stdout.includes('further ones are dropped')).toBe(isLimited);
  expect(stdout.split('\n').length < 60_000).toBe(isLimited);
  expect(readFileSync(hintFile(places), 'utf8')).toBe(`${hint}\n`);
});

it("reads the collector's file once, and keeps a relayed hint until it has been checked", async () => {
  const places = folders();
  const reader = new LogReader(places);
  const blocks = async (): Promise<unknown[]> => {
    const seen: Hints[] = [];
    await reader.read(async (hints) => void seen.push(hints));
    return seen.flatMap(({ places }) => places.map(({ block }) => block));
  };
  const line = (block: number): string =>
    `"invalid page in block ${block} of relation base/5/1",,\n`;
  writeFileSync(join(places.dataDir, 'current_logfiles'), 'csvlog log/today.csv\n');
  writeFileSync(join(places.dataDir, 'log/today.csv'), line(1));
  expect(await blocks()).toEqual([1]);
  appendFileSync(join(places.dataDir, 'log/today.csv'), line(2));
  expect(await blocks()).toEqual([2]);
  writeFileSync(hintFile(places), line(3));
  await expect(reader.read(() => Promise.reject(new Error('unknown')))).rejects.toThrow('unknown');
  expect(await blocks()).toEqual([3]);
  expect(existsSync(hintFile(places))).toBe(false);
});
