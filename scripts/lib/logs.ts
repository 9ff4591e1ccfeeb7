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

/** Copies the logs of all processes of the lab. Returns a sentence that says where they are. */
export function saveLogs(lab: Lab, parent: string | undefined, name: string): string {
  try {
    const folder = join(parent ?? defaultLogFolder(), name);
    mkdirSync(folder, { recursive: true });
    for (const log of lab.logs.filter((file) => existsSync(file))) {
      const file = basename(log) === 'daemon.log' ? `${basename(dirname(log))}.log` : basename(log);
      copyFileSync(log, join(folder, file));
    }
    return `logs are in ${folder}`;
  } catch (error) {
    return `cannot save the logs: ${(error as Error).message}`;
  }
}
