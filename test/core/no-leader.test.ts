/** Replica methods with no_leader. */
import type { ClusterView, Observation } from '../../src/core/model/model.ts';
import type { Settings } from '../../src/core/model/settings.ts';
import { itDecides } from './decisions.ts';
import * as given from './observations.ts';
import { named, on } from './sync/synchronous-scenes.ts';

const empty = (cluster: Partial<ClusterView> = {}, settings: Partial<Settings> = {}): Observation =>
  given.contender({
    postgres: given.emptyDirectory(),
    settings: given.settings({ clonesWithoutLeader: true, ...settings }),
    cluster: given.known(given.leaderless(cluster)),
  });
const restores = [
  { do: 'startJob', job: { kind: 'clone', from: { systemIdentifier: given.SYSTEM } } },
] as const;
const failure = { kind: 'clone', at: given.NOW, why: 'no backup' } as const;
const handover = { leader: 'n1', candidate: 'n2', floorLsn: 5000, timeline: 1, modRevision: 9 };
const starting = {
  ...given.ended('start', true, given.asStandby()),
  startedAt: given.NOW - 20_000,
  outcome: null,
};

itDecides(
  (
    [
      ['the directory is empty', empty(), 'join.no-leader', restores],
      [
        'a restore was interrupted',
        { ...empty(), postgres: given.stopped('in production', { interrupted: 'clone' }) },
        'join.no-leader',
        restores,
      ],
      ['/sync names others', empty({ sync: named(['n3']) }, on), 'join.no-leader', restores],
      ['/sync names it as a standby', empty({ sync: named(['n2']) }, on), 'join.no-leader', []],
      [
        '/sync names it as the leader',
        empty({ sync: named([], { leader: 'n2' }) }, on),
        'join.no-leader',
        [],
      ],
      ['it is the named successor', empty({ handover }), 'join.no-leader', []],
      [
        'it has failed twice',
        { ...empty(), memory: given.memory({ failures: [failure, failure] }) },
        'join.no-leader',
        [],
      ],
      ['the cluster is paused', empty({}, { paused: true }), 'join.wait-for-leader', []],
      [
        'the system identifier is unknown',
        empty({ initialize: { kind: 'absent' } }),
        'join.wait-for-leader',
        [],
      ],
      [
        'no method has no_leader',
        { ...empty(), settings: given.settings() },
        'join.wait-for-leader',
        [],
      ],
      [
        'a new leader has the WAL that the start waits for',
        given.replica({ settings: empty().settings, job: starting }),
        'busy.upstream-gone',
        ['cancelJob'],
      ],
    ] as const
  ).map(([because, observation, rule, steps]) => ({
    given: 'a new replica',
    because,
    observation,
    rule,
    steps,
  })),
);
