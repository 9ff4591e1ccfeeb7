import { expect, it, vi } from 'vitest';
import type { Clock } from '../../src/base/clock.ts';
import type { ClusterView } from '../../src/core/model/cluster.ts';
import { cloneTurn, cloneTurnWaiter } from '../../src/daemon/clone-turn.ts';

const RUNS = { state: 'running', role: 'replica' };
const STOPPED = { state: 'stopped', role: 'replica' };
const BEGINS = { state: 'creating replica', role: 'replica' };
const HAS_DELETED = { state: 'creating replica', role: 'uninitialized' };
const EMPTY = { state: 'stopped', role: 'uninitialized' };

function viewOf(standbys: Record<string, object>, leader: string | null = 'n0'): ClusterView {
  const all = {
    ...(leader === 'n0' && { n0: { state: 'running', role: 'primary' } }),
    ...standbys,
  };
  const members = Object.entries(all).map(([name, member]) => ({ name, ...member }));
  return { leader: leader && { name: leader }, members } as unknown as ClusterView;
}

it.each<[string, ClusterView | null, string]>([
  ['is the only standby', viewOf({ n2: STOPPED }), 'go'],
  ['has not read etcd', null, 'reread'],
  ['does not see its own clone yet', viewOf({ n1: RUNS, n2: STOPPED }), 'reread'],
  ['sees a running standby', viewOf({ n1: HAS_DELETED, n2: BEGINS, n3: RUNS }), 'go'],
  ['sees a stopped standby with data', viewOf({ n1: STOPPED, n2: BEGINS }), 'go'],
  ['begins together with an earlier name', viewOf({ n1: BEGINS, n2: BEGINS }), 'give-way'],
  ['begins together with a later name', viewOf({ n2: BEGINS, n3: BEGINS }), 'wait'],
  ['sees a clone that has deleted its data', viewOf({ n1: HAS_DELETED, n2: BEGINS }), 'wait'],
  ['sees a member between two attempts', viewOf({ n2: BEGINS, n3: EMPTY }), 'wait'],
  ['waits when the leader is lost', viewOf({ n2: BEGINS, n3: HAS_DELETED }, null), 'give-way'],
  ['leads a standby cluster with an empty member', viewOf({ n2: BEGINS, n3: EMPTY }, 'n2'), 'go'],
])('a member that must delete its data first, and %s', (_case, view, expected) => {
  expect(cloneTurn('n2', view).do).toBe(expected);
});

function waitThrough(views: ClusterView[]) {
  const [progress, wakeLoop] = [vi.fn(), vi.fn()];
  const clock = { now: () => 0, wait: async () => undefined } as unknown as Clock;
  const view = () => views.shift() ?? expect.unreachable();
  const awaitTurn = cloneTurnWaiter({ name: 'n2', clock, view, wakeLoop });
  return { progress, wakeLoop, done: awaitTurn(progress, new AbortController().signal) };
}

it('waits until the other member runs, and says how to go on at once', async () => {
  const views = [
    viewOf({ n2: STOPPED, n3: STOPPED }),
    viewOf({ n2: BEGINS, n3: HAS_DELETED }),
    viewOf({ n2: BEGINS, n3: EMPTY }),
    viewOf({ n2: BEGINS, n3: RUNS }),
  ];
  const { progress, wakeLoop, done } = waitThrough(views);
  await done;
  expect(views).toEqual([]);
  expect(wakeLoop).toHaveBeenCalledOnce();
  expect(progress).toHaveBeenCalledTimes(2);
  expect(progress).toHaveBeenLastCalledWith(
    expect.stringMatching(/n3 is cloned first.*reinit --force.*the only copy/),
  );
});

it('ends its attempt for a member that goes first', async () => {
  const { done } = waitThrough([viewOf({ n1: BEGINS, n2: BEGINS })]);
  await expect(done).rejects.toThrow('n1 is cloned first');
});
