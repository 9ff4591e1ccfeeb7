/** npm run guards: applies each mutant to a copy of the tree and checks that its test then fails. */
import { cp, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { execa } from 'execa';
import { patch } from '../../test/mutants/patch.ts';
import { shareOf } from '../../test/mutants/share.ts';
import { mutants } from '../../test/mutants/tests/catalogue.ts';
import type { Mutant } from '../../test/mutants/tests/mutant.ts';
import { table } from '../lib/table.ts';

const root = join(import.meta.dirname, '../..');
const COPIED = [
  'src',
  'test',
  'scripts',
  'deploy',
  'bin',
  'package.json',
  'tsconfig.json',
  'vitest.config.ts',
  'biome.json',
  'config.example.yaml',
  'README.md',
  'docs',
];

const USAGE = `usage: npm run guards -- [OPTIONS]
Removes each safeguard against a known failover bug from a copy of the source, and checks that a test fails.
  --only ID   run only the mutants with this id, such as D3 (repeatable)
  --unit      run only mutants whose tests need no servers
  --real      run only mutants whose tests need real servers
  --share K/N run only every Nth mutant, starting with the Kth
  --help      show this help`;

function fail(message: string): never {
  console.error(`${message} (see --help)`);
  process.exit(2);
}

function parseOptions() {
  try {
    return parseArgs({
      options: {
        only: { type: 'string', multiple: true, default: [] },
        unit: { type: 'boolean', default: false },
        real: { type: 'boolean', default: false },
        share: { type: 'string' },
        help: { type: 'boolean', default: false },
      },
    }).values;
  } catch (error) {
    return fail((error as Error).message);
  }
}

function chosenShare(share: string | undefined): readonly Mutant[] {
  try {
    return shareOf(mutants, share);
  } catch (error) {
    return fail((error as Error).message);
  }
}

async function copyTree(): Promise<string> {
  const copy = await mkdtemp(join(tmpdir(), 'tenure-guards.'));
  for (const name of COPIED) await cp(join(root, name), join(copy, name), { recursive: true });
  await symlink(join(root, 'node_modules'), join(copy, 'node_modules'));
  return copy;
}

/** True when the tests of these mutants pass in `copy`. */
async function passes(copy: string, ...some: readonly Mutant[]): Promise<boolean> {
  const files = [...new Set(some.map(({ test }) => test))];
  const names = some.map(({ name }) => name).join('|');
  const result = await execa(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', 'run', '--configLoader', 'native', ...files, '-t', names],
    // These tests are meant to fail, so the ledger must not get their results.
    { cwd: copy, reject: false, all: true, env: { NO_COLOR: '1', TENURE_TEST_REPORT: undefined } },
  );
  if (/No test files found|\b0 passed|no tests|Tests\s+\d+ skipped/i.test(result.all))
    throw new Error(`${files.join(', ')} has no test named "${names}"`);
  return result.exitCode === 0;
}

async function passesMutated(copy: string, mutant: Mutant): Promise<boolean> {
  const changed = patch([mutant]);
  for (const [file, text] of changed) await writeFile(join(copy, file), text);
  try {
    return await passes(copy, mutant);
  } finally {
    for (const file of changed.keys()) await cp(join(root, file), join(copy, file));
  }
}

/** @param isSound its test is known to pass on the unchanged source */
async function verdict(copy: string, mutant: Mutant, isSound: boolean): Promise<string> {
  if (!isSound && !(await passes(copy, mutant)))
    return 'FAILED: the test fails on the unchanged source';
  return (await passesMutated(copy, mutant)) ? 'FAILED: the test passes with the bug' : 'detected';
}

async function main(): Promise<number> {
  const { only, unit, real, share, help } = parseOptions();
  if (help) {
    console.log(USAGE);
    return 0;
  }
  const chosen = chosenShare(share).filter(
    (mutant) =>
      (only.length === 0 || only.includes(mutant.id)) &&
      !(unit && mutant.real) &&
      (!real || mutant.real === true),
  );
  if (chosen.length === 0) fail('no mutant matches these options');
  const copy = await copyTree();
  const rows: string[][] = [['bug', 'rule', 'test', 'result']];
  const failed: string[] = [];
  try {
    // A start of vitest takes longer than most unit tests. A test on servers may depend on the one before it.
    const units = chosen.filter((mutant) => !mutant.real);
    const sound = units.length > 1 && (await passes(copy, ...units)) ? units : [];
    for (const mutant of chosen) {
      const result = await verdict(copy, mutant, sound.includes(mutant));
      if (result !== 'detected') failed.push(mutant.id);
      rows.push([mutant.id, mutant.rule, mutant.test, result]);
      process.stdout.write(`${mutant.id} ${result}\n`);
    }
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
  process.stdout.write(`\n${table(rows).join('\n')}\n`);
  if (failed.length > 0) process.stdout.write(`\nfailed: ${failed.join(', ')}\n`);
  return failed.length === 0 ? 0 : 1;
}

process.exitCode = await main();
