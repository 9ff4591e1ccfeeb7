/** The last known `/sync` survives a restart of the daemon, during which etcd may be restored. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { ClusterStore } from '../../src/store/cluster.ts';
import type { SavedSync, WrittenSync } from '../../src/store/reset/restored.ts';
import { Faulty } from '../store/faulty.ts';
import type { MemoryStore } from '../store/memory.ts';
import { leadershipOf } from '../store/scene.ts';

const BUMP = 1_000_000_000;
let faulty: Faulty;
beforeEach(() => {
  faulty = new Faulty();
});

const syncOf = (...standbys: readonly string[]) => ({ leader: 'n1', standbys, quorum: 0 });

/** An in-memory record that survives restarts. */
function disk(): SavedSync {
  let last: WrittenSync | null = null;
  return {
    get last() {
      return last;
    },
    keep: (written) => {
      last = written;
    },
  };
}

describe('the /sync that a leader saved in its previous run', () => {
  /** The leader had n2 and then n3 as its synchronous standby. The backup was taken in between. */
  async function led(): Promise<{ kept: SavedSync; backup: ReturnType<MemoryStore['save']> }> {
    const kept = disk();
    const store = faulty.over(faulty.client, kept);
    await store.read();
    const lease = await faulty.lease();
    const first = { content: syncOf('n2'), modRevision: 0 };
    const leadership = leadershipOf(await store.campaign('n1', lease, 2, 0, first));
    const backup = faulty.memory.save();
    const { sync } = await store.read();
    await store.writeSync(leadership, syncOf('n3'), sync?.modRevision ?? 0);
    return { kept, backup };
  }
  const next = (kept: SavedSync): ClusterStore => faulty.over(faulty.memory.client(), kept);

  it('applies if etcd was restored meanwhile', async () => {
    const { kept, backup } = await led();
    faulty.memory.replace();
    faulty.memory.restore(backup, BUMP);
    const store = next(kept);
    const view = await store.read();
    expect(view).toMatchObject({ replaced: 1, sync: syncOf('n3') });
    expect(view.sync?.former).toBeGreaterThan(view.sync?.modRevision ?? 0);
    expect((await store.read()).sync).toEqual(view.sync);
  });

  it('is replaced at once by the first write to a restored etcd', async () => {
    const { kept, backup } = await led();
    const noted: [string | undefined, boolean | undefined][] = [];
    const keep: SavedSync['keep'] = (written, atOnce) => {
      noted.push([written?.standbys[0], atOnce]);
      kept.keep(written);
    };
    const store = faulty.over(faulty.memory.client(), { last: kept.last, keep });
    faulty.memory.replace();
    faulty.memory.restore(backup, BUMP);
    const { leader, sync } = await store.read();
    const found = { leaseId: leader?.leaseId ?? '', modRevision: leader?.modRevision ?? 0 };
    noted.length = 0;
    await store.writeSync(found, syncOf('n4'), sync?.modRevision ?? 0);
    const { sync: next } = await store.read();
    await store.writeSync(found, syncOf('n5'), next?.modRevision ?? 0);
    expect(noted).toEqual([
      ['n4', true],
      ['n5', false],
    ]);
  });

  /** `name` is elected for `timeline`, with one synchronous standby. */
  async function elect(
    store: ClusterStore,
    name: string,
    timeline: number,
    standby: string,
  ): Promise<void> {
    const content = { leader: name, standbys: [standby], quorum: 0 };
    const { sync, timelines } = await store.read();
    const write = { content, modRevision: sync?.modRevision ?? 0 };
    const seen = timelines?.modRevision ?? 0;
    leadershipOf(await store.campaign(name, await faulty.lease(), timeline, seen, write));
  }

  it('is superseded correctly when an older backup with higher revisions replaces an emptied etcd', async () => {
    const { memory } = faulty;
    const store = faulty.over(faulty.client, disk());
    for (let index = 0; index < 50; index += 1) memory.transact([], [{ put: '/x', value: '' }], []);
    const claim = (...what: [string, number, string]) => elect(store, ...what);
    await claim('n1', 2, 'n2');
    await store.read();
    const backup = memory.save();
    memory.replace();
    memory.transact([], [{ put: '/x', value: '' }], []);
    const { timelines } = await store.read();
    if (timelines !== null) await store.restoreReservations(timelines);
    await claim('n2', 3, 'n3');
    expect((await store.read()).sync?.modRevision).toBeLessThan(20);
    memory.replace();
    memory.restore(backup);
    const { sync } = await store.read();
    expect(sync).toMatchObject({ leader: 'n2', standbys: ['n3'], timeline: 3 });
    // Deleting the key by hand changes nothing.
    memory.transact([], [{ delete: '/service/demo/sync' }], []);
    expect((await store.read()).sync).toMatchObject({ leader: 'n2', timeline: 3 });
    // A backup does not count either if etcd held too little for the restore to be noticed.
    memory.replace();
    expect((await store.read()).sync).toMatchObject({ leader: 'n2', timeline: 3 });
    const value = JSON.stringify({ leader: 'n1', sync_standby: 'n2', quorum: 0 });
    memory.transact([], [{ put: '/service/demo/sync', value }], []);
    expect((await store.read()).sync).toMatchObject({ leader: 'n2', timeline: 3 });
  });

  it('is handled when the same leader was elected before and after, and its reservations are back', async () => {
    const { memory } = faulty;
    const store = faulty.over(faulty.client, disk());
    for (let index = 0; index < 50; index += 1) memory.transact([], [{ put: '/x', value: '' }], []);
    await elect(store, 'n1', 1, 'n2');
    await store.read();
    const backup = memory.save();
    memory.replace();
    await store.read();
    await elect(store, 'n1', 2, 'n3');
    await store.read();
    memory.replace();
    memory.restore(backup);
    const { sync, timelines } = await store.read();
    expect(sync).toMatchObject({ standbys: ['n3'], timeline: 2 });
    if (timelines !== null) await store.restoreReservations(timelines);
    expect((await store.read()).sync).toMatchObject({ standbys: ['n3'], timeline: 2 });
  });

  it('does not indicate a restore if its timeline reservation was released', async () => {
    const kept = disk();
    const store = faulty.over(faulty.client, kept);
    const { timelines } = await store.read();
    await store.campaign('n2', await faulty.lease(), 2, timelines?.modRevision ?? 0);
    faulty.memory.transact([], [{ delete: '/service/demo/leader' }], []);
    const claimed = (await store.read()).timelines?.modRevision ?? 0;
    const write = { content: syncOf('n2'), modRevision: 0 };
    const leadership = leadershipOf(
      await store.campaign('n1', await faulty.lease(), 3, claimed, write),
    );
    const { timelines: won } = await store.read();
    expect(await store.releaseTimeline(leadership, won?.modRevision ?? 0)).toBe(true);
    await store.read();
    const view = await next(kept).read();
    expect(view.replaced).toBeUndefined();
    expect(view.timelines?.claims).toEqual([[2, 'n2', 'n1', ['3:4:n1']]]);
  });

  it('does not indicate a restore if it was removed just before a power failure', async () => {
    const { kept } = await led();
    faulty.memory.transact([], [{ delete: '/service/demo/sync' }], []);
    const view = await next(kept).read();
    expect([view.replaced, view.sync]).toEqual([undefined, null]);
  });

  it('does not apply to another cluster of the same name', async () => {
    const cluster = (put: string) =>
      faulty.memory.transact([], [{ put: '/service/demo/initialize', value: put }], []);
    cluster('7000000000000000001');
    const { kept } = await led();
    const { kvs } = faulty.memory.now();
    faulty.memory.transact(
      [],
      kvs.map(({ key }) => ({ delete: key })),
      [],
    );
    cluster('7000000000000000002');
    const value = { timeline: '[[1,"n4"]]', sync: '{"leader":"n4","sync_standby":"n5"}' };
    const put = { put: '/service/demo/tenure/timeline', value: value.timeline };
    faulty.memory.transact([], [put, { put: '/service/demo/sync', value: value.sync }], []);
    const view = await next(kept).read();
    expect(view.sync).toMatchObject({ leader: 'n4', standbys: ['n5'] });
    expect(view.replaced).toBeUndefined();
    expect(kept.last).toMatchObject({ leader: 'n4', system: '7000000000000000002' });
  });

  it('applies if etcd came back empty', async () => {
    const { kept } = await led();
    faulty.memory.replace();
    expect(await next(kept).read()).toMatchObject({ replaced: 1, sync: syncOf('n3') });
  });

  it('applies after another election that left /sync unchanged', async () => {
    const { kept, backup } = await led();
    const store = next(kept);
    faulty.memory.transact([], [{ delete: '/service/demo/leader' }], []);
    const revision = (await store.read()).timelines?.modRevision ?? 0;
    leadershipOf(await store.campaign('n1', await faulty.lease(), 3, revision));
    await store.read();
    faulty.memory.replace();
    faulty.memory.restore(backup);
    const value = JSON.stringify([[3, 'n1']]);
    faulty.memory.transact([], [{ put: '/service/demo/tenure/timeline', value }], []);
    expect((await next(kept).read()).sync).toMatchObject(syncOf('n3'));
  });

  it('applies if all keys were deleted and only /history names the timeline', async () => {
    const { kept } = await led();
    const store = next(kept);
    await store.read();
    const { memory } = faulty;
    for (const key of ['leader', 'sync', 'tenure/timeline']) {
      memory.transact([], [{ delete: `/service/demo/${key}` }], []);
    }
    await store.read();
    const leadership = leadershipOf(await store.campaign('n1', await faulty.lease(), null, 0));
    await store.writeSync(leadership, syncOf('n4'), 0);
    await store.read();
    const value = JSON.stringify([[5, 4096, 'promoted']]);
    memory.transact([], [{ put: '/service/demo/history', value }], []);
    await store.read();
    memory.replace();
    expect((await next(kept).read()).sync).toMatchObject(syncOf('n4'));
  });

  it('shows in an unchanged etcd that this leader wrote nothing later', async () => {
    const { kept } = await led();
    const view = await next(kept).read();
    expect(view.replaced).toBeUndefined();
    expect(view.sync).toMatchObject({ ...syncOf('n3'), last: true });
    const value = JSON.stringify({ leader: 'n2', sync_standby: 'n1', quorum: 0 });
    faulty.memory.transact([], [{ put: '/service/demo/sync', value }], []);
    expect((await next(kept).read()).sync?.last).toBeUndefined();
  });

  it.each([
    [3, 'n2'],
    [2, 'n3'],
  ] as const)('nor where timeline %i was taken by %s since', async (timeline, winner) => {
    const { kept, backup } = await led();
    faulty.memory.replace();
    faulty.memory.restore(backup);
    const value = JSON.stringify([[timeline, winner]]);
    faulty.memory.transact([], [{ put: '/service/demo/tenure/timeline', value }], []);
    expect((await next(kept).read()).sync).toMatchObject(syncOf('n2'));
  });
});

