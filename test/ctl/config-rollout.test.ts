/** `edit-config`: list items and the report after the write. */
import { expect, it, vi } from 'vitest';
import { type Rollout, rolloutLines } from '../../src/ctl/config/rollout-report.ts';
import { dependsOnMachines } from '../../src/peers/config-checks.ts';
import { drive } from './maintenance/drive.ts';
import { Scene } from './scene.ts';

const HBA = 'postgresql.pg_hba';

it('adds, appends and removes the items of a list', async () => {
  const scene = await Scene.of();
  await scene.change('config', { postgresql: { pg_hba: ['a  b', 'c'] } });
  await scene.run(
    'edit-config',
    '--force',
    `--add=${HBA}=x map=y # z`,
    `--add=${HBA}=c`,
    `--append=${HBA}=::1`,
    `--remove=${HBA}=a b`,
  );
  expect(JSON.parse(String(await scene.value('config'))).postgresql.pg_hba).toEqual([
    'x map=y # z',
    'c',
    '::1',
  ]);
});

it.each([
  [`--add=${HBA}=local all all peer`, /has no postgresql.pg_hba.*migrate-config/],
  ['--add=host all all all ldap ldapserver=x', /needs KEY=ITEM/],
  ['--append=ttl=1', /not a list/],
  ['--remove=ignore_slots=a', /has no item "a"/],
])('refuses %s', async (option, cause) => {
  const scene = await Scene.of();
  await scene.change('config', { postgresql: {} });
  await expect(scene.run('edit-config', '--force', option)).rejects.toThrow(cause);
});

const running = (config_revision: number) => ({ state: 'running', tenure: { config_revision } });

async function editWith(prepare: (scene: Scene) => void) {
  const scene = await Scene.of();
  await scene.change('members/n2', { tenure: { version: '1' } });
  prepare(scene);
  const code = scene.run('edit-config', '--force', '-s', 'maximum_lag_on_failover=12345');
  await drive(scene, code);
  expect(await scene.value('config')).toContain('12345');
  return { code: await code, error: scene.person.warnings.find((one) => one.startsWith('Error')) };
}

it.each([
  ['has applied the change', running(1e6), undefined],
  ['is being cloned', { state: 'creating replica' }, undefined],
  ['is off', new Error('connect ECONNREFUSED'), undefined],
  ['stays behind', running(1), 'Error: the change is stored, but n2 did not apply it within 30 s'],
])('has the true exit code if a member %s', async (_what, state, error) => {
  const reply = state instanceof Error ? state : { text: JSON.stringify(state) };
  expect(await editWith((scene) => Object.assign(scene, { reply: () => reply }))).toEqual({
    code: error ? 1 : 0,
    error,
  });
});

it('fails if etcd stops answering before the members are asked', async () => {
  const result = await editWith(({ session: { store } }) => {
    const write = store.replaceConfig.bind(store);
    vi.spyOn(store, 'replaceConfig').mockImplementation((...how) =>
      write(...how).finally(() => vi.spyOn(store, 'read').mockRejectedValue(new Error('no etcd'))),
    );
  });
  expect(result).toEqual({ code: 1, error: expect.stringMatching(/is stored.*no etcd/) });
});

const member = (state: Rollout['members'][number]['state']) => ({
  members: [{ name: 'db1', state }],
});
const machine = (value: { configRevision: number; problems: string[] } | null) => ({
  machines: [
    {
      name: 'db1',
      status: value ? { known: true as const, value } : { known: false as const, why: 'off' },
    },
  ],
});

const RESTRICTION = { before: {}, after: { tenure: { client_networks: ['10.0.0.0/8'] } } };

it('asks the members before it restricts the clients', () => {
  expect(dependsOnMachines(RESTRICTION)).toBe(true);
});

it.each<[Partial<Rollout>, RegExp]>([
  [{}, /^Applied on db1$/],
  [{ warned: true }, /^db1: has the change, but it may not work/],
  [
    {
      checks: new Map([
        ['db1', { problems: [], rejected: [], overrides: [], warnings: ['no pgbackrest'] }],
      ]),
    },
    /^db1: has the change, but it may not work/,
  ],
  [member(running(6)), /^db1: has not applied/],
  [member('timeout'), /^db1: does not answer/],
  [member({ ...running(7), state: 'unknown' }), /^db1: PostgreSQL is slow or does not answer/],
  [member(null), /^db1: runs Patroni/],
  [member({ ...running(7), state: 'stopped' }), /^db1: PostgreSQL is not running/],
  [machine({ configRevision: 6, problems: [] }), /^db1: has not applied/],
  [machine({ configRevision: 7, problems: ['install pgbouncer'] }), /^db1: install pgbouncer$/],
  [
    machine({
      configRevision: 7,
      problems: ['cannot apply pg_hba: db2 has not applied the change yet'],
    }),
    /^db1: has not applied/,
  ],
  [machine(null), /^db1: tenure-machine does not answer/],
  [{ machines: null, slots: ['db1', 'db2'] }, /^Applied on db1\ndb2: is off/],
])('reports a rollout with %j', (changes, expected) => {
  const { applied, remarks } = rolloutLines({
    change: { before: {}, after: { tenure: { backup: { repository: '/backups' } } } },
    checks: new Map(),
    revision: 7,
    slots: [],
    ...member(running(7)),
    ...machine({ configRevision: 7, problems: [] }),
    ...changes,
  });
  expect([...applied, ...remarks].join('\n')).toMatch(expected);
});
