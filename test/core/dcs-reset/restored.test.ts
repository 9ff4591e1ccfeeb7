/** etcd was restored from a backup, or replaced, with primary and daemons running (rules S1, S6, S7). */
import { expect, it } from 'vitest';
import { type EtcdResetMemory, NO_ETCD_RESET } from '../../../src/core/dcs-reset/detection.ts';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { LeaderKey, Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo, startsStandbyOf, stops } from '../decisions.ts';
import * as given from '../observations.ts';

const BACKUP_KEY: LeaderKey = {
  name: 'n1',
  leaseId: 'lease-n1',
  createRevision: 5,
  modRevision: 5,
};
const restored = (change: Partial<EtcdResetMemory> = {}): Memory =>
  given.memory({
    leaderlessSince: given.NOW - 100,
    store: {
      ...NO_ETCD_RESET,
      replaced: 1,
      since: given.NOW - 1000,
      leader: 'n1',
      leaderKey: 5,
      ...change,
    },
  });
const claims = (...rows: [number, string][]) => ({ timelines: { claims: rows, modRevision: 7 } });

/** n1 has its key back from a backup, and does not lead. */
const former = (change: Partial<Observation>): Observation =>
  given.leader({
    lease: given.ownLease('n1'),
    postgres: given.stopped('in production'),
    ...change,
  });

/** n2 with `/sync` from an etcd backup. n3, whose PostgreSQL is stopped, has seen a later value. */
const synchronous = (backup: readonly string[], later: readonly string[]): Observation =>
  given.contender({
    settings: given.settings({ synchronousMode: 'on' }),
    cluster: given.known(
      given.leaderless({ sync: { leader: 'n1', standbys: backup, quorum: 0, modRevision: 4 } }),
    ),
    peers: [
      {
        ...given.silent('n3'),
        told: { sync: { revision: 9, leader: 'n1', standbys: later, quorum: 0 } },
      },
    ],
  });

