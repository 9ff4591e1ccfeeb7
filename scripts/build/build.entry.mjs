/**
 * The built programs, dist/{agent,cli,machine}.js: each runs the script of its name in lib/ of one build (FOLDER:
 * scripts/build/build.sh) with what V8 made of it before. That saves half of the processor time of a start and 8 MB. What V8
 * does not accept, of another version for instance, it leaves alone.
 */
import { openSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { constants, Script } from 'node:vm';

const name = basename(import.meta.filename, '.js');
const file = join(import.meta.dirname, 'FOLDER', 'lib', `${name}.cjs`);
// A tarball may be installed on another architecture, where this code cache is not safe to load.
const compiled = `${file}.${process.arch}.compiled`;
const making = process.env.BUILDING_TENURE !== undefined;

function compiledBefore() {
  try {
    return making ? undefined : readFileSync(compiled);
  } catch {
    return undefined;
  }
}

// It is ASCII: so it stays outside of V8's heap, and is not copied.
const script = new Script(readFileSync(file, 'latin1'), {
  filename: file,
  cachedData: compiledBefore(),
  importModuleDynamically: constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
});
if (making) {
  // Opened now, because a program that root starts may become another user. bin/tenure-code-cache renames it.
  const output = openSync(`${compiled}.new`, 'w');
  // At the end of a run, so that it has the functions that a start needs.
  process.on('exit', () => writeFileSync(output, script.createCachedData()));
}
const module = { exports: {} };
script.runInThisContext()(module.exports, createRequire(file), module, file, dirname(file));
