/** Discovery of etcd members that the configuration does not list. */
import type { Etcd3, IMember } from 'etcd3';
import { expect, test } from 'vitest';
import { type DiscoveredMembers, EtcdMembers } from '../../../src/store/etcd/members.ts';
import { ManualClock } from '../manual-clock.ts';

function member(ID: string, ...clientURLs: string[]): IMember {
  return { ID, name: `e${ID}`, peerURLs: [], clientURLs, isLearner: false };
}

/** A fake etcd with these members. The result of each discovery is recorded. */
function scene(...configured: string[]) {
  const clock = new ManualClock();
  const found: DiscoveredMembers[] = [];
  const elsewhere = new Set<string>();
  const isMember = async (url: string, clusterId: string): Promise<boolean> =>
    clusterId === '7' && !elsewhere.has(url);
  const members = new EtcdMembers(clock, configured, isMember, (one) => found.push(one));
  let asked = 0;
  const answered = async (list: readonly IMember[], url: string, id: string): Promise<void> => {
    const memberList = async () => {
      asked += 1;
      return { members: list, header: { cluster_id: '7' } };
    };
    members.answered(url, id, { cluster: { memberList } } as unknown as Etcd3);
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { clock, found, elsewhere, answered, asked: () => asked };
}

const THREE = [
  member('1', 'http://a:2379'),
  member('2', 'http://b:2379/'),
  member('3', 'http://c:1'),
];

test('one URL discovers all other members, without duplicating its own', async () => {
  const { found, answered } = scene('http://127.0.0.1:2379');
  await answered(THREE, 'http://127.0.0.1:2379', '1');
  expect(found).toEqual([{ clusterId: '7', count: 3, urls: ['http://b:2379', 'http://c:1'] }]);
});

test('nothing is added if all members are configured', async () => {
  const { found, answered } = scene('http://a:2379', 'http://b:2379', 'http://c:1');
  await answered(THREE, 'http://a:2379', '1');
  expect(found).toEqual([{ clusterId: '7', count: 3, urls: [] }]);
});

test('the list is refreshed every five minutes, and a discovered member stays until it is removed', async () => {
  const { clock, found, answered, asked } = scene('http://proxy:1');
  await answered(THREE, 'http://proxy:1', '1');
  clock.advance(299_000);
  await answered(THREE, 'http://proxy:1', '2');
  expect(asked()).toBe(1);
  clock.advance(1000);
  const others = [...THREE.slice(1), member('4', 'http://d:1')];
  await answered(others, 'http://b:2379', '2');
  expect(found.at(-1)).toEqual({
    clusterId: '7',
    count: 3,
    urls: ['http://b:2379', 'http://c:1', 'http://d:1'],
  });
});

test('learners, members that never started and other protocols are left out', async () => {
  const { found, answered } = scene('https://a:2379');
  const learner = { ...member('2', 'https://b:2379'), isLearner: true };
  const rest = [member('3'), member('4', 'http://d:2379', 'https://d:2379')];
  await answered([learner, ...rest], 'https://a:2379', '1');
  expect(found.at(-1)?.urls).toEqual(['https://d:2379']);
});

test('a URL is left out while it is unreachable or leads to another etcd', async () => {
  const { clock, found, elsewhere, answered } = scene('http://proxy:1');
  elsewhere.add('http://b:2379').add('http://c:1');
  await answered(THREE, 'http://proxy:1', '1');
  expect(found.at(-1)).toEqual({ clusterId: '7', count: 1, urls: [] });
  elsewhere.delete('http://c:1');
  clock.advance(300_000);
  await answered(THREE, 'http://proxy:1', '1');
  expect(found.at(-1)).toEqual({ clusterId: '7', count: 2, urls: ['http://c:1'] });
});
