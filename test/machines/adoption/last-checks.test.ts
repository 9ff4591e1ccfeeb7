/** What `adopt --finish` and `--rollback` check when they act. */

import { afterEach, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { Tree } from '../../../src/base/objects.ts';
import { loadTree } from '../../../src/config/load.ts';
import { type Context, carryOut } from '../../../src/ctl/machines/adopt/actions.ts';
import { confirmFinish } from '../../../src/ctl/machines/adopt/command.ts';
import type { Facts } from '../../../src/ctl/machines/adopt/next-step.ts';
import { planRollback } from '../../../src/ctl/machines/adopt/rollback-plan.ts';
import { type Slot, slotProblems } from '../../../src/ctl/machines/adopt/rollback-slots.ts';
import type { Report } from '../../../src/ctl/machines/adopt/way-back.ts';
import type { Snapshot } from '../../../src/machines/cluster.ts';
import { viewOf } from '../../../src/machines/recovery/kept-keys.ts';
import { Person } from '../../ctl/scene.ts';

const listen = { listen: '10.0.0.1:5432', connect_address: '10.0.0.1:5432' };
const tree = {
  ...{ scope: 'shop', name: 'db1', etcd3: { host: '10.0.0.1:2379' } },
  restapi: { listen: '10.0.0.1:8008', connect_address: '10.0.0.1:8008' },
  postgresql: {
    ...listen,
    data_dir: '/data',
    authentication: {
      superuser: { username: 'postgres' },
      replication: { username: 'replicator' },
    },
  },
};
const { config } = loadTree({ name: 'patroni.yml', tree, layers: [], warnings: [] }, {});
const LOGICAL = { postgresql: { parameters: { wal_level: 'logical' } } };
const FEED: Slot = {
  name: 'feed',
  type: 'logical',
  database: 'shop',
  plugin: 'pgoutput',
  active: false,
};
const MACHINES = ['db1', 'db2'].map((name) => ({ name, address: name }));

function factsWith(db2: object | null = { daemon: 'new', streams: true }): Facts {
  const db1 = { daemon: 'new', health: { role: 'primary', leads: true } };
  const machines = [
    { name: 'db1', report: db1 },
    { name: 'db2', report: db2 },
  ];
  return { product: 'Patroni', adoption: { phase: 'adopted' }, machines } as unknown as Facts;
}

function adopted() {
  const world = {
    registry: { machines: MACHINES, adoption: { phase: 'adopted' } },
    slots: [] as Slot[],
    archives: { known: true, value: true } as Report['archives'],
    setParameter: vi.fn(),
  };
  const read = () => ({ registry: world.registry, view: viewOf('shop', {}) }) as Snapshot;
  const report = { name: 'db1', problems: [], archives: world.archives, hasFormerArchive: false };
  const context = {
    cluster: {
      machine: { layout: {}, ports: {}, cluster: { former: { product: 'Patroni' }, roles: {} } },
      read: async () => read(),
      update: async (change: (snapshot: Snapshot) => typeof world.registry) => {
        world.registry = change(read());
      },
    },
    former: {
      config,
      storedConfig: async () => ({ ...LOGICAL, pause: true }),
      setParameter: world.setParameter,
    },
    readSlots: async () => world.slots,
    askWayBack: async () => [report, { ...report, name: 'db2', archives: world.archives }],
  } as unknown as Context;
  return {
    world,
    snapshot: read(),
    plan: () => planRollback(context, { ...factsWith(), snapshot: read() }),
    goBack: () => carryOut(context, { do: 'return', primary: 'db1' }),
  };
}

afterEach(() => vi.restoreAllMocks());

it.each<[string, Partial<Slot>, Tree, string]>([
  ['has a consumer', { active: true }, LOGICAL, ''],
  ['has none', {}, LOGICAL, 'Patroni would drop the slot feed'],
  [
    "is in Patroni's slots",
    {},
    { ...LOGICAL, slots: { feed: { database: 'shop', plugin: 'pgoutput' } } },
    '',
  ],
  ['is ignored by Patroni', {}, { ...LOGICAL, ignore_slots: [{ name: 'feed' }] }, ''],
  ["is a member's", { name: 'db2', type: 'physical' }, {}, ''],
  ['needs another wal_level', { active: true }, {}, 'the former wal_level is not logical'],
])('judges a slot that %s', (_case, change, stored, problem) => {
  const former = { product: 'Patroni', config, stored };
  const found = slotProblems([{ ...FEED, ...change }], former, adopted().snapshot);
  expect(found).toEqual(problem ? [expect.stringContaining(problem)] : []);
});

it('keeps the way back if a machine fails while the question is open', async () => {
  const person = new Person();
  const finish = (...seen: Facts[]) => {
    person.answers = ['y'];
    return confirmFinish(person, 'Patroni', {}, async () => seen.shift() as Facts);
  };
  await expect(finish(factsWith(), factsWith(null))).rejects.toThrow('nothing was changed');
  expect(person.warnings.join()).toContain('start it, or run tenurectl member remove db2');
  expect(await finish(factsWith(), factsWith())).toEqual(factsWith());
});

it('does not return to a Patroni that would drop a slot whose consumer has stopped since the plan', async () => {
  const { world, plan, goBack } = adopted();
  world.slots = [{ ...FEED, active: true }];
  expect((await plan()).problems).toEqual([]);
  world.slots = [FEED];
  expect((await plan()).problems.join()).toContain('Patroni would drop the slot feed');
  let now = 0;
  vi.spyOn(clock, 'now').mockImplementation(() => now);
  vi.spyOn(clock, 'wait').mockImplementation(async (ms) => {
    now += ms;
  });
  await expect(goBack()).rejects.toThrow(/would drop the slot feed.*tenurectl resume/);
  expect(world.registry.adoption.phase).toBe('adopted');
  world.slots = [{ ...FEED, active: true }];
  await goBack();
  expect(world.registry.adoption.phase).toBe('returning');
});

it('discards no WAL while a machine does not say whether it had an archive', async () => {
  const [silent, answering] = [adopted(), adopted()];
  silent.world.archives = { known: false, why: 'no answer' };
  expect((await silent.plan()).lines.join()).toContain('unknown whether db2 had an archive');
  await silent.goBack();
  expect(silent.world.registry.adoption.phase).toBe('returning');
  expect(silent.world.setParameter).not.toHaveBeenCalled();
  await answering.goBack();
  expect(answering.world.setParameter).toHaveBeenCalledWith('archive_command', '/bin/true');
});
