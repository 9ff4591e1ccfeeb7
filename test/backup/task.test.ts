import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { identify, isAlive, signalProcess } from '../../src/base/proc.ts';
import { folder } from '../config/files.ts';
import { pathWithOldSetpriv } from './fixtures.ts';

/** A process that calls runChild, and prints the first thing that it hears. */
async function parentOf(file: string, ...args: string[]) {
  const script = `
    import { runChild } from '${new URL('../../src/backup/task.ts', import.meta.url)}';
    import { RealClock } from '${new URL('../../src/base/clock.ts', import.meta.url)}';
    const task = { clock: new RealClock(), signal: new AbortController().signal };
    const say = (text) => process.stdout.write(String(text));
    await runChild(task, { ...${JSON.stringify({ file, args })}, onLine: (line) => /^\\d+$/.test(line) && say(line) }).catch(say);
    say(' ended');`;
  const parent = spawn(process.execPath, ['--input-type=module', '-e', script], {
    env: { PATH: pathWithOldSetpriv(folder()) },
  });
  onTestFinished(() => void parent.kill('SIGKILL'));
  return { parent, said: String(await once(parent.stdout, 'data')) };
}

it('stops a program with its parent, also where setpriv lacks --pdeathsig', async () => {
  const { parent, said } = await parentOf('sh', '-c', 'echo $$ >&2; exec sleep 600');
  const child = identify(Number(said));
  if (child === null) throw new Error(`the program did not start: ${said}`);
  onTestFinished(() => void signalProcess(child, 'SIGKILL'));
  parent.kill('SIGKILL');
  await expect.poll(() => isAlive(child), { timeout: 50_000 }).toBe(false);
}, 120_000);

it('names a missing program there', async () => {
  expect((await parentOf('no-such-tool')).said).toContain('no-such-tool is not installed');
}, 60_000);
