import { readFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { type RunRequest, run } from '../../../src/postgres/exec/run.ts';

/** Keeps the event loop from running, as an overloaded machine does. */
function blockUntil(pid: number, state: string) {
  const limit = performance.now() + 20_000;
  while (!readFileSync(`/proc/${pid}/stat`, 'utf8').includes(`) ${state} `))
    if (performance.now() > limit) throw new Error(`${pid} did not reach the state ${state}`);
}

it('has the output of a tool although the daemon stood still after learning of its exit', async () => {
  const pids = { first: 0, second: 0 };
  type Name = keyof typeof pids;
  const start = (name: Name, request: Pick<RunRequest, 'clock' | 'onOutput'>) =>
    run({
      file: 'sh',
      args: ['-c', `kill -STOP $$; echo ${name}`],
      onStart: (pid) => {
        pids[name] = pid;
      },
      ...request,
    });
  const finish = (name: Name) => {
    blockUntil(pids[name], 'T');
    process.kill(pids[name], 'SIGCONT');
    blockUntil(pids[name], 'Z');
  };
  // Node.js reaps both tools at the first one's SIGCHLD, before it looks at the pipes again.
  const first = start('first', { clock: new RealClock(), onOutput: () => finish('second') });
  const late = Object.assign(new RealClock(), { wait: async () => undefined });
  const second = start('second', { clock: late });
  await setImmediate();
  finish('first');
  expect(await second).toMatchObject({ exitCode: 0, stdout: 'second\n' });
  await first;
});
