/** Which version of `/sync` is the newest after etcd was emptied or restored (rule S5). */
import { expect, it } from 'vitest';
import type { SyncKey } from '../../../src/core/model/cluster.ts';
import type { PeerFacts } from '../../../src/core/model/model.ts';
import { newestSync } from '../../../src/core/sync/eligibility.ts';
import * as given from '../observations.ts';

const own: SyncKey = {
  ...{ leader: 'n2', standbys: [], quorum: 0 },
  ...{ modRevision: 5, former: 64, timeline: 2 },
};
const timelines = { claims: [[1, 'n1']] as const, modRevision: 3 };
const newest = (seen: NonNullable<NonNullable<PeerFacts['told']>['sync']>, sync = own) =>
  newestSync('n2', { leader: null, sync, timelines }, [
    { ...given.silent('n1'), told: { sync: seen } },
  ]);
const told = { leader: 'n1', standbys: ['n2'], quorum: 0, revision: 90 };

it('is the one whose leader was elected later, regardless of revisions', () => {
  expect(newest({ ...told, timeline: 1 })).toBe(own);
  expect(newest(told)).toBe(own);
  expect(newest({ ...told, timeline: 3, revision: 9 })).toMatchObject({ leader: 'n1', former: 9 });
});

it('is what this node wrote last, whatever others remember of it', () => {
  const sync = { leader: 'n1', standbys: [], quorum: 0, modRevision: 10, last: true } as const;
  expect(newest({ ...told, timeline: 1 }, sync)).toBe(sync);
  expect(newest({ ...told, timeline: 2, leader: 'n3' }, sync)).toMatchObject({ leader: 'n3' });
});

it('is the guarantee common to two versions from one leader', () => {
  const own = { ...told, leader: 'n3', standbys: ['n1', 'n2'], revision: 13, timeline: 2 };
  const others = { ...own, standbys: ['n2', 'n4'], revision: 78 };
  const peers = [
    { ...given.silent('n2'), told: { sync: others } },
    { ...given.silent('n3'), told: { sync: own } },
  ];
  for (const order of [peers, peers.toReversed()]) {
    const found = newestSync('n1', { leader: null, sync: null, timelines }, order);
    expect(found).toMatchObject({ leader: 'n3', standbys: ['n2'] });
  }
  const { revision, ...content } = own;
  const sync = { ...content, modRevision: 0, former: revision };
  const itself = newestSync('n3', { leader: null, sync, timelines }, peers.slice(0, 1));
  expect(itself).toMatchObject({ leader: 'n3', standbys: ['n2'], former: 78 });
});

it('lists no standby if the leader itself knows none, as after a manual deletion', () => {
  const peers = [{ ...given.silent('n2'), told: { sync: told } }];
  expect(newestSync('n1', { leader: null, sync: null, timelines }, peers)).toMatchObject({
    ...{ leader: 'n1', standbys: [], former: 90 },
  });
});

it('is that of a peer that knows a later election than the restored etcd', () => {
  const word = { ...told, leader: 'n3', standbys: ['n1'] };
  const heard = (claimed: number) =>
    newestSync('n2', { leader: null, sync: own, timelines }, [
      { ...given.silent('n3'), told: { sync: word, claimed } },
    ]);
  expect(heard(3)).toMatchObject({ leader: 'n3', standbys: ['n1'] });
  expect(heard(1)).toBe(own);
});

it('needs as many votes as the weaker version asks for', () => {
  const one = { ...told, standbys: ['n2', 'n3', 'n4'], quorum: 1, timeline: 1 };
  const sync = {
    leader: 'n1',
    standbys: ['n3', 'n4', 'n5'],
    quorum: 2,
    modRevision: 0,
    former: 95,
  };
  const peers = [{ ...given.silent('n1'), told: { sync: one } }];
  const found = newestSync(
    'n2',
    { leader: null, sync: { ...sync, timeline: 1 }, timelines },
    peers,
  );
  expect(found).toMatchObject({ standbys: ['n3', 'n4'], quorum: 2, former: 95 });
});

it('is the later one within one etcd', () => {
  const sync = { leader: 'n2', standbys: [], quorum: 0, modRevision: 89 };
  expect(newest(told, sync)).toMatchObject({ leader: 'n1', former: 90 });
  expect(newest({ ...told, revision: 88 }, sync)).toBe(sync);
});

it('is absent if the last elected leader deleted it when the mode was turned off', () => {
  const peers = [{ ...given.silent('n1'), told: { sync: told } }];
  const found = (...winners: readonly string[]): SyncKey | null => {
    const claims = winners.map((winner, index) => [index + 1, winner] as const);
    const known = { claims, modRevision: 3 };
    return newestSync('n3', { leader: null, sync: null, timelines: known }, peers);
  };
  expect(found('n1', 'n2')).toBeNull();
  expect(found('n2', 'n1')).toMatchObject({ leader: 'n1', standbys: ['n2'] });
});

it('is not a version from an earlier term of the same leader, whatever its revision is', () => {
  const claims = {
    claims: [
      [1, 'n2'],
      [2, 'n3'],
      [3, 'n2'],
    ] as const,
    modRevision: 16,
  };
  const sync = { leader: 'n2', standbys: [], quorum: 0, modRevision: 17 };
  const heard = (timeline: number) => {
    const word = { leader: 'n2', standbys: ['n1', 'n3'], quorum: 0, revision: 20, timeline };
    const n3 = { ...given.silent('n3'), told: { sync: word } };
    return newestSync('n1', { leader: null, sync, timelines: claims }, [n3]);
  };
  expect(heard(1)).toBe(sync);
  expect(heard(3)).toMatchObject({ standbys: ['n1', 'n3'] });
});

it('is not the report of a member that has read nothing since before the last election', () => {
  const claims = {
    claims: [
      [1, 'n2'],
      [2, 'n3'],
    ] as const,
    modRevision: 16,
  };
  const sync = { leader: 'n3', standbys: [], quorum: 0, modRevision: 17 };
  const heard = (claimed: number) => {
    const word = { leader: 'n2', standbys: ['n1'], quorum: 0, revision: 20 };
    const n4 = { ...given.silent('n4'), told: { sync: word, claimed } };
    return newestSync('n1', { leader: null, sync, timelines: claims }, [n4]);
  };
  expect(heard(1)).toBe(sync);
  expect(heard(2)).toMatchObject({ standbys: ['n1'] });
});
