/** Changes that bypass the daemon: a restart with pg_ctl, a removed `standby.signal`, a new member name. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Observation, UpstreamFacts } from '../../../src/core/model/model.ts';
import { PLACEHOLDER } from '../../../src/core/sync/quorum.ts';
import { itDecides, startsStandbyOf } from '../decisions.ts';
import * as given from '../observations.ts';
import { done, leading, named, strict } from '../sync/synchronous-scenes.ts';

describe('a primary that an operator restarts', () => {
  const recovering = given.running(given.primarySql(), {
    sql: given.unknown('57P03'),
    ready: 'rejecting',
    standbySignal: false,
  });
  const met = {
    kind: 'start',
    at: given.NOW - 10,
    why: 'already runs as 7',
    notBegun: true,
  } as const;
  const memory = given.memory({
    lastRole: 'primary',
    primaryDownSince: given.NOW - 100,
    failures: [met],
  });
  itDecides([
    {
      given: 'our own start found it, and it recovers',
      observation: given.leader({ postgres: recovering, memory }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'nothing has failed, and to stop it may lose what no standby has',
    },
    {
      given: 'our own start found it, and it has ended since',
      observation: given.leader({ postgres: given.stopped('in production'), memory }),
      rule: 'lead.give-up',
      steps: ['killEverything', 'markStandby', 'resign'],
      because: 'neither start has brought it back',
    },
  ]);
});

describe('a standby that is started without its standby.signal', () => {
  itDecides([
    {
      given: 'it runs, and somebody has removed the file',
      observation: given.replica({
        postgres: given.running(given.standbySql(), { standbySignal: false }),
      }),
      ...{ rule: 'follow.steady', steps: ['markStandby'] },
      because: 'the next start would give a second primary (S8)',
    },
  ]);

  const mayClone = given.settings({ removeDataDirectoryOnDivergedTimelines: true });
  const after = (change: Partial<UpstreamFacts> = {}): Partial<Observation> => ({
    postgres: given.stopped('in production', {
      standbySignal: true,
      walEnd: given.known({ timeline: 1, lsn: 5000 }),
    }),
    upstream: given.known(given.upstream({ lsn: 5200, sameWal: false, ...change })),
    memory: given.memory({ lastRole: 'primary' }),
  });
  const rule = 'follow.rejoin';
  itDecides([
    {
      given: 'it was stopped, and may be cloned',
      observation: given.replica({ ...after(), settings: mayClone }),
      ...{
        rule,
        steps: [{ do: 'startJob', job: { kind: 'clone', from: { name: 'n1' } } }],
        because: 'nothing else makes it whole',
      },
    },
    {
      given: 'it was stopped, and may not be cloned',
      observation: given.replica(after()),
      ...{ rule, steps: [] },
      because: 'both wrote to one timeline: WAL of the leader does not fit these data (S6)',
    },
    {
      given: 'another member leads since, on the next timeline',
      observation: given.replica(
        after({ timeline: 2, history: [{ timeline: 1, switchLsn: 4800, reason: 'x' }] }),
      ),
      ...{ rule, steps: [] },
      because:
        'pg_rewind would go back to where the timelines fork, not to where the data diverged',
    },
    {
      given: 'an operator has put a copy of the leader in its place',
      observation: given.replica(after({ sameWal: true })),
      ...{ rule, steps: [startsStandbyOf('n1')], because: 'these are other data' },
    },
    {
      given: 'the WAL could not be compared',
      observation: given.replica({
        ...after(),
        upstream: given.known(given.upstream({ lsn: 5200 })),
      }),
      ...{
        rule,
        steps: [startsStandbyOf('n1')],
        because: 'most standbys are what their timeline says',
      },
    },
  ]);
});

describe('a former leader that was renamed', () => {
  const history = [{ timeline: 2, switchLsn: 4500, reason: 'x' }];
  const claims = [
    [2, 'old'],
    [3, 'n1'],
  ] as const;
  const renamed = (promotedAs: Memory['promotedAs']) =>
    given.replica({
      cluster: given.known(given.cluster({ timelines: { claims, modRevision: 9 } })),
      postgres: given.stopped('shut down', { walEnd: given.known({ timeline: 2, lsn: 4500 }) }),
      upstream: given.known(given.upstream({ timeline: 3, history, lsn: 6000 })),
      memory: given.memory({ promotedHere: [2], ...(promotedAs && { promotedAs }) }),
    });
  itDecides([
    {
      given: 'its timeline was reserved under its former name',
      observation: renamed({ 2: 'old' }),
      ...{ rule: 'follow.rejoin', steps: ['startJob'] },
      because: 'it was the one that was elected',
    },
    {
      given: 'its timeline was reserved by another member',
      observation: renamed({ 2: 'n2' }),
      ...{ rule: 'follow.rejoin', steps: [] },
      because: 'equal numbers hide different contents (S6)',
    },
  ]);

  it('is not told to allow pg_rewind, which would find nothing to do', () => {
    const { why } = decide(renamed({ 2: 'n2' }));
    expect(why).toContain('enable remove_data_directory_on_diverged_timelines, or reinitialize');
    expect(why).not.toContain('use_pg_rewind');
  });
});

describe('synchronous_standby_names set by ALTER SYSTEM', () => {
  it.each([
    ['none, in strict mode', '', ['sync n1:/0@40'], 'n2 would lead without what is acknowledged'],
    ['any standby', '*', ['sync n1:/0@40'], 'a commit may be on n3 alone'],
    ['no existing member', `"${PLACEHOLDER}"`, ['names "n2"'], 'nothing is acknowledged'],
  ])('%s', (_given, names, does, because) => {
    const observation = leading({ settings: strict, sync: named(['n2']), names });
    expect(done(observation), because).toEqual(does);
  });

  it('that PostgreSQL had before the mode was turned on are replaced, once /sync names nobody', () => {
    for (const names of ['*', 'FIRST 1 (n2, n3)'])
      expect(done(leading({ sync: named([]), names }))).toEqual(['names "n2"']);
  });
});
