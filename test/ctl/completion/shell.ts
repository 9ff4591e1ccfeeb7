/** An interactive shell on a terminal of its own, for pressing Tab. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../../support/lab/index.ts';

const COMMANDS = { bash: 'exec bash --norc --noprofile -i', zsh: 'exec zsh -f -i' };
const PROMPT = 'ready>';
const DEADLINE_MS = 60_000;
/** Ctrl-A */
const LINE_START = '\u0001';

export interface InteractiveShell {
  /** Types a line, with its tabs, and returns the arguments that the shell then reads from it. */
  wordsAfter(keys: string): Promise<string[]>;
  close(): Promise<void>;
}

/** @param setup the command that loads the completion */
export async function openShell(
  name: keyof typeof COMMANDS,
  setup: string,
  cwd: string,
  env: Readonly<Record<string, string>>,
): Promise<InteractiveShell> {
  const child = spawn('script', ['--quiet', '--command', COMMANDS[name], '/dev/null'], {
    cwd,
    env: { TERM: 'xterm', LANG: 'C.UTF-8', HOME: cwd, PS1: PROMPT, ...env },
  });
  const exit = once(child, 'exit');
  let screen = '';
  child.stdout.on('data', (data: Buffer) => {
    screen += data.toString();
  });
  const shows = (text: RegExp): Promise<unknown> =>
    waitFor(`${name} to show ${text}`, DEADLINE_MS, async () => text.test(screen)).catch(
      (cause: unknown) => {
        throw new Error(`${name} shows ${JSON.stringify(screen)}`, { cause });
      },
    );
  // Keys that arrive before the prompt are not read by the line editor.
  const enter = async (keys: string): Promise<void> => {
    screen = '';
    child.stdin.write(`${keys}; echo done-$((1 + 1))\n`);
    await shows(new RegExp(`done-2.*${PROMPT}`, 's'));
  };
  const result = join(cwd, `.${name}-words`);
  await shows(new RegExp(PROMPT));
  await enter(`${name === 'zsh' ? 'bindkey -e; ' : ''}${setup}`);
  return {
    async wordsAfter(keys) {
      rmSync(result, { force: true });
      await enter(`${keys}${LINE_START}printf '%s\\0' > ${result} \u0005`);
      return existsSync(result) ? readFileSync(result, 'utf8').split('\0').slice(1, -1) : [];
    },
    async close() {
      // The shell exits when its terminal is closed.
      child.kill('SIGKILL');
      await exit;
    },
  };
}
