/** Which slots are created, kept and dropped. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Member, SlotFacts } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { situation } from '../../../src/core/situation.ts';
import {
  absentSlots,
  publishedSlots,
  rememberSlots,
  retainedSlots,
  wantedSlots,
} from '../../../src/core/slots/slots.ts';
import * as given from '../observations.ts';

const MINUTE = 60_000;

const slot = (name: string, more: Partial<SlotFacts> = {}): SlotFacts => ({
  name,
  type: 'physical',
  active: false,
  restartLsn: 100,
  ...more,
});

interface Scene {
  readonly slots: readonly string[] | readonly SlotFacts[];
  readonly settings?: Partial<Settings>;
  /** How long ago the member of each slot was last seen in etcd, ms. */
  readonly gone?: Readonly<Record<string, number>>;
  readonly standby?: boolean;
  /** The slots that the leader retains. */
  readonly retained?: readonly string[];
  /** The leader runs a Patroni that publishes no slots. */
  readonly old?: true;
  /** Overrides for n3, whose position otherwise equals that of its slots. */
  readonly n3?: Partial<Member>;
  readonly n1?: Partial<Member>;
}

/** n1 leads, n2 and n3 are there: their slots are always wanted on n1. */
function scene({
  slots,
  settings = {},
  gone = {},
  standby = false,
  n1 = {},
  n3 = {},
  retained = [],
  old,
}: Scene) {
  const named = slots.map((one) => (typeof one === 'string' ? slot(one) : one));
  const view = given.cluster({
    members: [
      given.member('n1', { role: 'primary', ...(old && { tenure: null }), ...n1 }),
      given.member('n2', { position: 100 }),
      given.member('n3', { position: 100, ...n3 }),
    ],
    status: {
      optime: 500,
      slots: old ? {} : { backup: 400, n1: 500, n3: 100 },
      retainSlots: retained,
    },
  });
  const change = {
    cluster: { known: true as const, value: view },
    settings: given.settings(settings),
    memory: given.memory({
      memberSlots: Object.fromEntries(
        Object.entries(gone).map(([name, ago]) => [name, given.NOW - ago]),
      ),
    }),
  };
  const seen = standby
    ? given.replica({
        ...change,
        postgres: given.running(given.standbySql('n1', { slots: named, replayLsn: 450 })),
      })
    : given.leader({ ...change, postgres: given.running(given.primarySql({ slots: named })) });
  return { seen, wanted: wantedSlots(situation(seen, view)) };
}

const MEMBERS = ['n2', 'n3'] as const;
const without = null;

