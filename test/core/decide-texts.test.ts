/** Reasons that are composed of job states and errors. */
import { expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { jobName } from '../../src/core/situation.ts';
import * as given from './observations.ts';

it('names neither a phase that has not begun nor etcd twice', () => {
  const cluster = given.unknown('etcd: read: no answer');
  const during = (phase: string) =>
    decide(
      given.replica({
        cluster,
        job: { ...given.ended('stop', true, 'fast'), outcome: null, phase },
      }),
    );
  expect(during('beginning').why).toBe('stop in progress; cannot read from etcd: no answer');
  expect(during('stopping').why).toContain('stop in progress: stopping;');
});

it('says why a stuck standby is stopped', () => {
  expect(jobName({ kind: 'stop', ...given.stoppedFor('lost its way') })).toBe(
    'stop fast, recovery is stuck',
  );
});

it('does not blame the leader for a query that was abandoned', () => {
  const upstream = given.unknown('not waited for: changed: members/n1', 'abandoned');
  expect(decide(given.replica({ postgres: given.stopped('shut down'), upstream })).why).toBe(
    'waiting for n1 to report its timeline',
  );
});
