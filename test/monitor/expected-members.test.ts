import { expect, it } from 'vitest';
import type { ClusterView } from '../../src/core/model/model.ts';
import { exceedsReplicas, nextExpected } from '../../src/monitor/expected-members.ts';
import { view } from '../api/snapshots.ts';

const listed = (names: string[], removed: string[] = []) => ({
  expected: {
    members: names.map((name) => ({ name, host: null, port: null, apiUrl: null })),
    removed,
    modRevision: 1,
  },
});
const databaseMachines = [{ name: 'db4', address: '2001:db8::4' }];
const many = Array.from({ length: 40 }, (_, at) => `container${at}`);

it.each<[string, Partial<ClusterView>, absent: string[]]>([
  ['keeps an absent member', listed(['n4']), ['n4']],
  ['drops a removed one', { ...listed(['n4']), removedMembers: ['n4'] }, []],
  ['keeps the newest 32', listed(many), many.slice(8)],
  ['starts with the machines of init', { databaseMachines }, ['db4']],
  ['does not expect a machine that is still joining', { ...listed(['n1']), databaseMachines }, []],
  [
    'expects a removed member that returns',
    { ...listed(['n1'], ['n2']), removedMembers: ['n2'] },
    [],
  ],
])('%s', (_, changes, absent) => {
  const next = nextExpected(view(changes));
  expect(next.members.map(({ name }) => name)).toEqual([...absent, 'n1', 'n2', 'n3']);
  expect(next.removed).toEqual([]);
  // Otherwise the daemons would keep writing.
  expect(nextExpected(view({ ...changes, expected: { ...next, modRevision: 2 } }))).toEqual(next);
});

it('forgets only the pods of its own StatefulSet that were scaled away', () => {
  const cluster = view({ ...listed(['db-1', 'db-2', 'db-10', 'vm-2', 'vm']), members: [] });
  const { members } = nextExpected(cluster, (name) => exceedsReplicas('db-0', 2, name));
  expect(members.map(({ name }) => name)).toEqual(['db-1', 'vm-2', 'vm']);
});
