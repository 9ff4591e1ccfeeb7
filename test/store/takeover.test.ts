import { beforeEach, expect, it } from 'vitest';
import { TakeoverExpiry } from '../../src/ha/takeover/expiry.ts';
import type { CampaignResult, Leadership, NewVote } from '../../src/store/store.ts';
import { ManualClock } from './manual-clock.ts';
import { MemoryStore } from './memory.ts';
import { member, Scene } from './scene.ts';

const SYNC = { leader: 'n1', standbys: ['n2'], quorum: 0 };
let clock: ManualClock;
let memory: MemoryStore;
let scene: Scene;
let leadership: Leadership;
let vote: NewVote;
let takeOver: () => Promise<CampaignResult>;

beforeEach(async () => {
  clock = new ManualClock();
  memory = new MemoryStore(clock);
  scene = new Scene({ client: () => memory.client(), until: () => expect.unreachable() }, clock);
  const { one, two } = scene;
  leadership = await scene.lead();
  await one.writeSync(leadership, SYNC, 0);
  await one.writeMember('n1', leadership.leaseId, member({ role: 'primary' }));
  const { leaseId } = await two.grantLease(600);
  // The bootstrap wrote the leader key, /config and the timelines at this revision.
  const leaderRevision = leadership.modRevision;
  vote = { name: 'n2', leaseId, leaderRevision, lsn: 9, priority: 1 };
  await two.writeVote(vote, null);
  const { votes = [], sync } = await two.read();
  const write = {
    content: { ...SYNC, leader: 'n2', standbys: ['n1'] },
    modRevision: sync?.modRevision ?? 0,
  };
  const takeover = {
    from: 'n1',
    leaderRevision,
    configRevision: leaderRevision,
    votes,
    recordMs: 60_000,
  };
  takeOver = () => two.campaign('n2', leaseId, 2, leaderRevision, write, takeover);
});

it('replaces the leader, which can write no more and suspects no restore', async () => {
  await scene.put('failover', '{"leader":"n1","scheduled_at":"2030-01-01T00:00:00+00:00"}');
  await scene.one.read();
  expect(await takeOver()).toMatchObject({ won: true });
  const view = await scene.one.read();
  expect(view).toMatchObject({
    leader: { name: 'n2' },
    sync: { leader: 'n2' },
    takeovers: [{ timeline: 2, from: 'n1' }],
    members: [],
    failover: null,
    problems: [],
  });
  expect([view.votes, view.replaced]).toEqual([undefined, undefined]);
  expect(await scene.one.writeSync(leadership, null, view.sync?.modRevision ?? 0)).toBe(false);
});

it('keeps the leader key when the old lease and the record expire', async () => {
  await takeOver();
  clock.advance(62_000);
  const { leader, takeovers } = await scene.two.read();
  expect([leader?.name, takeovers]).toEqual(['n2', undefined]);
});

it.each<[string, () => Promise<unknown>]>([
  ['a vote was withdrawn', () => scene.two.deleteVote('n2')],
  ['a vote was cast again', () => scene.two.writeVote(vote, null)],
  ['/sync changed', () => scene.put('sync', '{"leader":"n1"}')],
  ['/config changed', () => scene.put('config', '{"pause":true}')],
  ['the leader moved its key', () => scene.one.moveLeaderKey('n1', leadership.leaseId, leadership)],
])('fails after %s', async (_name, change) => {
  await change();
  expect(await takeOver()).toMatchObject({ won: false });
});

it('rejects the completion of a withdrawn vote', async () => {
  const revision = await scene.two.writeVote({ ...vote, lsn: null }, null);
  await scene.two.deleteVote('n2');
  expect(await scene.two.writeVote(vote, revision)).toBeNull();
});

it('reports invalid keys and does not count them', async () => {
  await scene.put('tenure/votes/n2', '{"leader_revision":3,"lsn":"x","priority":1}');
  await scene.put('tenure/takeovers/x', '{"from":"n1"}');
  const { votes, takeovers, problems } = await scene.two.read();
  expect([votes, takeovers, problems.length]).toEqual([undefined, undefined, 2]);
});

it('deletes the record after its window, although etcd elections extend its lease', async () => {
  await takeOver();
  await scene.put('tenure/takeovers/1', '{"from":"older","to":"n1"}');
  const expiry = new TakeoverExpiry(clock, scene.two);
  const recordsAfter = async (ms: number) => {
    clock.advance(ms);
    memory.changeLeader();
    expiry.observe(await scene.two.read());
    return (await scene.two.read()).takeovers?.map(({ from }) => from);
  };
  for (const ms of [0, 30_000, 30_000]) expect(await recordsAfter(ms)).toEqual(['older', 'n1']);
  expect(await recordsAfter(1)).toEqual(['older']);
});
