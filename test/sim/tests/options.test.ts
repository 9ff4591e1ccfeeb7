/** What is wrong with the command line of `npm run sim` is said in one line, before anything is begun. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, expect, test } from 'vitest';
import { parseOptions } from '../../../scripts/sim/options.ts';
import { ROOT } from '../../mutants/patch.ts';
import { generate } from '../schedule.ts';

const folder = mkdtempSync(join(tmpdir(), 'tenure-options-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function file(name: string, text: string): string {
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
}

function complaint(args: readonly string[]): string {
  try {
    parseOptions(args);
  } catch (error) {
    return (error as Error).message;
  }
  return 'nothing';
}

test('takes what is right', () => {
  expect(parseOptions([])).toMatchObject({
    schedules: 1000,
    first: 0,
    nodes: [3, 7],
    modes: {},
    kinds: [],
  });
  const args = '--schedules 5 --first 0 --nodes 4 --workers 8 --kinds'.split(' ');
  const modes = '{"synchronous":"quorum","standbys":2,"failsafe":true}';
  expect(
    parseOptions([...args, 'node crash, pause, then cut,pause', '--modes', modes]),
  ).toMatchObject({
    schedules: 5,
    first: 0,
    nodes: [4, 4],
    workers: 2,
    kinds: ['node crash', 'pause, then cut', 'pause'],
    modes: { synchronous: 'quorum', standbys: 2, failsafe: true },
  });
  const schedule = generate('1-7', [3, 7]);
  const path = file('written.json', JSON.stringify(schedule));
  expect(parseOptions(['--replay', path]).replay).toEqual(schedule);
  expect(parseOptions(['--variant', 'no-deadline']).variant?.name).toBe('no-deadline');
});

test.each([
  ['--schedules abc', '--schedules: found "abc"; allowed: a whole number from 1 to 999999999'],
  ['--schedules 0', '--schedules: found "0"; allowed: a whole number from 1'],
  ['--first -1', "'--first'"],
  ['--first=-1', '--first: found "-1"; allowed: a whole number from 0'],
  ['--workers 1.5', '--workers: found "1.5"; allowed: a whole number'],
  [
    '--nodes 7..3',
    '--nodes: found "7..3"; allowed: a number of members up to 9, or a range such as 3..7',
  ],
  ['--kinds isolate,rain', '--kinds: found "rain"; allowed: kill postmaster, stop postmaster, '],
  ['--kinds=', '--kinds: found ""; allowed: kill postmaster, '],
  ['--modes {failsafe:true}', '--modes: found {failsafe:true}; allowed: a JSON object such as {"f'],
  ['--modes []', '--modes: found []; allowed: a JSON object'],
  ['--modes {"sync":"on"}', '--modes: found "sync"; allowed: failsafe, synchronous, strict, '],
  ['--modes {"strict":1}', '--modes: found "strict": 1; allowed: true, false'],
  ['--modes {"synchronous":true}', 'found "synchronous": true; allowed: off, on, quorum'],
  ['--variant none', '--variant: found "none"; allowed: no-deadline, '],
  ['--replay /none.json', '--replay: found no file "/none.json"; allowed: a schedule file saved'],
  ['--swarm --takeovers', '--swarm: found it together with --takeovers; allowed: either of them'],
  ['--swarm --modes {}', '--swarm: found it together with --modes; allowed: either of them'],
  ['--nodes 99', '--nodes: found "99"; allowed: a number of members up to 9'],
  ['--rain', "'--rain'"],
  ['rain', "'rain'"],
])('%s', (args, expected) => {
  const said = complaint(args.split(' '));
  expect(said).toContain(expected);
  expect(said).not.toContain('\n');
});

test.each([
  ['no JSON', 'seed 1-7: 3 nodes'],
  ['another JSON', '{"seed":"1-7"}'],
])('--replay of a file with %s', (_what, text) => {
  const path = file('other.json', text);
  expect(complaint(['--replay', path])).toContain(`--replay: found no schedule in "${path}"`);
});

test('the program says only that, and ends with 2', async () => {
  const { exitCode, stdout, stderr } = await execa(
    process.execPath,
    ['scripts/sim/main.ts', '--schedules', 'abc'],
    { cwd: ROOT, reject: false },
  );
  expect([exitCode, stdout]).toEqual([2, '']);
  expect(stderr).toBe(complaint(['--schedules', 'abc']));
});
