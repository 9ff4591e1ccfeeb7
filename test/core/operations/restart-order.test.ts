/** Standbys that have less of a setting than their primary (contract 6.4). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

/** PostgreSQL pauses the replay of a standby that has less than its primary, for ever. */
describe('a standby', () => {
  it.each([
    ['a paused replay, and fewer connections than the primary', true, 61, true],
    // Nobody was restarted yet after a change: whoever goes on replays what is to be rescued from.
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
