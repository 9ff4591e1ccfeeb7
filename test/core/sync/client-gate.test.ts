/** The client gate of a primary that was restarted in place (field D39). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type {
  ClusterView,
  Decision,
  Member,
  Observation,
  SqlFacts,
} from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { NO_STREAMING, rememberStreaming } from '../../../src/core/sync/streaming.ts';
import * as given from '../observations.ts';
import { type Bent, leading, named, on, sender, strict } from './synchronous-scenes.ts';

const jobOf = ({ steps }: Decision) => steps.find((step) => step.do === 'startJob')?.job;

const crashed = (settings: Partial<Settings>, sync: ClusterView['sync']): Observation =>
  given.leader({
    settings: given.settings(settings),
    cluster: given.known(
      given.cluster({ sync, members: [given.member('n1', { role: 'primary' })] }),
    ),
    postgres: given.stopped('in production'),
    memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 10 }),
  });

describe('D39: a start in place closes the client gate', () => {
  const unreadable = { ...named([]), leader: null, unreadable: true } as never;
  it.each([
    ['/sync names a standby that is away', on, named(['n2']), true],
    ['/sync names voters', { synchronousMode: 'quorum' }, named(['n2', 'n3'], { quorum: 1 }), true],
    ['/sync cannot be read (S4)', on, unreadable, true],
    ['/sync is empty', on, named([]), undefined],
    ['there is no /sync', strict, null, undefined],
    ['the mode was switched off', {}, named(['n2']), true],
  ] as const)('%s: %j', (_why, settings, sync, door) => {
    const decision = decide(crashed(settings, sync));
    expect(decision.rule).toBe('lead.restart-in-place');
    expect(jobOf(decision)).toEqual({
      kind: 'start',
      as: 'primary',
      ...(door && { door }),
    });
  });

  it('also when an operator asks for the restart', () => {
    const filter = { role: null, olderThan: null, pendingOnly: false };
    const request = { do: 'restart', id: 1, filter, timeoutMs: null } as const;
    const decision = decide({ ...leading({ sync: named(['n2']), names: '"n2"' }), request });
    expect(jobOf(decision)).toMatchObject({ kind: 'restart', as: 'primary', door: true });
  });
});

const STARTED = given.primarySql().postmasterStartTime;
/** Members as they have published themselves, with that position. */
function at(seen: Observation, position: number, change: Partial<Member> = {}): Observation {
  if (!seen.cluster.known) return seen;
  const members = seen.cluster.value.members.map((one) => ({ ...one, position, ...change }));
  return { ...seen, cluster: given.known({ ...seen.cluster.value, members }) };
}

/** n1 has recovered up to 5000, and names n2. */
const behind = (bent: Bent = {}): Observation => {
  const seen = leading({
    sync: named(['n2']),
    names: '"n2"',
    senders: [],
    ...bent,
    memory: {
      recovered: { startedAt: STARTED, lsn: 5000 },
      standbys: { n2: { flushLsn: 4000, movedAt: given.NOW, streamingAt: given.NOW } },
      ...bent.memory,
    },
  });
  return at({ ...seen, postgres: { ...seen.postgres, doorShut: true } }, 4999);
};

