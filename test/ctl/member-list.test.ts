/** The member list while etcd does not answer. */
import { expect, it, vi } from 'vitest';
import { loadClient } from '../../src/config/client.ts';
import type { ClusterView } from '../../src/core/model/model.ts';
import { ETCD_WAIT_MS, listMembers } from '../../src/ctl/member-list.ts';
import { file } from '../config/files.ts';
import { cluster } from '../core/observations.ts';
import { Scene } from './scene.ts';

const localApiUrl = 'http://db2:8008/patroni';
const patroni = { name: 'n2', scope: 'bench' };

function withoutEtcd(answer: object): ReturnType<typeof listMembers> {
  const scene = new Scene();
  vi.spyOn(scene.session.store, 'read').mockRejectedValue(new Error('etcd is down'));
  scene.reply = (_member, request) => {
    if (answer instanceof Error) return answer;
    return request === 'GET patroni' ? { text: JSON.stringify(answer) } : { status: 503 };
  };
  return listMembers({ ...scene.session, localApiUrl });
}

it.each([
  ['runs Patroni', { patroni }],
  ['has never read etcd', { patroni, tenure: {} }],
])('has only the configured member if that %s', async (_case, answer) => {
  expect(await withoutEtcd(answer)).toMatchObject({
    members: [{ name: 'n2', apiUrl: localApiUrl }],
    caveat: 'etcd is down; showing only n2',
  });
});

it.each([
  ['does not answer either: refused', new Error('refused')],
  ['is not a member of bench', { patroni: { scope: 'other' } }],
])('names both causes if the configured member %s', async (cause, answer) => {
  await expect(withoutEtcd(answer)).rejects.toThrow(`etcd is down; ${localApiUrl} ${cause}`);
});

it('waits for a slow etcd when there is no other source', async () => {
  const { session, clock } = new Scene();
  const slow = Promise.withResolvers<ClusterView>();
  vi.spyOn(session.store, 'read').mockReturnValue(slow.promise);
  const list = listMembers(session);
  await clock.advance(2 * ETCD_WAIT_MS);
  slow.resolve(cluster());
  expect(await list).toMatchObject({ leader: { name: 'n1' }, caveat: null });
});

it.each([
  ['{listen: "*:1", connect_address: "db2:2", certfile: c}', 'https://db2:2/patroni'],
  ['{listen: "[::1]:8008"}', 'http://[::1]:8008/patroni'],
  ['{listen: "0.0.0.0:8008"}', undefined],
  ['{listen: []}', undefined],
  ['{}', undefined],
])('derives the address from restapi: %s', (restapi, url) => {
  const path = file(`etcd3: {host: a}\nrestapi: ${restapi}`);
  expect(loadClient({ path, storeUrl: undefined, insecure: false }, {}).apiUrl).toBe(url);
});
