/** Saves logs before their lab is removed. */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Lab } from '../../test/support/lab/index.ts';

let defaultFolder: string | undefined;

/** Not below TMPDIR, which scripts/env/unprivileged.sh removes, nor in the checkout, which may be read-only. */
function defaultLogFolder(): string {
  defaultFolder ??= mkdtempSync('/var/tmp/tenure-logs-');
  return defaultFolder;
}

/** The machines of `init` all have logs with the same names, so those get the name of their folder too. */
function nameOf(log: string, all: readonly string[]): string {
  const [folder, file] = [basename(dirname(log)), basename(log)];
  if (file === 'daemon.log') return `${folder}.log`;
  return all.some((other) => other !== log && basename(other) === file)
    ? `${folder}-${file}`
    : file;
}

/** Copies the logs of all processes of the lab. Returns a sentence that says where they are. */
export function saveLogs(lab: Lab, parent: string | undefined, name: string): string {
  try {
    const folder = join(parent ?? defaultLogFolder(), name);
    mkdirSync(folder, { recursive: true });
    for (const log of lab.logs.filter((file) => existsSync(file))) {
      copyFileSync(log, join(folder, nameOf(log, lab.logs)));
    }
    return `logs are in ${folder}`;
  } catch (error) {
    return `cannot save the logs: ${(error as Error).message}`;
  }
}
