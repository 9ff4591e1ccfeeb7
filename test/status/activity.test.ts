/** What a daemon reports of its recent decisions and its running job. */
import { expect, it } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { Measures } from '../../src/base/measures.ts';
import { Jobs } from '../../src/ha/act/jobs.ts';
import { RewindOutput } from '../../src/postgres/rewind/pg-rewind.ts';
import { Status } from '../../src/status/status.ts';
import * as given from '../core/observations.ts';

const clock = new RealClock();
const jobs = new Jobs(clock, () => undefined);
const status = new Status({ scope: 's', name: 'n2', connUrl: '', apiUrl: '' }, given.settings(), {
  clock,
  lease: { facts: () => given.ownLease('n2') },
  job: () => jobs.state,
  guard: () => ({ state: 'off', pid: null }),
  watchdog: () => ({ state: 'off', failure: null }),
  scheduledRestart: () => null,
  failsafe: { active: false, standing: null },
  measures: new Measures(),
  mask: (text) => text.replace('secret', '***'),
});

it('keeps the last 20 decisions, newest first and masked', () => {
  for (let n = 1; n <= 25; n++)
    status.decisionChanged({ rule: 'none', why: `secret ${n}` }, 'info');
  const reasons = status.recentDecisions().map(({ why }) => why);
  expect([reasons.length, reasons[0], reasons.at(-1)]).toEqual([20, '*** 25', '*** 6']);
});

it('reads how much pg_rewind copies', () => {
  const output = new RewindOutput();
  output.read('pg_rewind: need to copy 51 MB (total source directory size is 73 MB)');
  expect(output.copied).toBe('copied 51 of 73 MB');
});

it("shows pg_rewind's percentage only while the tool reports one", async () => {
  const shown: unknown[] = [];
  jobs.begin(
    { kind: 'rewind', from: { name: 'n1', host: 'n1', port: 5432 }, why: '' },
    async (progress) => {
      const output = new RewindOutput();
      output.read(' 21504/53012 kB (40%) copied');
      progress(output.phase, output.percent);
      shown.push(status.jobProgress());
      progress('a secret');
      shown.push(status.jobProgress());
      return 'done';
    },
  );
  await jobs.idle();
  expect([...shown, status.jobProgress()]).toMatchObject([
    { kind: 'rewind', percent: 40 },
    { phase: 'a ***', percent: null },
    null,
  ]);
});
