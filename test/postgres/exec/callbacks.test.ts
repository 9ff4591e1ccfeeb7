/** Callbacks run in the background, one at a time, and a new one kills the previous one. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { type CallbackCommands, Callbacks } from '../../../src/postgres/exec/callbacks.ts';
import { waitFor } from '../../support/lab/wait.ts';

const DEADLINE_MS = 20_000;
let folder: string;
let said: string[];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-callbacks.'));
  said = [];
});
afterEach(() => rmSync(folder, { recursive: true }));

const at = (name: string): string => join(folder, name);
const callbacks = (commands: CallbackCommands): Callbacks =>
  new Callbacks({
    commands: () => commands,
    scope: 'demo',
    clock: new RealClock(),
    log: (level, text) => said.push(`${level} ${text}`),
  });
const told = (name: string): string => (existsSync(at(name)) ? readFileSync(at(name), 'utf8') : '');
const until = (text: RegExp): Promise<unknown> =>
  waitFor(String(text), DEADLINE_MS, (seen) => {
    seen(said.join('; '));
    return said.some((line) => text.test(line));
  });
/** A callback that records its last three arguments and keeps running. */
const hangs = (name: string): string => `sh -c 'echo "$@" > ${at(name)}; sleep 60' x`;

it('receive the action, role and cluster name', async () => {
  callbacks({ on_role_change: `sh -c 'echo "$@" > ${at('told')}' x --vip` }).enqueue({
    action: 'on_role_change',
    role: 'primary',
  });
  await until(/info callback on_role_change as primary: done/);
  expect(told('told').trim()).toBe('--vip on_role_change primary demo');
});

it('end the one that hangs, and leave the lane of on_reload alone', async () => {
  const commands = {
    on_start: hangs('start'),
    on_stop: 'true',
    on_reload: hangs('reload'),
  };
  const all = callbacks(commands);
  all.enqueue({ action: 'on_reload', role: 'replica' });
  all.enqueue({ action: 'on_start', role: 'replica' });
  await waitFor('both', DEADLINE_MS, () => told('start') !== '' && told('reload') !== '');
  all.enqueue({ action: 'on_stop', role: 'replica' });
  await until(/on_start as replica: sh was cancelled/);
  await until(/on_stop as replica: done/);
  expect(said.filter((line) => line.includes('on_reload'))).toEqual([]);
  commands.on_reload = 'true';
  all.enqueue({ action: 'on_reload', role: 'replica' });
  await until(/on_reload as replica: sh was cancelled/);
  await until(/on_reload as replica: done/);
});

it('that fail are only logged', async () => {
  const all = callbacks({ on_start: 'false', on_stop: "quo'te" });
  all.enqueue({ action: 'on_start', role: 'primary' });
  await until(/warning callback on_start as primary: false failed with exit code 1/);
  all.enqueue({ action: 'on_stop', role: 'primary' });
  await until(/warning callback on_stop as primary: /);
});

it('on_stop is waited for at the end of the daemon, others are not', async () => {
  execFileSync('mkfifo', [at('go')]);
  const all = callbacks({
    on_start: hangs('start'),
    on_stop: `sh -c 'read line < ${at('go')}; echo "$line"; echo gone > ${at('address')}' x`,
  });
  all.enqueue({ action: 'on_start', role: 'primary' });
  await waitFor('on_start', DEADLINE_MS, () => told('start') !== '');
  await all.stopped();
  expect(said).toEqual([]);
  all.enqueue({ action: 'on_stop', role: 'primary' });
  const stopped = all.stopped();
  await writeFile(at('go'), 'now\n');
  await stopped;
  expect(told('address')).toBe('gone\n');
  await all.stopped();
});

it('let on_stop finish before the role demoted is reported', async () => {
  execFileSync('mkfifo', [at('gate')]);
  const all = callbacks({ on_stop: `sh -c 'cat ${at('gate')}' x`, on_role_change: 'true' });
  all.enqueue({ action: 'on_stop', role: 'primary' });
  all.enqueue({ action: 'on_role_change', role: 'demoted' });
  await writeFile(at('gate'), 'open');
  await until(/as demoted/);
  expect(said).toEqual([
    'info callback on_stop as primary: done',
    'info callback on_role_change as demoted: done',
  ]);
});
