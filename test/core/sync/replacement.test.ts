/** A synchronous standby that does not replay, or whose daemon stops in a pause, gives way to another. */
import { describe, expect, it } from 'vitest';
import type { Member, Observation } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';
import { done, inForce, leading, members, named, on, sender } from './synchronous-scenes.ts';

describe.each([false, true])('replay lag, paused: %s', (paused) => {
  const bounded: Partial<Settings> = { remoteApply: true, maximumLagOnSyncnode: 1000 };
  const changes = (settings: Partial<Settings>, n2: number, n3: number, names = '"n2"') =>
    done(
      leading({
        settings: { paused, ...settings },
        sync: named(['n2']),
        names,
        memory: inForce(names),
        senders: [sender('n2', { replayLsn: n2 }), sender('n3', { replayLsn: n3 })],
      }),
    ).filter((step) => step !== 'slots');

  it('requires both standbys before /sync names the new one', () => {
    expect(changes(bounded, 3999, 5000)).toEqual(['names 2 ("n2","n3")']);
    expect(changes(bounded, 3999, 5000, '2 ("n2","n3")')).toEqual([
      'sync n1:n3/0@40',
      'names "n3"',
    ]);
  });

  it.each([
    ['within the bound', bounded, 4000, 5000],
    ['when all replay late', bounded, 100, 200],
    ['without remote_apply', { maximumLagOnSyncnode: 1000 }, 100, 5000],
    ['without a bound', { remoteApply: true }, 100, 5000],
  ] as const)('changes nothing %s', (_when, settings, n2, n3) => {
    expect(changes(settings, n2, n3)).toEqual([]);
  });
});

const stopping = (standby: string, askedMs: number | null, n3: Partial<Member> = {}): Observation =>
  given.replica({
    stopping: true,
    settings: given.settings({ ...on, paused: true }),
    memory: given.memory({ withdrawingSince: askedMs === null ? null : given.NOW - askedMs }),
    cluster: given.known(
      given.cluster({
        sync: named([standby]),
        members: members(
          given.member('n1', { role: 'primary', replicationState: null }),
          given.member('n3', { replicationState: 'streaming', ...n3 }),
        ),
      }),
    ),
  });

itDecides(
  (
    [
      ['another standby streams', stopping('n2', null), ['withdraw']],
      ['it has been replaced', stopping('n3', 100), ['withdraw', 'exit']],
      ['the leader does not react', stopping('n2', 60_000), ['exit']],
      ['it is asynchronous', stopping('n3', null), ['exit']],
      ['no other streams', stopping('n2', null, { replicationState: null }), ['exit']],
      [
        'the other has nosync',
        stopping('n2', null, { tags: { ...given.plainTags, nosync: true } }),
        ['exit'],
      ],
    ] as const
  ).map(([because, observation, steps]) => ({
    given: "a standby's daemon stops in a pause",
    rule: 'leave.paused',
    observation,
    steps,
    because,
  })),
);
