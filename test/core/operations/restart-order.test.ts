/** Standbys that have a lower value of a setting than their primary. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

/** PostgreSQL pauses replay indefinitely on a standby that has a lower value than its primary. */
describe('a standby', () => {
  it.each([
    ['a paused replay, and fewer connections than the primary', true, 61, true],
    // No server was restarted after the change. Resuming would replay the damage that the operator wants to avoid.
    ['a replay that a person has paused', true, null, false],
    ['a replay that goes on', false, null, false],
  ])('with %s', (_what, replayPaused, primarys, restarted) => {
    const postgres = given.running(
      given.standbySql('n1', { replayPaused }),
      primarys === null ? {} : { replayNeeds: { max_connections: primarys } },
    );
    const { rule, steps } = decide(given.replica({ postgres }));
    expect(rule).toBe(restarted ? 'follow.raise' : 'follow.steady');
    const jobs = steps.flatMap((step) => (step.do === 'startJob' ? [step.job.kind] : []));
    expect(jobs).toEqual(restarted ? ['restart'] : []);
    const paused = decide(given.replica({ postgres, settings: given.settings({ paused: true }) }));
    expect(paused.rule, 'in pause nothing is restarted').toBe('paused.follow');
  });
});
