/** The result of a restart or reinitialization, from real jobs and made-up observations. */
import { beforeEach, expect, it } from 'vitest';
import { NOT_RESTARTED } from '../../src/core/model/job-texts.ts';
import type { Job } from '../../src/core/model/model.ts';
import { jobName } from '../../src/core/situation.ts';
import { Jobs } from '../../src/ha/act/jobs.ts';
import { JobActions } from '../../src/ha/job-actions.ts';
import { ActionLog } from '../../src/status/actions.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';

const from = { name: 'n1', host: 'n1', port: 5432 };
const REINITIALIZE: Job = { kind: 'reinitialize', from, request: 1 };
const START: Job = { kind: 'start', as: 'standby', upstream: from };
const RESTART: Job = { ...START, kind: 'restart', timeoutMs: null, request: null };

let log: ActionLog;
let actions: JobActions;
let jobs: Jobs;

beforeEach(() => {
  const clock = new ManualClock();
  log = new ActionLog('n2', clock, (text) => text.replace('secret', '***'));
  actions = new JobActions('n2', log);
  jobs = new Jobs(
    clock,
    (job) => actions.ended(job),
    undefined,
    (job) => actions.began(job),
  );
  runsOn('old');
});

function runsOn(incarnation: string): void {
  actions.observed({
    job: jobs.state,
    postgres: given.running(given.standbySql(), { incarnation }),
  });
}

async function run(job: Job, outcome: string | Error = 'done'): Promise<void> {
  jobs.begin(job, () =>
    outcome instanceof Error ? Promise.reject(outcome) : Promise.resolve(outcome),
  );
  await jobs.idle();
}

const shown = (): string[] => log.list().map(({ result, text }) => `${result}: ${text}`);

it('keeps the failure of a reinitialization after the member has started on its former data', async () => {
  await run(REINITIALIZE, new Error('pg_basebackup failed with the password secret'));
  const why = 'pg_basebackup failed with the password ***.';
  expect(shown()).toEqual([`failed: n2 was not reinitialized: ${why}`]);
  await run(START);
  runsOn('old');
  expect(shown()).toEqual([
    `failed: n2 was not reinitialized, and runs on its former data: ${why}`,
  ]);
});

it('calls a reinitialization done only once PostgreSQL runs on the new copy', async () => {
  const ended = run(REINITIALIZE);
  // The observation may have begun before the job stopped PostgreSQL.
  runsOn('old');
  expect(shown()).toEqual(['running: n2 is being reinitialized from n1.']);
  await ended;
  actions.observed({ job: jobs.state, postgres: given.stopped('shut down in recovery') });
  expect(log.list()).toMatchObject([{ member: 'n2', result: 'running', endedAt: null }]);
  await run(START, new Error('invalid checkpoint record'));
  expect(shown()).toEqual([
    'failed: n2 has a new copy of the data, but the start after that failed: invalid checkpoint record.',
  ]);
  await run(START);
  runsOn('new');
  expect(shown()).toEqual(['succeeded: n2 was reinitialized, and runs on its new copy.']);
});

it('counts the clone with which the daemon repeats a failed reinitialization', async () => {
  await run(REINITIALIZE, new Error('the connection was lost'));
  await run({ kind: 'clone', from, why: 'no data' });
  runsOn('new');
  expect(log.list()).toMatchObject([{ result: 'succeeded' }]);
});

it.each([
  ['PostgreSQL is up again', 'succeeded: PostgreSQL on n2 was restarted.'],
  [new Error('it exited'), 'failed: The restart of n2 failed: it exited.'],
  [
    `${NOT_RESTARTED}: no checkpoint`,
    `failed: The restart of n2 failed: ${NOT_RESTARTED}: no checkpoint.`,
  ],
])('a restart that ends with "%s"', async (outcome, expected) => {
  await run(RESTART, outcome);
  expect(shown()).toEqual([expected]);
});

it('reports nothing of other jobs', async () => {
  await run(START, new Error('it exited'));
  runsOn('old');
  expect(shown()).toEqual([]);
});

it('names the source of a copy as its source', async () => {
  await run(REINITIALIZE);
  expect(jobs.state && jobName(jobs.state)).toBe('reinitialize from n1');
});
