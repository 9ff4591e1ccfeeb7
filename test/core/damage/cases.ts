import type { Damage, DamageReport } from '../../../src/core/model/damage.ts';
import type { ClusterView, Member, Observation } from '../../../src/core/model/model.ts';
import { type Case, promotesTo, stops, switchesOverTo } from '../decisions.ts';
import {
  cluster,
  contender,
  emptyDirectory,
  known,
  leader,
  leaderless,
  member,
  memory,
  NOW,
  peer,
  plainTags,
  replica,
  running,
  settings,
  silent,
  standbySql,
  stopped,
  upstream,
} from '../observations.ts';

const damage: Damage = {
  id: 'd1',
  places: [{ file: 'base/5/16384', block: 3 }],
  incarnation: 'i1',
};
const DAMAGED = { damage };
const REPAIRABLE = { damage: { ...damage, repairsItself: true } } as const;
const CHECKED = { sound: { d1: 'places' } } as const;
const SCANNED = { sound: { d1: 'scan' } } as const;

const reporting = (name: string, report: DamageReport, change: Partial<Member> = {}): Member =>
  member(name, {
    tenure: { version: '0.7.0', incarnation: 'i1', missing: [], ...report },
    ...change,
  });
const view = (
  n1: DamageReport,
  n2: DamageReport,
  n3: DamageReport,
  more: Partial<ClusterView> = {},
) =>
  known(
    cluster({
      members: [reporting('n1', n1, { role: 'primary' }), reporting('n2', n2), reporting('n3', n3)],
      ...more,
    }),
  );
const both = [peer('n2', 5000), peer('n3', 5000)];
const request = (candidate: string, from: string | null = 'n1') => ({
  failover: { leader: from, candidate, scheduledAt: null, modRevision: 50 },
});
const reinitialize = (force: boolean): Partial<Observation> => ({
  request: { do: 'reinitialize', id: 1, force, fromLeader: false },
  upstream: known(upstream()),
});

export const primaryCases = ((): Case[] => {
  const stays = (given: string, because: string, change: Partial<Observation>) => ({
    given,
    observation: leader({ cluster: view(DAMAGED, {}, CHECKED), peers: both, ...change }),
    rule: 'lead.steady',
    steps: [],
    because,
  });
  return [
    {
      given: 'only n3 has found the places sound',
      observation: leader({ cluster: view(DAMAGED, {}, CHECKED), peers: both }),
      rule: 'hand-over.damaged',
      steps: [switchesOverTo(['n3'], 'n3')],
      because: 'n2 may have the same damage',
    },
    stays('no standby has checked the places', 'unknown is not sound', {
      cluster: view(DAMAGED, {}, {}),
    }),
    stays('the check was of other places', 'it says nothing of these', {
      cluster: view(DAMAGED, {}, { sound: { d0: 'scan' } }),
    }),
    stays('the standby has other damage', 'the role would move back and forth', {
      cluster: view(DAMAGED, {}, { ...CHECKED, damage: { ...damage, id: 'd3' } }),
    }),
    stays('the sound standby does not answer', 'it cannot take over', {
      peers: [peer('n2', 5000), silent('n3')],
    }),
    stays('a switchover has just failed', 'each failure restarts the primary', {
      memory: memory({
        lastRole: 'primary',
        historyWrittenFor: 1,
        failedAt: { handover: NOW - 1000 },
      }),
    }),
    {
      given: 'the operator asks for a switchover to a damaged member',
      observation: leader({ cluster: view({}, DAMAGED, {}, request('n2')), peers: both }),
      rule: 'hand-over.refused',
      steps: ['clearFailover'],
      because: 'it would spread its damage',
    },
    {
      given: 'the operator asks for a failover to it',
      observation: leader({ cluster: view({}, DAMAGED, {}, request('n2', null)), peers: both }),
      rule: 'hand-over.requested',
      steps: [switchesOverTo(['n2'], 'n2')],
      because: 'a failover overrides the protections',
    },
  ];
})();

export const raceCases = ((): Case[] => {
  const members = [
    reporting('n2', DAMAGED, { tags: { ...plainTags, failoverPriority: 9 } }),
    reporting('n3', {}),
  ];
  const preferred = settings({ tags: { ...plainTags, failoverPriority: 9 } });
  return [
    {
      given: 'a sound member is behind, and has a lower priority',
      observation: contender({
        cluster: known(leaderless({ members })),
        peers: [peer('n3', 4000)],
        settings: preferred,
      }),
      rule: 'campaign.race',
      steps: [],
      because: 'the sound member fetches the WAL and leads',
    },
    {
      given: 'no other member is left',
      observation: contender({
        cluster: known(leaderless({ members: members.slice(0, 1) })),
        peers: [],
      }),
      rule: 'campaign.race',
      steps: ['campaign', promotesTo(2)],
      because: 'it is the last choice',
    },
  ];
})();

