/** Rule S14: a leader race in which a member may have lost WAL. */
import { expect, it } from 'vitest';
import type { CandidateSituation } from '../../../src/core/election/candidacy.ts';
import { candidacy } from '../../../src/core/election/candidates.ts';
import type { PeerFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const END = 5000;
const SYNC = { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1, modRevision: 7 };

const restarted = (name: string, lsn: number): PeerFacts => ({
  ...given.peer(name, lsn),
  told: { unverifiedMs: 1000 },
});

function race(change: Partial<CandidateSituation>): CandidateSituation {
  const members = ['n1', 'n2', 'n3'].map((name) => given.member(name));
  return {
    name: 'n2',
    position: { timeline: 1, lsn: END },
    peers: [],
    cluster: given.leaderless({ members, sync: SYNC }),
    settings: given.settings({ synchronousMode: 'quorum', ttlMs: 30_000 }),
    handover: null,
    requested: null,
    leaderlessMs: 10_000,
    unmetShutdownLsnMs: 0,
    memberMs: 100_000,
    hadRecentEtcdOutage: false,
    promotedHere: [],
    lastLeader: null,
    watchdogFailure: null,
    ...change,
  };
}

const shutDown = { leader: 'n1', floorLsn: END, timeline: 1, candidate: 'n1', modRevision: 9 };

it.each<readonly [string, boolean, Partial<CandidateSituation>]>([
  ['both standbys have run all along', true, { peers: [given.peer('n3', END)] }],
  ['its only voter has restarted', false, { peers: [restarted('n3', END)] }],
  ['it has restarted itself', false, { unverifiedMs: 1000, peers: [given.peer('n3', END)] }],
  ['that was over a ttl ago', true, { unverifiedMs: 31_000, peers: [given.peer('n3', END)] }],
  ['an operator has named it', true, { unverifiedMs: 1000, requested: 'n2' }],
  [
    'all three have restarted and answered',
    true,
    { unverifiedMs: 1000, peers: [restarted('n1', END), restarted('n3', END)] },
  ],
  [
    'the former primary has more, however long ago it restarted',
    false,
    { unverifiedMs: 90_000, peers: [restarted('n1', END + 8), restarted('n3', END)] },
  ],
  [
    'it has the shutdown checkpoint that it published before the restart',
    true,
    { name: 'n1', unverifiedMs: 1000, handover: shutDown },
  ],
])('%s: eligible is %s', (_when, eligible, change) => {
  const verdict = candidacy(race(change));
  expect(verdict.eligible, verdict.why).toBe(eligible);
});
