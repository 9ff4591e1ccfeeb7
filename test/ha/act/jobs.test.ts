/** How the outcome of a job is reported. */
import { expect, it } from 'vitest';
import { remember } from '../../../src/core/memory/memory.ts';
import { Jobs } from '../../../src/ha/act/jobs.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

it.each([
  { shot: 'during the start', fenced: true },
  { shot: 'before it', fenced: false },
])(
  'a failed start counts against the server unless it was fenced (kill $shot: $fenced)',
  async ({ fenced }) => {
    const clock = new ManualClock();
    const jobs = new Jobs(clock, () => undefined);
    if (!fenced) jobs.fenced();
    clock.advance(10);
    jobs.begin({ kind: 'start', as: 'primary' }, async () => {
      if (fenced) jobs.fenced();
      throw new Error('PostgreSQL ended while starting');
    });
    await jobs.idle();
    const { now, name, postgres, lease, cluster } = given.leader();
    const ended = jobs.takeEnded();
    const look = { now, name, postgres, lease, cluster, job: ended, ended };
    expect(remember(given.memory(), look).failures).toHaveLength(fenced ? 0 : 1);
  },
);