export const repairCases = ((): Case[] => {
  const waits = (given: string, because: string, change: Partial<Observation>) => ({
    given,
    observation: replica({ cluster: view(SCANNED, REPAIRABLE, {}), ...change }),
    rule: 'follow.steady',
    steps: [],
    because,
  });
  return [
    {
      given: 'the leader has passed its scan',
      observation: replica({ cluster: view(SCANNED, REPAIRABLE, {}) }),
      rule: 'follow.repair',
      steps: [stops('fast')],
      because: 'a clone needs a stopped server',
    },
    {
      given: 'the standby has stopped',
      observation: replica({
        cluster: view(SCANNED, REPAIRABLE, {}),
        postgres: stopped('shut down in recovery', { standbySignal: true }),
      }),
      rule: 'follow.repair',
      steps: [
        {
          do: 'startJob',
          job: { kind: 'clone', from: { name: 'n1' }, basebackup: true, oldData: 'damaged' },
        },
      ],
      because: 'the old data stay until the new copy has passed',
    },
    {
      given: 'the standby is in /sync',
      observation: replica({
        settings: settings({ synchronousMode: 'on' }),
        cluster: view(
          SCANNED,
          REPAIRABLE,
          {},
          { sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 9 } },
        ),
      }),
      rule: 'follow.repair',
      steps: ['withdraw'],
      because: 'another standby must hold the commits first',
    },
    waits('the leader has checked only the places', 'it may have other damage', {
      cluster: view(CHECKED, REPAIRABLE, {}),
    }),
    waits('the leader is damaged too', 'no copy is sound', {
      cluster: view({ ...SCANNED, ...DAMAGED }, REPAIRABLE, {}),
    }),
    waits('the clone would delete the old data', 'that is for the operator', {
      cluster: view(SCANNED, DAMAGED, {}),
    }),
    waits('the member key still describes the replaced copy', 'it is not cloned twice', {
      postgres: running(standbySql(), { incarnation: 'i2' }),
    }),
    waits('a clone has just failed', 'the old data keep receiving WAL', {
      memory: memory({ lastRole: 'replica', failedAt: { clone: NOW - 1000 } }),
    }),
    waits('another standby is being cloned', 'the primary would have the only copy', {
      cluster: view(
        {},
        {},
        {},
        {
          members: [
            reporting('n1', SCANNED, { role: 'primary' }),
            reporting('n2', REPAIRABLE),
            reporting('n3', {}, { state: 'creating replica' }),
          ],
        },
      ),
    }),
    waits("another standby's new copy has not passed yet", 'the primary would have the only copy', {
      cluster: view(SCANNED, REPAIRABLE, { damage: { ...damage, id: 'd3', incarnation: 'i0' } }),
    }),
    waits('it is the only standby in strict mode', 'commits would wait for the clone', {
      settings: settings({ synchronousMode: 'on', synchronousModeStrict: true }),
      cluster: view(
        {},
        {},
        {},
        { members: [reporting('n1', SCANNED, { role: 'primary' }), reporting('n2', REPAIRABLE)] },
      ),
    }),
  ];
})();

export const sourceCases = ((): Case[] => {
  return [
    {
      given: 'an empty member and a damaged leader',
      observation: replica({ cluster: view(DAMAGED, {}, {}), postgres: emptyDirectory() }),
      rule: 'join.damaged-source',
      steps: [],
      because: 'the damage would spread',
    },
    {
      given: 'a forced reinitialize of a sound member under a damaged leader',
      observation: replica({ cluster: view(DAMAGED, {}, {}), ...reinitialize(true) }),
      rule: 'join.damaged-source',
      steps: [{ do: 'answer', status: 503, text: 'n1 has damaged data, can not reinitialize' }],
      because: 'it may be the last sound copy',
    },
    {
      given: 'a reinitialize of a damaged member before the leader has passed its scan',
      observation: replica({ cluster: view(CHECKED, DAMAGED, {}), ...reinitialize(false) }),
      rule: 'request.reinitialize',
      steps: [{ do: 'answer', status: 503, why: 'n1 has not passed its scan yet' }],
      because: 'its other pages may be the only sound ones',
    },
    {
      given: 'the same after the scan',
      observation: replica({ cluster: view(SCANNED, DAMAGED, {}), ...reinitialize(false) }),
      rule: 'request.reinitialize',
      steps: [
        { do: 'startJob', job: { kind: 'reinitialize', from: { name: 'n1' }, basebackup: true } },
      ],
      because: 'a backup may have the same damage',
    },
  ];
})();
