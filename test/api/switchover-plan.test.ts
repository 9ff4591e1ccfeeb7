/** `GET /api/db/switchover/plan`. */
import { beforeEach, expect, it, vi } from 'vitest';
import { ClusterSampler } from '../../src/api/cluster-sampler.ts';
import type { ClusterView } from '../../src/core/model/model.ts';
import { parseTags } from '../../src/core/model/tags.ts';
import type { SwitchoverPlan } from '../../src/protocol/switchover-plan.ts';
import * as given from '../core/observations.ts';
import { type Ask, configured, FUTURE, listen, Scene, said } from './operating.ts';

const PATH = '/api/db/switchover/plan';
let scene: Scene;
let ask: Ask;

beforeEach(async () => {
  scene = new Scene();
  scene.view = given.cluster();
  scene.answers = [
    given.peer('n1', 5100, { inRecovery: false }),
    given.peer('n2', 5000),
    given.peer('n3', 5200),
  ];
  ({ ask } = await listen(scene));
});

async function plan(query: Record<string, string> = {}): Promise<SwitchoverPlan> {
  const { status, text } = await ask('GET', `${PATH}?${new URLSearchParams(query)}`);
  expect([status, scene.written]).toEqual([200, []]);
  return JSON.parse(text);
}

it('names every member that may be promoted', async () => {
  expect(await plan({ candidate: '', leader: '' })).toEqual({
    possible: true,
    leader: 'n1',
    candidate: 'n2',
    reason: 'n1 would switch over to n2 or n3, whichever receives its last WAL first',
    members: [
      { name: 'n2', eligible: true, reason: null, lagBytes: 100 },
      { name: 'n3', eligible: true, reason: null, lagBytes: 0 },
    ],
  });
});

it('prefers the higher priority, unless that member is behind', async () => {
  const preferred = given.member('n3', { tags: parseTags({ failover_priority: 2 }) });
  scene.change({ members: scene.view.members.with(2, preferred) });
  expect((await plan()).candidate).toBe('n3');
  scene.answers[2] = given.peer('n3', 4000);
  expect((await plan()).candidate).toBe('n2');
  expect((await plan({ candidate: 'n3' })).reason).toContain('if it does not catch up');
});

it('warns that a scheduled switchover would be replaced', async () => {
  scene.change({
    failover: { leader: 'n1', candidate: 'n2', scheduledAt: FUTURE, modRevision: 9 },
  });
  expect((await plan()).reason).toContain(`replace the switchover scheduled for ${FUTURE}`);
});

const sync = { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 4 };
it.each<[string, Record<string, string>, Partial<ClusterView>]>([
  ['another leader', { leader: 'n2' }, {}],
  ['an unknown candidate', { candidate: 'n9' }, {}],
  ['no candidate in pause', {}, configured({ pause: true })],
  [
    'a standby outside the quorum',
    { candidate: 'n3' },
    { sync, ...configured({ synchronous_mode: 'quorum' }) },
  ],
  [
    'a second request',
    {},
    { failover: { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 } },
  ],
])('refuses %s in the words of POST /switchover', async (_case, query, view) => {
  scene.change(view);
  const { text: reason } = await ask('POST', '/switchover', { leader: 'n1', ...query });
  expect(await plan(query)).toMatchObject({ possible: false, candidate: null, reason });
});

it('refuses what the leader would not carry out', async () => {
  const refusal = (text: string): object => ({
    possible: false,
    reason: expect.stringContaining(text),
  });
  scene.snapshot = { ...scene.snapshot, settings: given.settings({ standbyCluster: true }) };
  expect(await plan()).toMatchObject(refusal('standby_cluster'));
  scene.answers[0] = given.silent('n1');
  expect(await plan()).toMatchObject(refusal('the leader n1 does not answer'));
  scene.change({ leader: null });
  expect(await plan()).toMatchObject(refusal('no leader'));
});

it.each([
  ['candidat=n2', '"candidat"'],
  ['leader=n1&leader=n2', 'leader must be one member name'],
])('answers 400 to %s', async (query, message) => {
  expect(said(await ask('GET', `${PATH}?${query}`))).toEqual([
    400,
    expect.stringContaining(message),
  ]);
});

it('shares one new sample among all requests that arrive during a sample', async () => {
  const { operator } = scene;
  const slow = Promise.withResolvers<ClusterView>();
  const read = vi.spyOn(operator.store, 'read').mockReturnValueOnce(slow.promise);
  const asked = vi.spyOn(operator.peers, 'ask');
  const sampler = new ClusterSampler(operator);
  const first = sampler.sample();
  await vi.waitFor(() => expect(read).toHaveBeenCalled());
  const later = Array.from({ length: 50 }, () => sampler.sample());
  slow.reject(new Error('etcd is down'));
  expect(await first).toBeNull();
  for (const sample of await Promise.all(later)) expect(sample?.cluster).toBe(scene.view);
  expect([read.mock.calls.length, asked.mock.calls.length]).toEqual([2, 1]);
});
