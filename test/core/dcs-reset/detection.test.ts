/** Detection of a restored or replaced etcd (rules S1, S7). */
import { expect, it } from 'vitest';

import { NO_ETCD_RESET, rememberEtcdReset } from '../../../src/core/dcs-reset/detection.ts';
import { remember } from '../../../src/core/memory/memory.ts';
import * as given from '../observations.ts';

it('remembers the superseded leader keys after an etcd reset', () => {
  const view = (modRevision: number, replaced = 0) =>
    given.known(
      given.cluster({
        leader: { name: 'n1', leaseId: 'lease-n1', createRevision: 5, modRevision },
        replaced,
      }),
    );
  const looks = [view(5), view(5), view(9), view(5, 1)];
  const after = looks.reduce(
    (store, cluster) => rememberEtcdReset(store, 'n1', 7, cluster),
    NO_ETCD_RESET,
  );
  expect(after).toMatchObject({ replaced: 1, since: 7, leader: 'n1', leaderKey: 5 });
  expect(after.past.map(({ modRevision }) => modRevision)).toEqual([5]);
});

it('does not take an old election for a new one by comparing revisions across a reset', () => {
  const before = given.memory({
    lastLeader: { name: 'n3', leaseId: '3', tenure: true, modRevision: 90 },
    historyWrittenFor: 2,
  });
  const elected = { name: 'n1', leaseId: '1', modRevision: 1_000_000_020 };
  const cluster = given.known(given.leaderless({ elected, revision: 1_000_000_100, replaced: 1 }));
  const { now, name, postgres, lease } = given.contender();
  const after = remember(before, { now, name, cluster, postgres, lease, job: null, ended: null });
  expect(after.lastLeader?.name).toBe('n3');
  // The writes from before the reset are missing.
  expect(after.historyWrittenFor).toBeNull();
});
