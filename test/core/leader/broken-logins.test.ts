/** A server whose open sessions work, while every new login fails with an internal or I/O error. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { promotionObstacle } from '../../../src/core/election/own-obstacle.ts';
import type { BrokenPart } from '../../../src/core/model/broken-logins.ts';
import type { Observation, SqlFacts } from '../../../src/core/model/model.ts';
import { itDecides, stops } from '../decisions.ts';
import * as given from '../observations.ts';

const settings = given.settings({ hangTimeoutMs: 10_000 });
const broken = (sql: SqlFacts, part: BrokenPart, forMs: number) => ({
  settings,
  postgres: given.running(sql, { brokenLogins: { part, forMs, error: 'could not open' } }),
});
const primary = (part: BrokenPart, forMs: number, change: Partial<Observation> = {}) =>
  given.leader({ ...broken(given.primarySql(), part, forMs), ...change });
const standby = (part: BrokenPart, sql: Partial<SqlFacts> = {}) =>
  given.replica(broken(given.standbySql('n1', sql), part, 60_000));
const alone = { cluster: given.known(given.cluster({ members: [given.member('n1')] })) };

itDecides([
  {
    given: 'a primary without its shared memory files for hang_timeout',
    observation: primary('shared-memory', 10_000),
    rule: 'lead.hung',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'no client can reach it',
  },
  {
    given: 'the same without another member',
    observation: primary('shared-memory', 10_000, alone),
    rule: 'lead.hung',
    steps: ['killEverything'],
    because: 'a restart repairs it',
  },
  {
    given: 'a primary that lacks a file, after the standbys have tried their logins',
    observation: primary('files', 20_000),
    rule: 'lead.hung',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'a standby has the file',
  },
  {
    given: 'a standby without its shared memory files',
    observation: standby('shared-memory'),
    rule: 'follow.logins-fail',
    steps: [stops('fast')],
    because: 'a restart repairs it',
  },
]);

it.each<[string, Observation, string]>([
  ['a primary before hang_timeout', primary('shared-memory', 9000), 'lead.steady'],
  ['a primary whose standbys may lack the file too', primary('files', 19_000), 'lead.steady'],
  ['the only member, which might not start again', primary('files', 60_000, alone), 'lead.steady'],
  [
    'a primary in a pause',
    primary('shared-memory', 60_000, { settings: { ...settings, paused: true } }),
    'paused.keep',
  ],
  ['a standby that lacks a file', standby('files'), 'follow.steady'],
  [
    'a standby with paused replay',
    standby('shared-memory', { replayPaused: true }),
    'follow.steady',
  ],
])('leaves running: %s', (_name, observation, rule) => {
  expect(decide(observation).rule).toBe(rule);
});

it('keeps such a standby out of the leader race', () => {
  const { postgres } = standby('files');
  const takesKey = (observation: Observation): boolean =>
    decide(observation).steps.some((step) => step.do === 'campaign');
  const sound = given.contender();
  const damaged = {
    ...sound,
    postgres: { ...sound.postgres, brokenLogins: postgres.brokenLogins },
  } as Observation;
  expect(promotionObstacle(damaged)).toBe('logins-fail');
  expect([takesKey(sound), takesKey(damaged)]).toEqual([true, false]);
});
