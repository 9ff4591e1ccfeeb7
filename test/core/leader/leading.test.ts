import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Observation } from '../../../src/core/model/model.ts';
import {
  type Case,
  itDecides,
  promotesTo,
  startsPrimary,
  stops,
  switchesOverTo,
} from '../decisions.ts';
import * as given from '../observations.ts';

/** A primary that another daemon, or Patroni, managed until a moment ago. */
const inherited = (change: Partial<Observation>): Observation =>
  given.leader({ lease: given.ownLease('new', { deadline: given.NOW - 5000 }), ...change });

const cases: readonly Case[] = [
  {
    given: 'a healthy leader',
    observation: given.leader(),
    rule: 'lead.steady',
    steps: [],
    because: 'there is nothing to do',
  },
  {
    given: 'a new member without a slot',
    observation: given.leader({
      cluster: given.known(
        given.cluster({ members: [...given.cluster().members, given.member('n-4.x')] }),
      ),
    }),
    rule: 'lead.steady',
    steps: ['slots'],
    because: 'its slot is made before its standby starts',
  },
  {
    given: 'an emptied /initialize and /config',
    observation: given.leader({
      cluster: given.known(
        given.cluster({ initialize: { kind: 'absent' }, config: { kind: 'absent' } }),
      ),
    }),
    rule: 'lead.steady',
    steps: ['writeInitialize', 'writeConfig'],
    because: 'only the leader restores them (D20)',
  },
  {
    given: 'a /history that was removed after it had been written',
    observation: given.leader({
      postgres: given.running(given.primarySql({ timeline: 2 })),
      cluster: given.known(given.cluster({ history: null })),
      memory: given.memory({ lastRole: 'primary', historyWrittenFor: 2 }),
    }),
    rule: 'lead.steady',
    steps: ['writeHistory'],
    because: 'patronictl remove deletes it, and the history files still have its content',
  },
  {
    given: 'a dead postmaster and a confirmed lease',
    observation: given.leader({ postgres: given.stopped('in production') }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'no other member can have written, so the same timeline goes on',
  },
  {
    given: 'a dead postmaster and a lease that is nearly over',
    observation: given.leader({
      postgres: given.stopped('in production'),
      lease: given.leaderLease({ deadline: given.NOW + 500 }),
    }),
    rule: 'lead.unproven',
    steps: [],
    because: 'a start as primary must not outlive the lease (S1)',
  },
  {
    given: 'a server that has been down for longer than primary_start_timeout',
    observation: given.leader({
      postgres: given.stopped('in production'),
      memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 300_001 }),
    }),
    rule: 'lead.give-up',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'another member can serve',
  },
  {
    given: 'a server that failed to start',
    observation: given.leader({
      postgres: given.stopped('in production'),
      memory: given.memory({
        lastRole: 'primary',
        primaryDownSince: given.NOW - 100,
        failures: [{ kind: 'start', at: given.NOW - 10, why: 'PANIC' }],
      }),
    }),
    rule: 'lead.give-up',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'a start that failed is not repeated while another member can lead (D69)',
  },
  {
    given: 'a server that failed to start, and no other member',
    observation: given.leader({
      cluster: given.known(given.cluster({ members: [given.member('n1')] })),
      postgres: given.stopped('in production'),
      memory: given.memory({
        lastRole: 'primary',
        primaryDownSince: given.NOW - 100,
        failures: [{ kind: 'start', at: given.NOW - 10, why: 'PANIC' }],
      }),
    }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'there is nobody to give the lease to',
  },
  {
    given: 'D67: a data directory that cannot be read any more',
    observation: given.leader({
      postgres: given.stopped('in production', {
        dataDirectory: { kind: 'unreadable', why: 'EIO' },
        control: given.unknown('EIO'),
      }),
      memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 6000 }),
    }),
    rule: 'lead.unreadable',
    steps: ['killEverything', 'resign'],
    because: 'it will not be started from, and another member can serve (F2)',
  },
  {
    given: 'D11: a stop that does not finish on a disk that hangs',
    observation: given.leader({
      postgres: given.running(given.primarySql(), {
        sql: given.unknown('no answer'),
        ready: 'no answer',
      }),
      job: {
        ...given.ended('stop', true, 'immediate'),
        outcome: null,
        startedAt: given.NOW - 60_000,
      },
      memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 331_000 }),
    }),
    rule: 'lead.stuck',
    steps: ['killEverything', 'resign'],
    because: 'SIGKILL pending on everything allows the release (S1)',
  },
  {
    given: 'a switchover that no member caught up with, and primary_start_timeout 0',
    observation: given.leader({
      settings: given.settings({ primaryStartTimeoutMs: 0 }),
      postgres: given.stopped('shut down', { standbySignal: true }),
      job: given.ended('handover', false, '', 'nobody caught up'),
      memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 10_000 }),
    }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'a planned stop that ended in nothing loses nothing (F4)',
  },
  {
    given: 'a fast stop that hangs',
    observation: given.leader({
      postgres: given.running(given.primarySql(), {
        sql: given.unknown('57P03'),
        ready: 'rejecting',
      }),
      job: {
        ...given.ended('handover', false, '', 'did not stop in 60000 ms'),
        stoppingSince: given.NOW - 60_000,
      },
      memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 60_000 }),
    }),
    rule: 'lead.wait-for-server',
    steps: [stops('immediate')],
    because: 'nothing else would end it',
  },
  {
    given: 'SIGTERM after a switchover that no member caught up with',
    observation: given.leader({
      stopping: true,
      postgres: given.stopped('shut down', { standbySignal: true }),
      job: given.ended('handover', false, '', 'nobody caught up'),
    }),
    rule: 'leave.stopped',
    steps: [{ do: 'exit', code: 0 }],
    because: 'the lease is left to run out, so that this member can come back first (F4)',
  },
  {
    given: 'D6: the key is held, but no renewal was ever confirmed',
    observation: given.leader({
      postgres: given.running(given.standbySql()),
      lease: given.leaderLease({ deadline: null }),
    }),
    rule: 'lead.unproven',
    steps: [],
    because: 'a key that was set by an update that failed is no authority to promote',
  },
  {
    given: 'a standby that holds the key with its timeline reservation',
    observation: given.leader({
      postgres: given.running(given.standbySql('n3')),
      cluster: given.known(
        given.cluster({
          timelines: {
            claims: [
              [1, 'n3'],
              [2, 'n1'],
            ],
            modRevision: 9,
          },
        }),
      ),
    }),
    rule: 'lead.promote',
    steps: [promotesTo(2)],
    because: 'it reserved timeline 2 with the key',
  },
  {
    given: 'a standby that holds the key, and whose timeline reservation was overtaken',
    observation: given.leader({
      postgres: given.running(given.standbySql('n3')),
      cluster: given.known(
        given.cluster({
          timelines: {
            claims: [
              [2, 'n1'],
              [3, 'n3'],
            ],
            modRevision: 9,
          },
        }),
      ),
    }),
    rule: 'lead.promote',
    steps: [{ do: 'claim', claim: 4 }, promotesTo(4)],
    because: 'a timeline is never used twice (S6)',
  },
  {
    given: 'the key of a previous run',
    observation: given.leader({
      lease: given.ownLease('new'),
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.take-over',
    steps: ['takeOver'],
    because: 'an adopted PostgreSQL goes on without an outage',
  },
  {
    given: 'D3: our name on the key, under a lease that was never ours',
    observation: given.leader({
      lease: given.ownLease('new'),
      postgres: given.running(given.standbySql()),
    }),
    rule: 'lead.foreign-lease',
    steps: [],
    because: "a second daemon of this name must not take the first one's key",
  },
  {
    given: 'a running primary, our name on the key, and a lease that nobody renews any more',
    observation: inherited({ vanishedLeaseMs: given.known(10_000) }),
    rule: 'lead.take-over',
    steps: ['takeOver'],
    because: 'the previous Patroni or daemon is gone',
  },
  {
    given: 'D3: the same, while somebody renews it',
    observation: inherited({ vanishedLeaseMs: given.known(11_000) }),
    rule: 'lead.foreign-lease',
    steps: [stops('immediate')],
    because: 'the deadline has passed, and a second daemon of this name may lead',
  },
  {
    given: 'D69: the third crash within five minutes',
    observation: given.leader({
      postgres: given.stopped('in production'),
      memory: given.memory({
        lastRole: 'primary',
        crashes: [given.NOW - 200_000, given.NOW - 100_000, given.NOW - 10],
      }),
    }),
    rule: 'lead.crash-loop',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'another member can serve',
  },
  {
    given: 'three crashes, one of them long ago',
    observation: given.leader({
      postgres: given.stopped('in production'),
      memory: given.memory({
        lastRole: 'primary',
        crashes: [given.NOW - 400_000, given.NOW - 100_000, given.NOW - 10],
      }),
    }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'that is no loop',
  },
  {
    given: 'a crash loop, and no other member',
    observation: given.leader({
      cluster: given.known(given.cluster({ members: [given.member('n1')] })),
      postgres: given.stopped('in production'),
      memory: given.memory({
        lastRole: 'primary',
        crashes: [given.NOW - 30, given.NOW - 20, given.NOW - 10],
      }),
    }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'there is nobody to give the lease to',
  },
  {
    given: 'a restart that did not bring the primary back in time',
    observation: given.leader({
      postgres: given.running(given.primarySql(), {
        sql: given.unknown('57P03'),
        ready: 'rejecting',
        standbySignal: false,
      }),
      memory: given.memory({
        lastRole: 'primary',
        primaryDownSince: given.NOW - 100,
        failures: [{ kind: 'restart', at: given.NOW - 10, why: 'not up after 1000 ms' }],
      }),
    }),
    rule: 'lead.give-up',
    steps: [stops('immediate')],
    because: 'its timeout counts as the start timeout: it is stopped, then the key is released',
  },
  {
    given: 'D9: asynchronous, and no standby streams any more, while everybody sees etcd',
    observation: given.leader({ postgres: given.running(given.primarySql({ walSenders: [] })) }),
    rule: 'lead.steady',
    steps: [],
    because: 'the lease is confirmed, and clients are served: no other member may lead',
  },
  {
    given: 'SIGTERM',
    observation: given.leader({ stopping: true }),
    rule: 'leave.hand-over',
    steps: [switchesOverTo(['n2', 'n3'])],
    because: 'the leader key is released, not left to run out',
  },
  {
    given: 'SIGTERM in pause',
    observation: given.leader({ stopping: true, settings: given.settings({ paused: true }) }),
    rule: 'leave.paused',
    steps: [{ do: 'exit', code: 0 }],
    because: 'PostgreSQL and the key stay as they are',
  },
  {
    given: 'etcd that cannot be read, before the deadline',
    observation: given.leader({ cluster: given.unknown('no endpoint answers') }),
    rule: 'blind.primary',
    steps: [],
    because: 'the lease was confirmed until then',
  },
  {
    given: 'D8: etcd that cannot be read, after the deadline',
    observation: given.leader({
      cluster: given.unknown('no endpoint answers'),
      lease: given.leaderLease({ deadline: given.NOW - 1 }),
    }),
    rule: 'blind.demote',
    steps: [stops('immediate')],
    because: "the lease may be another's by now",
  },
  {
    given: 'an empty data directory under the leader',
    observation: given.leader({ postgres: given.emptyDirectory() }),
    rule: 'join.lost-directory',
    steps: ['killEverything', 'resign'],
    because: 'nobody can be served',
  },
];

describe('the leader', () => {
  itDecides(cases);

  it('stops at once when another member holds the lease', () => {
    const observation = given.leader({
      cluster: given.known(
        given.cluster({ leader: { name: 'n2', leaseId: 'x', createRevision: 9, modRevision: 9 } }),
      ),
    });
    expect(decide(observation).steps).toEqual([
      { do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } },
    ]);
  });
});