describe('the /sync that a member saw in its previous run', () => {
  const restart = (kept: SavedSync): ClusterStore => faulty.over(faulty.memory.client(), kept);

  /** n1 leads with n2 synchronous, then with n3: the backup is from between, and n3 has seen both. */
  async function followed(): Promise<{
    kept: SavedSync;
    backup: ReturnType<MemoryStore['save']>;
  }> {
    const leader = faulty.over(faulty.client, disk());
    const kept = disk();
    const member = restart(kept);
    await leader.read();
    const first = { content: syncOf('n2'), modRevision: 0 };
    const leadership = leadershipOf(await leader.campaign('n1', await faulty.lease(), 2, 0, first));
    await member.read();
    const backup = faulty.memory.save();
    const { sync } = await leader.read();
    await leader.writeSync(leadership, syncOf('n3'), sync?.modRevision ?? 0);
    await member.read();
    return { kept, backup };
  }

  it('applies if etcd was restored or emptied after a power failure', async () => {
    for (const isRestored of [true, false]) {
      faulty = new Faulty();
      const { kept, backup } = await followed();
      faulty.memory.replace();
      if (isRestored) faulty.memory.restore(backup);
      expect(await restart(kept).read()).toMatchObject({ replaced: 1, sync: syncOf('n3') });
    }
  });

  it('does not indicate a restore in the same etcd, whatever changed meanwhile', async () => {
    const { kept } = await followed();
    const key = '/service/demo/sync';
    const value = JSON.stringify({ leader: 'n1', sync_standby: 'n4', quorum: 0 });
    const view = async () => {
      const { replaced, sync } = await restart(kept).read();
      return [replaced, sync?.standbys];
    };
    expect(await view()).toEqual([undefined, ['n3']]);
    faulty.memory.transact([], [{ put: key, value }], []);
    expect(await view()).toEqual([undefined, ['n4']]);
    faulty.memory.transact([], [{ delete: key }], []);
    expect(await view()).toEqual([undefined, undefined]);
    expect(kept.last).toBeNull();
  });
});