const cases: readonly Case[] = [
  {
    given: 'a standby that a restored leader key names, on its own lease',
    observation: former({ postgres: given.running(given.standbySql('n2')), memory: restored() }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'other members have led since, and may be accepting writes',
  },
  {
    given: 'a stopped server that the key names',
    observation: former({ memory: restored() }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'a restart as the primary would lose what the cluster wrote since',
  },
  {
    given: 'the primary itself, before its deadline, with the key on one of its earlier leases',
    observation: former({
      postgres: given.running(given.primarySql()),
      lease: given.ownLease('n1', { deadline: given.NOW + 5000 }),
      memory: restored(),
    }),
    rule: 'lead.backup-key',
    steps: ['takeOver'],
    because: 'no other member can have been elected, and clients are not interrupted',
  },
  {
    given: 'a daemon that started after the restore, with a key of its previous run',
    observation: former({
      cluster: given.known(given.cluster(claims([1, 'n1'], [2, 'n2']))),
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'the other members have restored the timeline reservations',
  },
  {
    given: 'the same where the others cannot write yet',
    observation: former({
      peers: [given.peer('n2', 9000, { timeline: 2, claimed: 2 })],
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'their peer reports show the election',
  },
  {
    given: 'a former leader, and a stopped peer that knows of a later one',
    observation: former({
      peers: [{ ...given.silent('n2'), told: { claimed: 2 } }],
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'a restart as the primary would lose what the cluster wrote since',
  },
  {
    given: 'the same with a peer on a later timeline whose daemon has seen no reservation',
    observation: former({
      peers: [given.peer('n2', 5000, { timeline: 2 })],
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'a member was elected for that timeline',
  },
  {
    given: 'a daemon that began after the restore, and others that have seen a later /sync',
    observation: former({
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: given.known(
        given.cluster({ sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 4 } }),
      ),
      peers: [
        {
          ...given.peer('n2', 5000),
          told: { sync: { revision: 9, leader: 'n1', standbys: [], quorum: 0 } },
        },
      ],
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'the newest one counts in the race, and this key is as old as its own',
  },
  {
    given:
      'all nodes started again with a backup that names a member which has followed others since',
    observation: former({
      postgres: given.stopped('in archive recovery', {
        control: given.known(
          given.control({ state: 'in archive recovery', minRecoveryEndTimeline: 2 }),
        ),
      }),
      peers: [given.silent('n2')],
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'promoted by that key it would leave out what only the last leader has',
  },
  {
    given: 'a restarted leader that is still replaying, elected after one that never promoted',
    observation: former({
      cluster: given.known(given.cluster(claims([1, 'n1'], [2, 'n2'], [3, 'n1']))),
      postgres: given.running(given.standbySql('n2')),
      peers: [given.peer('n2', 5000, { timeline: 2, claimed: 3 })],
      memory: given.memory({
        formerLeaseIds: ['lease-n1'],
        promotionAsked: { pid: 100, startTicks: 1 },
      }),
    }),
    rule: 'lead.take-over',
    steps: ['takeOver'],
    because: 'no member was elected since, and PostgreSQL may accept writes at any moment',
  },
  {
    given: 'the same with a peer that was promoted manually',
    observation: former({
      peers: [given.peer('n2', 9000, { timeline: 2, claimed: 1 })],
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because:
      'it looks like a standby that followed a leader there, but the race ignores it (field D44)',
  },
  {
    given: 'a primary before its deadline, and a restored key of an earlier leader',
    observation: given.replica({
      postgres: given.running(given.primarySql()),
      lease: given.ownLease('n2', { deadline: given.NOW + 5000 }),
      memory: restored({ past: [BACKUP_KEY] }),
    }),
    rule: 'follow.backup-key',
    steps: ['dropLeaderKey'],
    because: 'it is the present leader, whatever the backup says',
  },
  {
    given: 'the same after its deadline',
    observation: given.replica({
      postgres: given.running(given.primarySql()),
      lease: given.ownLease('n2', { deadline: given.NOW - 1 }),
      memory: restored({ past: [BACKUP_KEY] }),
    }),
    rule: 'follow.demote',
    steps: [stops('immediate')],
    because: 'no lease, no writes (S1)',
  },
  {
    given: 'a primary before its deadline whose daemon never saw the leader in the backup',
    observation: given.replica({
      cluster: given.known(given.cluster(claims([1, 'n1'], [2, 'n2']))),
      postgres: given.running(given.primarySql({ timeline: 2 })),
      lease: given.ownLease('n2', { deadline: given.NOW + 5000 }),
      memory: restored({ leader: 'n2' }),
    }),
    rule: 'follow.backup-key',
    steps: ['dropLeaderKey'],
    because: 'it was elected after that one, and its clients need not notice anything',
  },
  {
    given: 'a free key in an etcd that was just replaced, and no response from the last leader',
    observation: given.contender({ memory: restored() }),
    rule: 'campaign.new-store',
    steps: [],
    because:
      'it may accept writes until its lease would have expired, and etcd has no record of that lease',
  },
  {
    given: 'the same when all say that they are standbys, the last leader too',
    observation: given.contender({
      memory: restored(),
      peers: [given.peer('n1', 5000), given.peer('n3', 5000)],
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'there is no member left to wait for',
  },
  {
    given: 'the same on a member whose PostgreSQL is stopped',
    observation: given.contender({
      postgres: given.stopped('shut down in recovery'),
      memory: restored(),
    }),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'it may have the most WAL, and can report that once it is up',
  },
  {
    given: 'a member whose PostgreSQL is stopped, and no lease yet',
    observation: given.contender({
      postgres: given.stopped('shut down in recovery'),
      lease: given.ownLease('n2', { leaseId: null }),
    }),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'the other members rely on its report in the meantime',
  },
  {
    given: 'a member that says it is a standby, and holds a proven lease: it is being promoted',
    observation: given.contender({
      memory: restored(),
      peers: [given.peer('n1', 5000), { ...given.peer('n3', 5000), told: { leadsMs: 500 } }],
    }),
    rule: 'campaign.new-store',
    steps: [],
    because: 'all keys were deleted right after its election',
  },
  {
    given:
      'a daemon that has just started, and a peer that saw an etcd reset while another member led',
    observation: given.contender({
      peers: [{ ...given.peer('n3', 5000), told: { newStore: { ms: 500, leader: 'n1' } } }],
    }),
    rule: 'campaign.new-store',
    steps: [],
    because: 'the PostgreSQL of n1 keeps running until its lease ends',
  },
  {
    given: 'the same without an etcd reset',
    observation: given.contender({
      peers: [{ ...given.peer('n3', 5000), told: { leadsMs: 500 } }],
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'it takes writes at any moment',
  },
  {
    given: 'an emptied etcd, and a member whose PostgreSQL is stopped',
    observation: given.contender({
      cluster: given.known(given.leaderless({ initialize: { kind: 'absent' } })),
      postgres: given.stopped('shut down in recovery'),
      memory: restored(),
    }),
    rule: 'campaign.new-store',
    steps: [],
    because: 'a standby waits there for its primary, after each start of its daemon as well',
  },
  {
    given: 'a peer that knows of a later timeline than etcd, with its PostgreSQL not up',
    observation: given.contender({ peers: [{ ...given.silent('n3'), told: { claimed: 2 } }] }),
    rule: 'campaign.outdated-read',
    steps: [],
    because: 'it was elected after what the backup knows, and may have been written to',
  },
  {
    given: 'the same after five seconds',
    observation: given.contender({
      peers: [{ ...given.silent('n3'), told: { claimed: 2 } }],
      memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - 5001 }),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
    because: 'a server that does not come back must not block the election',
  },
  {
    given: 'a member that was elected for its timeline, which etcd has lost',
    observation: given.contender({
      postgres: given.running(given.standbySql('n1', { timeline: 2 })),
      cluster: given.known(
        given.cluster({
          ...claims([1, 'n1']),
          leader: null,
          members: [given.member('n2'), given.member('n3', { timeline: 1 })],
        }),
      ),
      memory: given.memory({
        lastRole: 'primary',
        promotedHere: [2],
        leaderlessSince: given.NOW - 100,
      }),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
    because: 'it was not promoted manually',
  },
  {
    given: 'a member on a timeline that the backup lacks and that a peer has seen reserved',
    observation: given.contender({ peers: [given.peer('n3', 4000, { timeline: 2, claimed: 2 })] }),
    rule: 'campaign.race',
    steps: [],
    because: 'it has what was written since',
  },
  {
    given:
      'a member that /sync of the backup names, and a later one that another has seen does not',
    observation: synchronous(['n2'], ['n3']),
    rule: 'campaign.race',
    steps: [],
    because: 'it lacks what was acknowledged since',
  },
  {
    given: 'a member that only the later one names',
    observation: synchronous(['n3'], ['n2']),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)],
    because: 'it has all acknowledged commits',
  },
];
itDecides(cases);

it('a timeline that a peer has seen reserved is not reused', () => {
  const seen = given.contender({ peers: [given.peer('n3', 4000, { claimed: 4 })] });
  expect(decide(seen).steps[0]).toMatchObject({ do: 'campaign', claim: 5 });
});

it('a leader writes /sync again if etcd has lost the last value', () => {
  const sync = { leader: 'n1', standbys: ['n2'], quorum: 0 };
  const seen = given.leader({
    settings: given.settings({ synchronousMode: 'on' }),
    cluster: given.known(given.cluster({ sync: { ...sync, modRevision: 4, former: 9 } })),
  });
  const write = { do: 'writeSync', content: { ...sync, standbys: [] }, modRevision: 4 };
  expect(decide(seen).steps).toContainEqual(write);
});