describe('D39: the client gate opens', () => {
  const quorum = { synchronousMode: 'quorum' } as const;
  const both = named(['n2', 'n3'], { quorum: 1 });
  const cases: readonly (readonly [string, Bent, boolean])[] = [
    ['not while the standby is away', { settings: strict }, false],
    [
      'not for a standby that lacks something',
      { senders: [sender('n2', { flushLsn: 4999 })] },
      false,
    ],
    ['not for an unlisted standby', { senders: [sender('n3')] }, false],
    ['not for one that copies', { senders: [sender('n2', { state: 'backup' })] }, false],
    ['when the standby holds everything that was recovered', { senders: [sender('n2')] }, true],
    [
      'when it does, whatever has been written since',
      { senders: [sender('n2')], sql: { currentLsn: 9000 } },
      true,
    ],
    [
      'by one of two in quorum mode',
      { settings: quorum, sync: both, names: 'ANY 1 ("n2","n3")', senders: [sender('n3')] },
      true,
    ],
    [
      'not by one of two in priority mode',
      {
        settings: { synchronousNodeCount: 2 },
        sync: named(['n2', 'n3']),
        names: '2 ("n2","n3")',
        senders: [sender('n3')],
      },
      false,
    ],
    [
      'not as long as what was recovered is unknown',
      { senders: [sender('n2')], memory: { recovered: null } },
      false,
    ],
    ['when /sync and synchronous_standby_names are empty', { sync: named([]), names: '' }, true],
    ["when the names are the user's own form", { sync: named([]), names: '*' }, true],
    [
      'not by names of the user while /sync is still there, in mode off',
      { settings: { synchronousMode: 'off' }, names: 'mine' },
      false,
    ],
  ];
  it.each(cases)('%s', (_when, bent, opens) => {
    const steps = decide(behind(bent)).steps.map((step) => step.do);
    expect(steps.includes('openDoor'), JSON.stringify(steps)).toBe(opens);
  });

  it('when a standby that streams from another one has it, and so confirms nothing', () => {
    const opens = (change: Partial<Member>, names = '"n2"'): boolean => {
      const { steps } = decide(at(behind({ settings: strict, names }), 5000, change));
      return steps.some((step) => step.do === 'openDoor');
    };
    expect([opens({}), opens({ timeline: 2 }), opens({ state: 'stopped' })]).toEqual([
      true,
      false,
      false,
    ]);
    expect(opens({}, '"n4"')).toBe(false);
  });

  it('not while synchronous_standby_names is empty and /sync still lists a standby', () => {
    const { rule, steps } = decide(behind({ names: '' }));
    expect(rule).toBe('sync.names');
    expect(steps.map((step) => step.do)).not.toContain('openDoor');
  });

  it('later, logging what it waits for and checking again soon', () => {
    const { rule, why, wakeInMs } = decide(behind());
    expect(rule).toBe('lead.door');
    expect(why).toContain('0/1388');
    expect(why).toContain('"n2"');
    expect(wakeInMs).toBeLessThanOrEqual(250);
  });

  it('in pause too, and by the confirmations of standbys while etcd is unreachable', () => {
    const paused = behind({ senders: [sender('n2')], settings: { paused: true } });
    expect(decide(paused).steps).toContainEqual({ do: 'openDoor' });
    const blind = { cluster: given.unknown('no answer') };
    const held = decide({ ...behind({ senders: [sender('n2')] }), ...blind });
    expect(held.rule).toBe('blind.primary');
    expect(held.steps).toEqual([{ do: 'openDoor' }]);
    expect(decide({ ...behind({ sync: named([]), names: '' }), ...blind }).steps).toEqual([]);
  });

  it('without delaying the removal of a long-absent standby from /sync', () => {
    const gone = behind({
      members: [given.member('n1', { role: 'primary' })],
      memory: { standbys: {} },
    });
    expect(decide(gone).rule).toBe('sync.write');
  });
});

describe('the recovered LSN', () => {
  const look = (before: typeof NO_STREAMING, sql: SqlFacts) =>
    rememberStreaming(before, given.NOW, given.running(sql), given.known(given.cluster()), {
      name: 'n1',
    });

  it('is the flush LSN when this postmaster was first seen', () => {
    const first = look(NO_STREAMING, given.primarySql());
    expect(first.recovered).toEqual({ startedAt: STARTED, lsn: 5000 });
    expect(look(first, given.primarySql({ currentLsn: 9000 })).recovered?.lsn).toBe(5000);
  });

  it('changes with a new postmaster, even if no HA cycle saw the restart', () => {
    const first = look(NO_STREAMING, given.primarySql());
    const next = { postmasterStartTime: 'later', currentLsn: 9000 };
    expect(look(first, given.primarySql(next)).recovered).toEqual({
      startedAt: 'later',
      lsn: 9000,
    });
  });
});
