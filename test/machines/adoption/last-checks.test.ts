/** What `adopt --finish` and `--rollback` check when they act. The machines and the primary answer as told. */
import { beforeEach, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { type Context, carryOut } from '../../../src/ctl/machines/adopt/actions.ts';
import { adopt } from '../../../src/ctl/machines/adopt/command.ts';
import { observe } from '../../../src/ctl/machines/adopt/procedure.ts';
import { planRollback } from '../../../src/ctl/machines/adopt/rollback-plan.ts';
import type { AdoptOptions } from '../../../src/ctl/machines/arguments.ts';
import { viewOf } from '../../../src/machines/recovery/kept-keys.ts';
import { Person } from '../../ctl/scene.ts';

const world = vi.hoisted(() => ({
  cluster: {},
  off: [] as string[],
  slots: [] as unknown[][],
}));
vi.mock('../../../src/machines/protocol.ts', async (original) => ({
  ...(await original<object>()),
  askMachine: async (_machine: unknown, name: string, { path }: { path: string }) => {
    if (world.off.includes(name)) return { known: false, why: 'no answer' };
    if (path === '/way-back')
      return { known: true, value: { problems: [], archives: true, hasFormerArchive: false } };
    const leads = name === 'db1';
    const health = { role: leads ? 'primary' : 'standby', leads, paused: false };
    return {
      known: true,
      value: { daemon: 'new', health, streams: !leads, obstacle: null, problems: [] },
    };
  },
}));
vi.mock('../../../src/machines/postgres/sql.ts', async (original) => ({
  ...(await original<object>()),
  localSql: async () => async () => world.slots,
}));
vi.mock('../../../src/machines/cluster.ts', async (original) => ({
  ...(await original<object>()),
  withCluster: (_layout: unknown, use: (cluster: unknown) => unknown) => use(world.cluster),
}));
vi.mock('../../../src/machines/adoption/files.ts', async (original) => ({
  ...(await original<object>()),
  readFormerRecord: async () => ({ product: 'Patroni', unit: 'patroni.service' }),
}));
vi.mock('../../../src/ctl/machines/setup/install.ts', () => ({
  becomeOwner: async (_options: unknown, terminal: unknown) => ({ terminal, layout: {} }),
}));
vi.mock('../../../src/config/effective.ts', async (original) => ({
  ...(await original<object>()),
  effectiveSettings: () => ({
    settings: { useSlots: true, ignoreSlots: [] },
    server: { parameters: { wal_level: 'logical' } },
  }),
}));

const setParameter = vi.fn();
let registry: { adoption: { phase: string } };
let context: Context;

beforeEach(() => {
  vi.restoreAllMocks();
  setParameter.mockClear();
  const machines = ['db1', 'db2'].map((name) => ({ name, address: name }));
  registry = { machines, adoption: { phase: 'adopted' } } as typeof registry;
  const former = { product: 'Patroni', shared_keys: false };
  const cluster = {
    machine: { name: 'db1', layout: {}, ports: {}, cluster: { former, roles: {} } },
    read: async () => ({ registry, view: viewOf('shop', {}) }),
    update: async (change: (snapshot: unknown) => typeof registry) => {
      registry = change({ registry });
    },
  };
  Object.assign(world, { cluster, off: [], slots: [] });
  const storedConfig = async () => ({ pause: true });
  context = { cluster, former: { storedConfig, setParameter } } as unknown as Context;
});

const plan = async () => await planRollback(context, await observe(context));
const goBack = () => carryOut(context, { do: 'return', primary: 'db1' });

it('keeps the way back if a machine fails while the question is open', async () => {
  const person = new Person();
  const finish = () => adopt({ finish: true } as AdoptOptions, person);
  vi.spyOn(person, 'confirm').mockImplementationOnce(async () => world.off.push('db2') > 0);
  await expect(finish()).rejects.toThrow('nothing was changed');
  expect(person.warnings.join()).toContain('start it, or run tenurectl member remove db2');
  expect(registry.adoption.phase).toBe('adopted');
  world.off = [];
  person.answers = ['y'];
  await finish();
  expect(registry.adoption.phase).toBe('finished');
});

it('does not return to a Patroni that would drop a slot whose consumer has stopped since the plan', async () => {
  const feed = (active: boolean) => [['feed', 'logical', 'shop', 'pgoutput', active]];
  world.slots = feed(true);
  expect((await plan()).problems).toEqual([]);
  world.slots = feed(false);
  expect((await plan()).problems.join()).toContain('Patroni would drop the slot feed');
  let now = 0;
  vi.spyOn(clock, 'now').mockImplementation(() => now);
  vi.spyOn(clock, 'wait').mockImplementation(async (ms) => {
    now += ms;
  });
  await expect(goBack()).rejects.toThrow(/would drop the slot feed.*tenurectl resume/);
  expect(registry.adoption.phase).toBe('adopted');
  world.slots = feed(true);
  await goBack();
  expect(registry.adoption.phase).toBe('returning');
});

it('discards no WAL while a machine does not say whether it had an archive', async () => {
  world.off = ['db2'];
  expect((await plan()).lines.join()).toContain('unknown whether db2 had an archive');
  await goBack();
  expect([registry.adoption.phase, setParameter.mock.calls]).toEqual(['returning', []]);
  [world.off, registry.adoption.phase] = [[], 'adopted'];
  await goBack();
  expect(setParameter).toHaveBeenCalledWith('archive_command', '/bin/true');
});