describe('slots', () => {
  it.each<[string, Scene, { create?: string[]; drop?: string[]; advance?: object } | null]>([
    ['of every other member are made', { slots: [] }, { create: ['n2', 'n3'] }],
    ['that are all there need nothing', { slots: MEMBERS }, without],
    [
      'of a member that is away are kept',
      { slots: [...MEMBERS, 'n4'], gone: { n4: 29 * MINUTE } },
      without,
    ],
    [
      'of a member that is away are made where they are missing, as after a rewind',
      {
        slots: [slot('n1', { restartLsn: 450 }), slot('n3')],
        standby: true,
        retained: ['n2', 'n3', 'n4'],
      },
      { create: ['n4'] },
    ],
    [
      'of a member that is away are not made on a nofailover member',
      {
        slots: MEMBERS,
        settings: { tags: { ...given.plainTags, nofailover: true } },
        retained: ['n4'],
      },
      without,
    ],
    [
      'of a member that is away for member_slots_ttl are dropped',
      { slots: [...MEMBERS, 'n4'], gone: { n4: 30 * MINUTE } },
      { drop: ['n4'] },
    ],
    [
      'of a member are dropped at once with member_slots_ttl 0',
      { slots: [...MEMBERS, 'n4'], gone: { n4: 0 }, settings: { memberSlotsTtlMs: 0 } },
      { drop: ['n4'] },
    ],
    [
      'that are no longer wanted follow the leader’s on a standby',
      { slots: [slot('n1'), slot('n3'), slot('backup', { restartLsn: 300 })], standby: true },
      { advance: { backup: 400, n1: 450 } },
    ],
    [
      'of a member that streams from another standby follow what it holds, on the leader',
      { slots: MEMBERS, n3: { position: 3000, tags: { ...given.plainTags, replicatefrom: 'n2' } } },
      { advance: { n3: 3000 } },
    ],
    [
      'of a member that is away stay, on a standby',
      { slots: [slot('n1'), slot('n3'), slot('backup')], standby: true, retained: ['backup'] },
      { advance: { n1: 450 } },
    ],
    ...(
      [
        ['keep what a member has not got yet', { position: 70 }, { n3: 70 }],
        ['stay while their member is down', { position: null, state: 'stopped' }, {}],
      ] as const
    ).map(([what, n3, advance]): [string, Scene, { advance: object }] => [
      `${what}, on a standby, wherever a new leader’s begin`,
      { slots: [slot('n1'), slot('n3', { restartLsn: 50 })], standby: true, n3 },
      { advance: { n1: 450, ...advance } },
    ]),
    [
      'keep what a winner lacks that is not promoted yet',
      { slots: [slot('n1'), slot('n3')], standby: true, n1: { role: 'replica', position: 200 } },
      { advance: { n1: 200 } },
    ],
    [
      'follow what members hold, on a standby of a Patroni that does not publish them',
      { slots: [slot('n1'), slot('n3')], standby: true, n3: { position: 300 }, old: true },
      { advance: { n1: 450, n3: 300 } },
    ],
    [
      'of a member that is down stay there',
      { slots: [slot('n1'), slot('n3')], standby: true, n3: { state: 'stopped' }, old: true },
      { advance: { n1: 450 } },
    ],
    [
      'that are permanent keep no more there than PostgreSQL itself',
      {
        slots: [slot('n1', { restartLsn: 450 }), slot('n3'), slot('backup'), slot('barman')],
        settings: { permanentSlots: ['backup'] },
        standby: true,
        old: true,
      },
      { advance: { backup: 450 } },
    ],
    [
      'that were invalidated for idleness are not moved, although they show a position',
      {
        slots: [slot('n1', { restartLsn: 450 }), slot('n3'), slot('backup', { lost: true })],
        standby: true,
      },
      without,
    ],
    [
      'never advance beyond the leader’s own end',
      { slots: MEMBERS, n3: { position: 9000 } },
      { advance: { n3: 5000 } },
    ],
    [
      'of a member on another timeline stay: it may need more to be rewound',
      { slots: MEMBERS, n3: { position: 3000, timeline: 2 } },
      without,
    ],
    [
      'of a member that is being cloned stay',
      { slots: MEMBERS, n3: { position: 3000, state: 'creating replica' } },
      without,
    ],
    [
      'in use are not moved',
      { slots: ['n2', 'n3'].map((name) => slot(name, { active: true })), n3: { position: 3000 } },
      without,
    ],
    [
      'in use are not dropped',
      { slots: [slot('n2'), slot('n3'), slot('n4', { active: true })], gone: { n4: 31 * MINUTE } },
      without,
    ],
    [
      'are not dropped in pause',
      { slots: [...MEMBERS, 'n4'], gone: { n4: 31 * MINUTE }, settings: { paused: true } },
      without,
    ],
    [
      'that never were a member’s are left to their user',
      { slots: [...MEMBERS, 'barman'] },
      without,
    ],
    [
      'that ignore_slots names are left alone',
      {
        slots: [...MEMBERS, 'n4'],
        gone: { n4: 31 * MINUTE },
        settings: { ignoreSlots: [{ name: 'n4', type: 'physical', logicalOnly: false }] },
      },
      without,
    ],
    [
      'are not ignored for a matcher of logical slots',
      {
        slots: [...MEMBERS, 'n4'],
        gone: { n4: 31 * MINUTE },
        settings: { ignoreSlots: [{ name: 'n4', type: null, logicalOnly: true }] },
      },
      { drop: ['n4'] },
    ],
    [
      'that are permanent are made and kept',
      {
        slots: ['n2', 'n3', 'n4'],
        gone: { n4: 99 * MINUTE },
        settings: { permanentSlots: ['backup', 'n4'] },
      },
      { create: ['backup'] },
    ],
    [
      'that are permanent follow the leader’s on a standby',
      { slots: ['n1', 'n3', 'backup'], settings: { permanentSlots: ['backup'] }, standby: true },
      { advance: { backup: 400, n1: 450 } },
    ],
    [
      'that are permanent are not made on a nofailover member',
      {
        slots: MEMBERS,
        settings: { permanentSlots: ['backup'], tags: { ...given.plainTags, nofailover: true } },
      },
      without,
    ],
  ])('%s', (_what, given_, expected) => {
    const { wanted } = scene(given_);
    if (expected === null) expect(wanted).toBeNull();
    else expect(wanted).toEqual({ do: 'slots', create: [], drop: [], advance: {}, ...expected });
  });

  const holding = [slot('n2'), slot('n3', { holdsRows: true, restartLsn: 4500 })];
  const elsewhere = { tags: { ...given.plainTags, replicatefrom: 'n2' } };
  it.each<[string, Scene, readonly string[] | undefined]>([
    ['D55: that hold rows on a standby', { slots: holding, standby: true }, ['n3']],
    ['D55: that hold rows for a cascading member', { slots: holding, n3: elsewhere }, ['n3']],
    ['not that of a member that returns for it', { slots: holding }, undefined],
    ['not in pause', { slots: holding, standby: true, settings: { paused: true } }, undefined],
    [
      'not while older WAL is kept for its member',
      { slots: [slot('n2'), slot('n3', { holdsRows: true })], standby: true },
      undefined,
    ],
    ['not in use', { slots: holding.map((one) => ({ ...one, active: true })) }, undefined],
    [
      'D58: that have lost their WAL',
      { slots: [slot('n2'), slot('n3', { lost: true, restartLsn: null })] },
      ['n3'],
    ],
    [
      'permanent ones too: their consumers would find none after a failover',
      {
        slots: [slot('n1'), slot('n3'), slot('backup', { lost: true })],
        settings: { permanentSlots: ['backup'] },
        standby: true,
      },
      ['backup'],
    ],
    [
      'not those of unknown owners',
      { slots: [slot('n2'), slot('n3'), slot('barman', { lost: true })] },
      undefined,
    ],
  ])('are made anew: %s', (_what, given_, renew) => {
    expect(scene(given_).wanted?.renew).toEqual(renew);
  });

  it('are published with their positions, logical ones with what was confirmed', () => {
    const cdc = slot('cdc', { type: 'logical', confirmedLsn: 300 });
    const { seen } = scene({ slots: [slot('n2'), cdc, slot('new', { type: 'logical' })] });
    expect(publishedSlots(seen)).toEqual({ n1: 5000, n2: 100, cdc: 300 });
  });

  it('count as long gone after member remove, unless the member is back', () => {
    const members = [given.member('back')];
    const value = given.cluster({ members, removedMembers: ['n-4', 'back'] });
    expect(rememberSlots({ n_4: 99, n5: 99 }, 100, { known: true, value })).toEqual({
      n_4: Number.MIN_SAFE_INTEGER,
      n5: 99,
      back: 100,
    });
  });

  it('are remembered as a member’s from etcd and from what a former leader kept', () => {
    const value = given.cluster({
      members: [given.member('n-2'), given.member('by-hand', { leaseId: null })],
      status: { optime: 1, slots: {}, retainSlots: ['n4', 'n5'] },
    });
    expect(rememberSlots({ n4: 7, n9: 8 }, 100, { known: true, value })).toEqual({
      n4: 7,
      n5: 100,
      n9: 8,
      n_2: 100,
    });
    expect(rememberSlots({ n4: 7 }, 100, { known: false, why: 'etcd' })).toEqual({ n4: 100 });
  });

  it('are published as kept only if they are a member’s', () => {
    const { seen } = scene({
      slots: ['n2', 'n4', 'n5', 'barman'],
      gone: { n2: 0, n4: 29 * MINUTE, n5: 30 * MINUTE },
    });
    expect(retainedSlots(seen)).toEqual(['n1', 'n2', 'n4']);
  });

  it('identify absent members, including their publisher if another member was elected since', () => {
    const slots = { n1: 500, n2: 90, n3: 80, cdc: 7 };
    const view = given.leaderless({
      status: { optime: 500, slots, retainSlots: ['n2', 'n3'] },
      timelines: { claims: [1, 2].map((timeline) => [timeline, `n${timeline}`]), modRevision: 5 },
    });
    expect(absentSlots(view, ['n2'])).toEqual(['n3', 'n1']);
  });
});

it('makes the first slots of rewound data before their promotion', () => {
  const { steps } = decide(
    given.replica({
      cluster: given.known(given.leaderless()),
      postgres: given.running(given.standbySql('n1', { slots: [] })),
      peers: [given.peer('n3', 5000)],
    }),
  );
  expect(steps).toMatchObject([
    { do: 'campaign' },
    { do: 'slots', create: expect.arrayContaining(['n3']) },
    { do: 'startJob' },
  ]);
});

it('makes them also where the key was won before', () => {
  const postgres = given.running(given.standbySql('n1', { slots: [] }));
  const { steps } = decide(given.leader({ postgres }));
  expect(steps.map((step) => step.do)).toEqual(['claim', 'slots', 'startJob']);
});
