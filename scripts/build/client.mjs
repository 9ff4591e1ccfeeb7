/** client.mjs FOLDER: builds `tenure/client` in FOLDER, then moves it to dist/client file by file. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, renameSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'rolldown';
import { notices } from './build.notices.mjs';

const SOURCE = 'src/client/index.ts';
const TARGET = 'dist/client';
const folder = process.argv[2];

// pg stays outside, so that the application's type parsers and `instanceof DatabaseError` work.
// cockatiel is bundled: it is an ES module, which Node.js before 20.19 cannot require.
const { output } = await build({
  input: SOURCE,
  platform: 'node',
  external: ['pg'],
  plugins: [notices],
  transform: { target: 'node20' },
  output: { file: join(folder, 'index.js'), format: 'cjs', strict: true },
});
const flags =
  '--ignoreConfig --noCheck --declaration --emitDeclarationOnly --module nodenext --target es2023 --types node --rootDir src/client';
execFileSync(
  process.execPath,
  ['node_modules/.bin/tsc', ...flags.split(' '), '--outDir', folder, SOURCE],
  { stdio: 'inherit' },
);

// `import` wraps the CommonJS build, so that both see the same error classes.
const write = (name, text) => writeFileSync(join(folder, name), `${text}\n`);
write('package.json', '{ "type": "commonjs" }');
write('index.mjs', `export { ${output[0].exports.join(', ')} } from './index.js';`);
write('index.d.mts', "export * from './index.js';");

mkdirSync(TARGET, { recursive: true });
for (const name of readdirSync(folder)) renameSync(join(folder, name), join(TARGET, name));
rmdirSync(folder);
