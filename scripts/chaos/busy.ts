/** Busy processes beside a cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { waitFor } from '../../test/support/lab/wait.ts';

const TICK_MS = 10;

interface BusyOptions {
  readonly seed: number;
  readonly say: (text: string) => void;
  /** The nice value of each one's autogroup. */
  readonly groupNice?: number;
}

/**
 * Each has a session, and so an autogroup, of its own, like every process of a lab. In one session, all of them together
 * would weigh as much as one process.
 * @returns a function that ends them, and says what share of the processors they took
 */
export async function startBusy(
  count: number | undefined,
  { seed, say, groupNice }: BusyOptions,
): Promise<() => void> {
  if (!count) return () => {};
  const began = performance.now();
  const burner = join(import.meta.dirname, 'burner.ts');
  const children = Array.from({ length: count }, (_, index) =>
    spawn(process.execPath, [burner, `${seed} ${index + 1}`], {
      stdio: ['pipe', 'ignore', 'inherit'],
      detached: true,
    }),
  );
  process.once('exit', () => {
    for (const child of children) child.kill('SIGKILL');
  });
  await Promise.all(children.map((child) => once(child, 'spawn')));
  for (const { pid } of children) {
    const file = `/proc/${pid}/autogroup`;
    if (groupNice === undefined || !existsSync(file)) break;
    // Without root, the kernel allows one change in 100 ms.
    await waitFor(`a write to ${file}`, 30_000, () => {
      writeFileSync(file, `${groupNice}`);
      return true;
    });
  }
  say(`${count} busy processes run on ${cpus().length} processors`);
  return () => {
    const running = children.splice(0).filter((one) => (one.exitCode ?? one.signalCode) === null);
    if (running.length === 0) return;
    const usedMs = running.reduce((total, { pid }) => total + processorMs(pid), 0);
    for (const child of running) child.kill('SIGKILL');
    const ms = performance.now() - began;
    say(
      `${running.length} busy processes took ${Math.round((100 * usedMs) / ms / cpus().length)} % of the processors for ${Math.round(ms / 1000)} s`,
    );
  };
}

function processorMs(pid: number | undefined): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
}
