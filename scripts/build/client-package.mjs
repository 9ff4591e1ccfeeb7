/** client-package.mjs FOLDER: packs dist/client as `tenure-client` into FOLDER, and prints the tarball's path. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const destination = process.argv[2];
const { version, license, dependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
const manifest = {
  name: 'tenure-client',
  version,
  description: 'A pg.Pool that follows the primary of a Tenure or Patroni cluster.',
  license,
  type: 'commonjs',
  main: './index.js',
  types: './index.d.ts',
  exports: {
    '.': { import: './index.mjs', default: './index.js' },
    './package.json': './package.json',
  },
  engines: { node: '>=20' },
  // Peers, because libraries test a pool with `instanceof` against the application's pg.
  peerDependencies: { pg: dependencies.pg, '@types/pg': dependencies['@types/pg'] },
  peerDependenciesMeta: { '@types/pg': { optional: true } },
};
const pages = ['docs/guide/client.md', 'docs/reference/client.md'];
const manual = pages.map((page) => readFileSync(page, 'utf8')).join('\n');
// The files that these pages link to are not in this package.
const readme = manual.replace(/\[([^\]]+)\]\((?!#|https:)[^)]+\.(?:md|json)[^)]*\)/g, '$1');

const folder = mkdtempSync(join(tmpdir(), 'tenure-client-'));
try {
  cpSync('dist/client', folder, { recursive: true });
  cpSync('LICENSE', join(folder, 'LICENSE'));
  writeFileSync(join(folder, 'README.md'), readme);
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  const args = ['pack', '--loglevel=error', '--pack-destination', resolve(destination)];
  const name = execFileSync('npm', args, { cwd: folder, encoding: 'utf8' }).trim();
  console.log(join(destination, name));
} finally {
  rmSync(folder, { recursive: true });
}