it.each([
  ['the next winner', 'restarted'],
  ['a member that began after the refusal', 'restarted'],
  ['a member that began after the refusal', 'running'],
])('S5: a backup of a claim that was given back does not count for %s, %s', async (who, how) => {
  const [kept, ofWinner] = [disk(), disk()];
  const start = (record: SavedSync): ClusterStore => faulty.over(faulty.memory.client(), record);
  const win = async (store: ClusterStore, leader: string, claim: number) => {
    const { timelines, sync } = await store.read();
    const write = { content: { ...syncOf('n4'), leader }, modRevision: sync?.modRevision ?? 0 };
    const seen = timelines?.modRevision ?? 0;
    return leadershipOf(await store.campaign(leader, await faulty.lease(), claim, seen, write));
  };
  const marker = { leader: 'n1', floorLsn: null, timeline: null, candidate: null };
  const first = start(disk());
  await first.resign(await win(first, 'n1', 2), marker, null);
  const refused = await win(first, 'n1', 3);
  const backup = faulty.memory.save();
  await first.releaseTimeline(refused, refused.modRevision);
  await first.resign(refused, marker, null);
  await win(start(ofWinner), 'n2', 3);
  const member = start(kept);
  await member.read();

  faulty.memory.replace();
  faulty.memory.restore(backup, BUMP);
  const store = how === 'running' ? member : start(who === 'the next winner' ? ofWinner : kept);
  expect(await store.read()).toMatchObject({ replaced: 1, sync: { leader: 'n2' } });
});
