/**
 * npm run guards: takes each guard against a known bug of the field away, one at a time, in a copy
 * of the tree, and shows that its test fails. A test that passes without its feature is no test.
 * --only ID (several times), --unit: without real servers, --real: only those that need them.
 */
import { cp, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { execa } from 'execa';
import { patch } from '../../test/mutants/patch.ts';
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

const { values: options } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [] },
    unit: { type: 'boolean', default: false },
    real: { type: 'boolean', default: false },
  },
});

async function copyTree(): Promise<string> {
  const copy = await mkdtemp(join(tmpdir(), 'tenure-guards.'));
  for (const name of COPIED) await cp(join(root, name), join(copy, name), { recursive: true });
  await symlink(join(root, 'node_modules'), join(copy, 'node_modules'));
  return copy;
}

/** True when the guard's test passes in `copy`. */
async function passes(copy: string, mutant: Mutant): Promise<boolean> {
  const project = mutant.real ? 'integration' : 'unit';
  const result = await execa(
    process.execPath,
    [
      'node_modules/vitest/vitest.mjs',
      'run',
      '--configLoader',
      'native',
      '--project',
      project,
      mutant.test,
      '-t',
      mutant.name,
    ],
    { cwd: copy, reject: false, all: true },
  );
  if (/No test files found|\b0 passed|no tests/i.test(result.all))
    throw new Error(`${mutant.id}: ${mutant.test} has no test named "${mutant.name}"`);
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

async function main(): Promise<number> {
  const { only, unit, real } = options;
  const chosen = mutants.filter(
    (mutant) =>
      (only.length === 0 || only.includes(mutant.id)) &&
      !(unit && mutant.real) &&
      (!real || mutant.real === true),
  );
  const copy = await copyTree();
  const rows: string[][] = [['bug', 'rule', 'test', 'guard removed']];
  let wrong = 0;
  try {
    for (const mutant of chosen) {
      const sound = (await passes(copy, mutant)) && !(await passesMutated(copy, mutant));
      if (!sound) wrong += 1;
      rows.push([
        mutant.id,
        mutant.rule,
        mutant.test,
        sound ? 'fails without it' : 'WRONG: see the test',
      ]);
      process.stdout.write(`${mutant.id} ${sound ? 'fails without its guard' : 'is WRONG'}\n`);
    }
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
  process.stdout.write(`\n${table(rows).join('\n')}\n`);
  return wrong === 0 ? 0 : 1;
}

process.exitCode = await main();
