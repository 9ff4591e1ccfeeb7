/** The findings about a copied logical slot, and the order of their remedies. */
import { expect, it } from 'vitest';
import { examine } from '../../../src/health/examine.ts';
import type { LogicalSlotFacts } from '../../../src/protocol/diagnostics.ts';
import { SLOT_WAS_LOST } from '../../../src/protocol/problem-texts.ts';
import { factsWith, known, UNKNOWN } from './facts.ts';

type Slot = Partial<LogicalSlotFacts['slots'][number]>;

const ENTRY = { name: 'cdc', database: 'app', plugin: 'pgoutput' };
const SLOT = {
  ...ENTRY,
  failover: false,
  synced: false,
  usable: true,
  managed: true,
  beyondWal: false,
  forkFile: null,
};

function findingsWith(original: Slot, copies: Slot[], policy = { logicalSlots: [ENTRY] }) {
  const server = (inRecovery: boolean, slots: Slot[]) => ({
    policy,
    logicalSlots: known({
      inRecovery,
      slots: slots.map((one) => ({ ...SLOT, ...one })),
      awaited: [],
      refusedLogins: [],
    }),
  });
  return examine(factsWith({ n1: server(false, [original]), n2: server(true, copies) })).findings;
}

it.each<Slot>([{ beyondWal: true }, { forkFile: '/fork' }])(
  'replaces a slot with %j while its consumer is stopped',
  (slot) => {
    const [finding] = findingsWith(slot, [{}]);
    expect(finding?.id).toBe('slots.consumer-ahead');
    expect(JSON.stringify(finding?.remedy)).toMatch(
      /Stop the consumer.*-d app.*pg_drop_.*pg_create_.*Resynchronize the consumer/,
    );
  },
);

it('gives up the way back of an import, instead of replacing its slot', () => {
  const [finding] = findingsWith({ name: 'tenure_reverse_0123456789ab', beyondWal: true }, []);
  expect(finding?.remedy).toMatchObject([
    { command: expect.stringMatching(/import \w+ --finish --dbname app$/) },
  ]);
});

it('reports a copy that is missing or unusable', () => {
  expect(findingsWith({}, [{}])).toEqual([]);
  for (const copies of [[], [{ usable: false }]])
    expect(findingsWith({}, copies)).toMatchObject([
      { id: 'slots.not-synchronized', member: 'n2' },
    ]);
});

it.each([
  ['logical', 'error'],
  ['physical', 'warning'],
] as const)('an invalidated %s slot outside slots on the primary is: %s', (type, severity) => {
  const slots = [{ name: 'cdc', type, active: false, retainedBytes: null, lost: true }];
  const { findings } = examine(factsWith({ primary: { server: { slots } } }));
  expect(findings).toMatchObject([{ id: 'slots.lost', severity }]);
});

it.each<[Slot, boolean, string[]]>([
  [{}, false, []],
  [{}, true, ['slots.not-synchronized']],
  [{ usable: false }, false, []],
  [{ name: 'pg_16395_sync_16388_7301' }, true, []],
  [{ name: 'tenure_import_0123456789ab' }, false, []],
])(
  "a consumer's slot with %j and no copy, keep_logical_slots %s: %j",
  (slot, keepsConsumerSlots, ids) => {
    const policy = { logicalSlots: [], keepsConsumerSlots };
    const findings = findingsWith({ managed: false, ...slot }, [], policy);
    expect(findings.map(({ id }) => id)).toEqual(ids);
  },
);

it.each(['n1', 'n2'])(
  "does not take a standby's copy for a forgotten slot if %s is slow",
  (slow) => {
    const reportWith = (retainedBytes: number) => {
      const slots = [
        { name: 'cdc', type: 'logical' as const, active: false, retainedBytes, lost: false },
      ];
      return examine(
        factsWith({ [slow]: { logicalSlots: UNKNOWN }, standby: { server: { slots } } }),
      );
    };
    expect(reportWith(1024)).toMatchObject({
      findings: [],
      unchecked: [{ member: slow, checks: ['slots'] }],
    });
    expect(reportWith(2 ** 31).findings).toMatchObject([
      {
        id: 'slots.idle',
        remedy: [{ text: expect.stringContaining('If the primary has a slot cdc too') }, {}],
      },
    ]);
  },
);

const SYNC = 'pg_16395_sync_16388_7301';

function remediesForInactive(name: string, retainedBytes: number): string {
  const slots = [{ name, type: 'logical' as const, active: false, retainedBytes, lost: false }];
  const { findings } = examine(factsWith({ primary: { server: { slots } } }));
  return JSON.stringify(findings.flatMap(({ remedy }) => remedy));
}

it.each([
  [SYNC, /srsubid = 16395 AND srrelid = 16388.*pg_drop_replication_slot\S+ WHERE NOT EXISTS/],
  ['tenure_import_0123456789ab', /^(?!.*pg_drop_).*--cleanup/],
])('reports %s only if it retains much WAL, and drops no running copy', (name, remedy) => {
  expect(remediesForInactive(name, 1024)).toBe('[]');
  expect(remediesForInactive(name, 2 ** 31)).toMatch(remedy);
});

it('tells how to repeat an initial copy whose slot was lost', () => {
  const problems = [`n1: logical slot ${SYNC} ${SLOT_WAS_LOST}`];
  const { findings } = examine(factsWith({ status: { problems } }));
  expect(JSON.stringify(findings)).toMatch(/srrelid = 16388.*state f.*clear the error/);
});
