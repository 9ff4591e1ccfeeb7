/** Keeps the output of daemons and servers out of a test run, and prints its end when a test fails. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { beforeEach, onTestFailed } from 'vitest';
import { openLogs } from './lab/lab.ts';
import { redirectStderr } from './stderr.ts';

const LINES = 120;

// A PostgreSQL that a test starts without a daemon inherits this worker's stderr.
const inherited = join(process.env.TENURE_LAB_CACHE as string, `stderr-${process.pid}.log`);
redirectStderr(inherited);

beforeEach(() => {
  onTestFailed(({ task }) => {
    for (const log of [...openLogs(), inherited].filter(existsSync)) {
      const lines = readFileSync(log, 'utf8').split('\n').filter(Boolean);
      if (lines.length === 0) continue;
      const title = `== ${task.name}: the end of ${basename(log)} (${lines.length} lines)`;
      process.stdout.write(`${title}\n${lines.slice(-LINES).join('\n')}\n`);
    }
  });
});
