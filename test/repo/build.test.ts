/** `npm run build` beside others of its kind, and beside daemons that start. */
import { mkdtempSync } from 'node:fs';
import { cp, mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const checkout = mkdtempSync(join(tmpdir(), 'tenure-build-'));

/** A checkout whose daemon says only which of its files was started. */
beforeAll(async () => {
  const files = ['bin/tenure', 'bin/tenurectl', 'bin/tenure-code-cache', 'package.json'];
  const build = ['sh', 'config.mjs', 'dashboard.mjs', 'entry.mjs', 'notices.mjs'].map(
    (end) => `scripts/build/build.${end}`,
  );
  for (const file of [...files, ...build]) await cp(join(ROOT, file), join(checkout, file));
  await symlink(join(ROOT, 'node_modules'), join(checkout, 'node_modules'));
  await mkdir(join(checkout, 'scripts/env'));
  // The real one might install everything anew, into the packages of this very checkout.
  await writeFile(join(checkout, 'scripts/env/setup.sh'), '');
  await mkdir(join(checkout, 'src/scan/reader'), { recursive: true });
  await cp(join(ROOT, 'src/base/assets.ts'), join(checkout, 'src/base/assets.ts'));
  await cp(join(ROOT, 'src/dashboard'), join(checkout, 'src/dashboard'), { recursive: true });
  const own = `packageFile('config.example.yaml')`;
  await writeFile(
    join(checkout, 'src', 'agent.ts'),
    `import { packageFile } from './base/assets.ts';\nconsole.log(process.argv[2] === 'own' ? ${own} : process.argv[1]);\n`,
  );
  for (const name of ['cli', 'machine', 'scan/reader/main'])
    await writeFile(join(checkout, 'src', `${name}.ts`), `console.log('${name}');`);
  for (const path of [
    'src/client',
    'scripts/build/client.mjs',
    'scripts/build/manual.ts',
    'src/api/dashboard/page-names.ts',
  ])
    await cp(join(ROOT, path), join(checkout, path), { recursive: true });
  await writeFile(join(checkout, 'config.example.yaml'), '');
});
afterAll(() => rm(checkout, { recursive: true, force: true }));

const build = () => execa('sh', [join(checkout, 'scripts/build/build.sh')]);
const started = async (): Promise<string> =>
  (await execa(join(checkout, 'bin', 'tenure'))).stdout.slice(-'dist/agent.js'.length);

it('is found through a link to the folder of its programs', async () => {
  const elsewhere = join(checkout, 'linked', 'to');
  await mkdir(elsewhere, { recursive: true });
  await symlink(join(checkout, 'bin'), join(elsewhere, 'bin'));
  const { stdout } = await execa(join(elsewhere, 'bin', 'tenure'));
  expect(stdout).toMatch(/src\/agent\.ts$/);
});

it.each([
  ['serve-machine', 'machine'],
  ['serve-machine --root /srv', 'machine'],
  ['serve-machine --help', 'cli'],
])('tenurectl %s runs the program %s', async (words, program) => {
  expect((await execa(join(checkout, 'bin', 'tenurectl'), words.split(' '))).stdout).toBe(program);
});

it('says what to do in a checkout whose libraries are not installed', async () => {
  const bare = join(checkout, 'bare');
  for (const folder of ['bin', 'src'])
    await cp(join(checkout, folder), join(bare, folder), { recursive: true });
  const started = execa(join(bare, 'bin', 'tenure'), { env: { TENURE_NODE: process.execPath } });
  await expect(started).rejects.toMatchObject({
    exitCode: 1,
    stderr: `tenure: its libraries are not in node_modules yet. Run 'npm run setup' in ${bare}.`,
  });
});

it.each([
  ['v26.1.0', true],
  ['v28.0.0', false],
])('Node %s gets the options that V8 has in Node 26: %s', async (version, given) => {
  const node = join(checkout, `node-${version}`);
  const script = `#!/bin/sh\nif [ "$1" = --version ]; then echo ${version}; else echo "$@"; fi\n`;
  await writeFile(node, script, { mode: 0o755 });
  const { stdout } = await execa(join(checkout, 'bin', 'tenure'), { env: { TENURE_NODE: node } });
  expect(stdout).toContain('--max-old-space-size');
  expect(stdout.includes('--memory-saver-mode')).toBe(given);
});

it('a daemon finds a whole build at any time, and two builds at once both succeed', async () => {
  await build();
  expect(await started()).toBe('dist/agent.js');
  let building = true;
  const builds = Promise.all([build(), build()]).finally(() => {
    building = false;
  });
  builds.catch(() => undefined); // awaited below
  const found = new Set<string>();
  while (building) found.add(await started());
  await builds;
  found.add(await started());
  expect([...found]).toEqual(['dist/agent.js']);
  const left = await readdir(join(checkout, 'dist'));
  expect(left.filter((name) => name.endsWith('.js')).sort()).toEqual([
    'agent.js',
    'cli.js',
    'machine.js',
  ]);
  const { stdout } = await execa(join(checkout, 'bin', 'tenure'), ['own']);
  expect(stdout, 'what is beside dist/ is found').toBe(join(checkout, 'config.example.yaml'));
}, 120_000);
