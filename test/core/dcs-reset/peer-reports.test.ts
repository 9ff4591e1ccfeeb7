/** Peer reports from before an etcd restore, while the peers' keys are missing (rules S1, S5, S6). */
import { expect, it } from 'vitest';
import { NO_ETCD_RESET } from '../../../src/core/dcs-reset/detection.ts';
import {
  leadershipBeforeReset,
  rememberPeerReports,
  withRememberedReports,
} from '../../../src/core/dcs-reset/peer-reports.ts';
import type { PeerReport } from '../../../src/core/model/dcs-records.ts';
import type { PeerFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const settings = given.settings({ ttlMs: 15_000 });
const cluster = given.known(given.leaderless({ timelines: null, history: null }));
const says = (name: string, told: NonNullable<PeerFacts['told']>): PeerFacts => ({
  ...given.peer(name, 1),
  told,
});
const after = (
  now: number,
  before: ReturnType<typeof rememberPeerReports>,
  peers: readonly PeerFacts[],
) => rememberPeerReports(before, { now, cluster, peers, settings });

it('a report is kept for two ttl after the peer last answered', () => {
  const told = after(0, [], [says('n3', { claimed: 4 })]);
  expect(withRememberedReports([given.peer('n2', 1)], { told }, 1)).toMatchObject([
    { name: 'n2' },
    { name: 'n3', answer: { known: false }, told: { claimed: 4 }, toldAt: 0 },
  ]);
  const goesOn = after(29_000, told, withRememberedReports([], { told }, 29_000));
  expect(withRememberedReports([], { told: goesOn }, 29_000)).toHaveLength(1);
  expect(after(30_000, goesOn, withRememberedReports([], { told: goesOn }, 30_000))).toEqual([]);
});

it('a report is dropped if etcd has the same information', () => {
  expect(after(0, [], [says('n3', { claimed: 0 }), given.peer('n2', 1)])).toEqual([]);
  const known = given.known(
    given.leaderless({ timelines: { claims: [[4, 'n3']], modRevision: 2 } }),
  );
  const peers = [says('n3', { claimed: 4 })];
  expect(rememberPeerReports([], { now: 0, cluster: known, peers, settings })).toEqual([]);
});

it('a report is kept if this member saw that reservation released, since the next winner reuses it (rule S6)', () => {
  const memory = given.memory({ store: { ...NO_ETCD_RESET, highest: 4 } });
  const seen = given.contender({ cluster, memory, peers: [says('n3', { claimed: 4 })] });
  expect(rememberPeerReports([], seen)).toMatchObject([{ name: 'n3', told: { claimed: 4 } }]);
});

it('a newer report replaces the older one', () => {
  const told = after(0, [], [says('n3', { claimed: 4 })]);
  const newer = after(1000, told, [says('n3', { claimed: 5 })]);
  expect(newer.map((one) => [one.at, one.told.claimed])).toEqual([[1000, 5]]);
});

it('an unresponsive peer that held a proven lease may accept writes until the lease ends', () => {
  const told = after(0, [], [says('n3', { leadsMs: 9000 })]);
  const left = (now: number) =>
    withRememberedReports([given.silent('n3')], { told }, now)[0]?.told?.leadsMs;
  expect([left(1000), left(8999), left(9000)]).toEqual([8000, 1, undefined]);
});

const former = (told: PeerReport, leaderlessMs = 0, highest = 0) =>
  leadershipBeforeReset(
    given.contender({
      settings,
      cluster,
      peers: [{ ...given.peer('n3', 1), told }],
      memory: given.memory({
        leaderlessSince: given.NOW - leaderlessMs,
        store: { ...NO_ETCD_RESET, highest },
      }),
    }),
  );

it('a reset that peers saw counts for one ttl, also on a member that did not see it', () => {
  const newStore = { ms: 14_000, leader: 'n1' };
  expect(former({ newStore })).toEqual({ until: given.NOW + 1000, leader: 'n1' });
  expect(former({ newStore: { ...newStore, ms: 15_000 } })).toBeNull();
  const told = after(0, [], [says('n3', { newStore })]);
  expect(withRememberedReports([], { told }, 500)[0]?.told?.newStore?.ms).toBe(14_500);
});

it('an election that etcd lacks counts as a reset until the reporting peer has had time to read etcd', () => {
  const word = { claimed: 4, holder: 'n3' };
  expect(former(word, 1000)).toEqual({ until: given.NOW + 4000, leader: 'n3' });
  expect(former(word, 5000)).toBeNull();
  expect(former({ claimed: 0 })).toBeNull();
  // A released reservation is no sign of a reset.
  expect(former(word, 1000, 4)).toBeNull();
});
