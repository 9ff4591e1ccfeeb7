/** The daemons' logs after a violation. */
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../../test/support/lab/index.ts';

const LOG_LINES = 30;
/** PostgreSQL logs to the same file, but with a point before the milliseconds. */
const OWN_LINE = /^[\d-]+ [\d:]+,\d/;

/** Prints the end of each log, and copies the files to `folder` if one is given. */
export function showDaemonLogs(cluster: Cluster, folder: string | undefined): void {
  for (const { name, log } of cluster.nodes) {
    const lines = readFileSync(log, 'utf8')
      .split('\n')
      .filter((line) => OWN_LINE.test(line));
    console.error(`--- ${name}, end of its daemon's log:\n${lines.slice(-LOG_LINES).join('\n')}`);
    if (!folder) continue;
    mkdirSync(folder, { recursive: true });
    copyFileSync(log, join(folder, `${name}.log`));
  }
}
