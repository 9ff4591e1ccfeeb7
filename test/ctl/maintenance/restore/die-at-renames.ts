/**
 * Loaded into a daemon with `--import`. A restore in place writes its journal and moves data only by renames, so each
 * is a step. The daemon dies after each one that is not yet listed in the file TENURE_LAB_KILLS, if that file exists.
 */
import { appendFileSync, existsSync, promises, readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname } from 'node:path';

const kills = process.env.TENURE_LAB_KILLS ?? '';
const { rename } = promises;

/** Null: the rename is no part of a restore. The WAL files of one directory are one step. */
function stepOf(from: string, to: string): string | null {
  if (to.endsWith('/restore.json')) return `${to}: ${readFileSync(to, 'utf8').trim()}`;
  const move = `${dirname(from)} -> ${to.replace(/\/[0-9A-F]{8,}[^/]*$/, '/WAL')}`;
  return /\.restore\b/.test(move) ? move : null;
}

promises.rename = async (from, to) => {
  await rename(from, to);
  const step = existsSync(kills) ? stepOf(String(from), String(to)) : null;
  if (step === null || readFileSync(kills, 'utf8').split('\n').includes(step)) return;
  appendFileSync(kills, `${step}\n`);
  process.kill(process.pid, 'SIGKILL');
};
syncBuiltinESMExports();
