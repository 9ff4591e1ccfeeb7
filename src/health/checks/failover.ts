/** Whether the cluster has a leader, and a standby that could replace it. */

import { serviceCommand, sudo } from '../../base/system-commands.ts';
import { NOT_PROMOTABLE } from '../../core/model/promotion-obstacle.ts';
import { parseTags } from '../../core/model/tags.ts';
import { WAL_REMOVED } from '../../core/replica/standby-state.ts';
import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';
import { COMMITS_WAIT, NO_REMOTE_STREAM, NO_REPORT_YET } from '../../protocol/problem-texts.ts';
import {
  type Facts,
  type Finding,
  lacksCandidate,
  leaderOf,
  mayBePrimary,
  need,
  problemsOf,
  type Results,
  type Step,
  step,
  whySilent,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { checkIsolation } from '../isolation.ts';
import { askWhy, editLocalFile, psql, removeMember, tenurectl, withOptions } from '../remedies.ts';
import { checkCopies } from './copies.ts';
import { checkRefusals, failedLoginOf, replaceData } from './refusals.ts';
import { checkTakeover } from './takeover.ts';
import { checkZones } from './zones.ts';

export const FAILOVER_FINDINGS: FindingKinds = {
  'failover.degraded-primary': { passes: 'always', needs: 'primary', endangersFailover: false },
  'failover.api-unreachable': { causedBy: 'machine-away' },
  'failover.check-refused': { causedBy: 'server-away' },
  'failover.cluster-unreadable': { cluster: true },
  'failover.commits-wait': { needs: 'primary', stopsWrites: 'wait' },
  'failover.degraded-standby': { passes: 'always', causedBy: 'server-away', hasGaps: true },
  'failover.disk-hangs': { stopsWrites: 'wait', endangersFailover: false },
  'failover.drained': { causedBy: 'machine-away' },
  'failover.fault-follows-role': { needs: 'primary', endangersFailover: false },
  'failover.flapping-link': {},
  'failover.isolated': { causedBy: 'machine-away' },
  'failover.lagging': { passes: 'always', causedBy: 'server-away', needs: 'primary' },
  'failover.logins-fail': { isRequest: true, passesWhileSlow: true },
  'failover.member-down': { causedBy: 'server-away' },
  'failover.no-access': { cluster: true },
  'failover.no-candidate': {
    cluster: true,
    passes: 'under-load',
    passesWhileSlow: true,
    causedBy: 'fewer-standbys',
    needs: 'whole-check',
  },
  'failover.no-daemon': { cluster: true },
  'failover.no-hang-timeout': { cluster: true },
  'failover.no-leader': { cluster: true, needs: 'whole-check', stopsWrites: 'fail' },
  'failover.no-member-key': { causedBy: 'machine-away' },
  'failover.no-primary': { cluster: true, stopsWrites: 'fail' },
  'failover.no-remote-stream': { needs: 'primary' },
  'failover.no-standby-timeout': { cluster: true },
  'failover.no-synchronous-standby': {
    cluster: true,
    passes: 'at-a-start',
    needs: 'primary',
    stopsWrites: 'wait',
  },
  'failover.no-takeover': {
    cluster: true,
    passes: 'under-load',
    passesWhileSlow: true,
    causedBy: 'fewer-standbys',
  },
  'failover.not-demoted': { needs: 'primary' },
  'failover.not-promotable': { endangersFailover: false },
  'failover.not-streaming': { passesWhileSlow: true, causedBy: 'server-away' },
  'failover.paused': { cluster: true },
  'failover.replay-paused': { needs: 'primary' },
  'failover.restore-open': { cluster: true, openStep: 'A restore in place is open' },
  'failover.several-primaries': { cluster: true },
  'failover.short-standby-timeout': { cluster: true },
  'failover.single-copy': {
    cluster: true,
    passes: 'at-a-start',
    causedBy: 'no-standby',
    needs: 'primary',
    statesSince: true,
  },
  'failover.slow': { cluster: true, passes: 'always' },
  'failover.unfinished-maintenance': { cluster: true },
  'failover.upgrade-open': { cluster: true, openStep: 'A major upgrade is open' },
  'failover.wal-gone': {},
  'failover.zone-asynchronous': { cluster: true },
  'failover.zone-missing': { endangersFailover: false },
  'failover.zone-no-candidate': { cluster: true, causedBy: 'fewer-standbys', needs: 'primary' },
  'failover.zone-unprotected': {
    cluster: true,
    causedBy: 'fewer-standbys',
    needs: 'primary',
    endangersFailover: false,
  },
};

const NO_ACCESS: Finding = {
  id: 'failover.no-access',
  severity: 'error',
  member: null,
  problem: 'The members deny tenurectl both their status and their diagnostics.',
  impact: 'Nothing is known about PostgreSQL.',
  remedy: [step('Run tenurectl doctor on a database machine, or set ctl.token to an API token.')],
};

function* checkReadable(facts: Facts): Results {
  if (facts.members.length === 0 && !facts.leader.known)
    yield {
      id: 'failover.cluster-unreadable',
      severity: 'error',
      member: null,
      problem: `The members cannot be listed: ${facts.leader.why}`,
      impact: 'Nothing is known about the cluster.',
      remedy: [step('Run tenurectl on a member, with the configuration file of its daemon.')],
    };
  if (facts.members.length > 0 && facts.members.every(({ unreachable }) => unreachable))
    yield {
      id: 'failover.no-daemon',
      severity: 'error',
      member: null,
      problem: 'The REST API of no member can be reached.',
      impact: 'If the daemons are down, there is no failover.',
      remedy: [step('Start the daemons, or run tenurectl from a machine that reaches them.')],
    };
  if (!facts.status.known && facts.members.some(({ refused }) => refused)) yield NO_ACCESS;
}

export function* checkFailover(facts: Facts): Results {
  yield* checkReadable(facts);
  if (facts.leader.known && facts.leader.value === null)
    yield {
      id: 'failover.no-leader',
      severity: 'error',
      member: null,
      problem: 'No member holds the leader key.',
      impact: 'Load balancers have no primary to send writes to.',
      remedy: [
        askWhy(facts),
        step('If no member has usable data, restore a backup; see docs/recovery/new-cluster.md.'),
      ],
    };
  // The cluster status may be from before a daemon stopped answering.
  for (const { name, diagnostics, unreachable } of facts.members)
    if (unreachable) yield* need(name, diagnostics);
  const status = yield* need(null, facts.status);
  if (status === null) return;
  yield* checkIsolation(facts);
  yield* checkCopies(facts, status);
  for (const member of status.members) {
    if (member.drained) yield leftDrained(facts, member);
    if (member.drained && member.name !== leaderOf(facts)) continue;
    if (isUnreported(member)) yield { member: member.name, reason: NO_REPORT_YET };
    else yield* checkMember(facts, member);
  }
  if (status.procedure?.running === false) yield unfinished(facts, status.procedure);
  yield* checkPromotable(facts, status);
  if (status.upgrade !== undefined) yield openUpgrade(facts, status.upgrade);
  if (status.restore !== undefined) yield openRestore(facts, status.restore);
  yield* checkZones(facts, status.members);
  // The check of the sites names the cause.
  for (const { name } of status.members)
    if (status.problems.includes(`${name}: ${NO_REMOTE_STREAM}`))
      yield {
        id: 'failover.no-remote-stream',
        severity: 'error',
        member: name,
        problem: `${name}: ${NO_REMOTE_STREAM}.`,
        impact:
          'The standby cluster falls behind, and promoting it loses the commits that it lacks.',
        remedy: [
          step('Check host, port and primary_slot_name in standby_cluster.'),
          askWhy(facts, name),
        ],
      };
  yield* checkTakeover(facts, status);
  if (status.paused) {
    yield {
      id: 'failover.paused',
      severity: 'warning',
      member: null,
      problem: 'The cluster is paused.',
      impact: 'There is no automatic failover.',
      remedy: [step('When the maintenance is over', tenurectl(facts, 'resume'))],
    };
    yield {
      member: null,
      reason: 'failover candidates are not determined while the cluster is paused',
    };
  } else if (!status.etcd.reachable)
    yield { member: null, reason: 'failover candidates are unknown without etcd' };
  else if (lacksCandidate(facts, status) && !status.members.some(isUnreported))
    yield noCandidate(facts, status);
}

/** No check of it has failed, so it may well be a healthy candidate. */
function isUnreported({ stale }: MemberStatus): boolean {
  return stale === NO_REPORT_YET;
}

/** An operator token can write the record, so its command is offered for pasting only without shell syntax. */
const PLAIN_COMMAND = /^tenurectl(?: (?:[\w@%+=:,./-]+|'[^'\p{Cc}]*'))+$/u;

function unfinished(
  facts: Facts,
  { title, progress, command }: NonNullable<ClusterStatus['procedure']>,
): Finding {
  return {
    id: 'failover.unfinished-maintenance',
    severity: 'warning',
    member: null,
    problem: `${title}: not finished (last message: ${progress}).`,
    impact: 'The members stay as its last step has left them.',
    remedy: [
      PLAIN_COMMAND.test(command)
        ? step('Continue it', withOptions(facts, command))
        : step(`Continue it with: ${command}`),
    ],
  };
}

function* checkPromotable(facts: Facts, { members, problems }: ClusterStatus): Results {
  for (const { name } of members) {
    const problem = problems.find((one) => one.startsWith(`${name}: ${NOT_PROMOTABLE}`));
    if (problem !== undefined && !failedLoginOf(facts, name)?.broken)
      yield {
        id: 'failover.not-promotable',
        severity: 'error',
        member: name,
        problem: `${problem}.`,
        impact: 'It is no candidate in a failover.',
        remedy: [
          step(`Check the free space and the health of the data and WAL disks of ${name}.`),
          askWhy(facts, name),
        ],
      };
  }
}

function openUpgrade(facts: Facts, { text }: NonNullable<ClusterStatus['upgrade']>): Finding {
  return {
    id: 'failover.upgrade-open',
    severity: 'warning',
    member: null,
    problem: `A major upgrade is open: ${text}.`,
    impact:
      'A standby cannot take over until it is cloned. The kept data take up space, and no backup expires.',
    remedy: [
      step(
        'When the kept data are no longer needed',
        tenurectl(facts, 'upgrade', [], ['--finish']),
      ),
    ],
  };
}

function openRestore(
  facts: Facts,
  { phase, text }: NonNullable<ClusterStatus['restore']>,
): Finding {
  const ending = phase === 'switched' ? '--finish' : '--cancel';
  return {
    id: 'failover.restore-open',
    severity: 'warning',
    member: null,
    problem: `A restore in place is open: ${text}.`,
    impact: 'A second copy of the data takes up space, and retention removes no backups.',
    remedy: [
      step(
        'When that copy is no longer needed',
        tenurectl(facts, 'backup restore', [], ['--in-place', ending]),
      ),
    ],
  };
}

function leftDrained(facts: Facts, { name, drained }: MemberStatus): Finding {
  return {
    id: 'failover.drained',
    severity: 'warning',
    member: name,
    problem: `${name} is drained${drained?.since ? `, since ${drained.since}` : ''}.`,
    impact: 'It serves no reads, confirms no commits, and is never promoted.',
    remedy: [step('When its maintenance is over', tenurectl(facts, 'undrain', [name]))],
  };
}

function* checkMember(facts: Facts, member: MemberStatus): Results {
  const { name, server, stale, state, replication, tags, decisions } = member;
  for (const cause of problemsOf(facts, name, COMMITS_WAIT)) yield commitsWait(facts, name, cause);
  const leader = leaderOf(facts);
  yield* checkRefusals(facts, name);
  if (failedLoginOf(facts, name)?.damaged) return;
  if (replication?.replayPaused) yield replayPaused(facts, name);
  if (member.runs) yield apiUnreachable(facts, member);
  else if (server === null)
    yield {
      id: 'failover.member-down',
      severity: name === leader ? 'error' : 'warning',
      member: name,
      problem: `${name} is not available: ${stale ?? state}`,
      impact:
        name === leader
          ? 'The leader may not be accepting writes.'
          : 'It serves no reads, and cannot take over from the primary.',
      remedy:
        whySilent(facts, name) === null
          ? [
              askWhy(facts, name),
              ...(failsToStart(state) && name !== leader ? replaceData(facts, name) : []),
            ]
          : forSilentDaemon(facts, name),
    };
  else if (name !== leader && decisions[0]?.why.includes(WAL_REMOVED)) yield walGone(facts, name);
  else if (
    leader !== null &&
    name !== leader &&
    state !== 'streaming' &&
    !replication?.upstream &&
    !parseTags(tags).nostream &&
    // The status has this fault too, unless the standby only waits for its delay.
    !(parseTags(tags).nofailover && decisions[0]?.rule === 'follow.replaying')
  )
    yield {
      id: 'failover.not-streaming',
      severity: 'warning',
      member: name,
      problem: `${name} is not streaming WAL (state: ${state}).`,
      impact: 'It falls behind, and a failover to it loses the commits that it lacks.',
      remedy: [askWhy(facts, name)],
    };
}

/** A standby that lacks WAL for a consistent state keeps starting, and one with other damage keeps exiting. */
const failsToStart = (state: string): boolean =>
  ['starting', 'start failed', 'restart failed', 'crashed'].includes(state);

function apiUnreachable(facts: Facts, { name, stale, apiUrl }: MemberStatus): Finding {
  const from = facts.status.known ? facts.status.value.source : 'another member';
  const address = URL.parse(apiUrl ?? '')?.host ?? 'its REST API';
  return {
    id: 'failover.api-unreachable',
    severity: 'warning',
    member: name,
    problem: `The daemon and PostgreSQL run on ${name}, but ${from} cannot reach that daemon: ${stale}`,
    impact: `A load balancer that cannot check ${name} sends it no clients, and an election may have to do without its answer.`,
    remedy: [
      step(
        `Let the other machines connect to ${address}. Check the firewall of ${name}, and restapi.listen.`,
      ),
    ],
  };
}

function forSilentDaemon(facts: Facts, name: string): Step[] {
  const start = `Check that ${name} is switched on and reachable, and start its daemon if that is not running`;
  return [
    facts.services ? step(start, sudo(serviceCommand('start', 'tenure@main'))) : step(`${start}.`),
    askWhy(facts),
    ...(name === leaderOf(facts) ? [] : [removeMember(facts, name)]),
  ];
}

function commitsWait(facts: Facts, name: string, cause: string): Finding {
  const sessions =
    "SELECT pid, backend_type, wait_event, xact_start, query FROM pg_stat_activity WHERE xact_start IS NOT NULL OR backend_type IN ('startup', 'walreceiver') ORDER BY xact_start";
  return {
    id: 'failover.commits-wait',
    severity: 'error',
    member: name,
    problem: `Commits wait for ${name}: ${cause}.`,
    impact: 'Applications cannot finish a write until a synchronous standby confirms it.',
    remedy: [
      step(
        'See what the standby waits for; pg_terminate_backend(pid) ends a transaction that blocks its replay',
        psql(facts, name, [sessions]),
      ),
    ],
  };
}

function replayPaused(facts: Facts, name: string): Finding {
  return {
    id: 'failover.replay-paused',
    severity: 'warning',
    member: name,
    problem: `WAL replay is paused on ${name}.`,
    impact:
      'Its reads are old, the WAL that it receives fills its disk, and its promotion has to wait for the replay.',
    remedy: [
      step(
        `If ${name} was paused to copy deleted rows back, finish that first, because the replay deletes them there too.`,
      ),
      step(
        'When nobody needs its present data, resume the replay',
        psql(facts, name, ['SELECT pg_wal_replay_resume()']),
      ),
    ],
  };
}

function walGone(facts: Facts, name: string): Finding {
  return {
    id: 'failover.wal-gone',
    severity: 'error',
    member: name,
    problem: `The leader has removed the WAL that ${name} needs next.`,
    impact: 'It cannot catch up or take over, and load balancers send it no reads.',
    remedy: [
      step(
        'Unless restore_command can deliver that WAL, clone it again',
        tenurectl(facts, 'reinit', [name]),
      ),
      step('To keep WAL for longer, raise member_slots_ttl or max_slot_wal_keep_size.'),
    ],
  };
}

function noCandidate(facts: Facts, { members, upgrade }: ClusterStatus): Finding {
  const standbys = members.filter(({ promotion }) => promotion !== null);
  const reasons = standbys.map(({ name, promotion }) => `${name}: ${promotion?.reason}`);
  const tagged = standbys.find(({ name, drained }) => !drained && !mayBePrimary(facts, name));
  const remedy =
    standbys.length === 0
      ? [
          step(
            facts.services
              ? 'Add a machine with tenurectl join-token create and tenurectl join, and follow its clone'
              : 'Start a daemon with the same scope on another machine, and follow its clone',
            tenurectl(facts, 'list', [], ['-W']),
          ),
        ]
      : [askWhy(facts)];
  if (upgrade !== undefined)
    remedy.unshift(step(`Wait until a standby is cloned. ${upgrade.text}`));
  for (const { name, drained } of standbys)
    if (drained) remedy.push(step(`End the drain of ${name}`, tenurectl(facts, 'undrain', [name])));
  if (tagged)
    remedy.push(
      editLocalFile(
        facts,
        tagged.name,
        'remove the tags nofailover and failover_priority if it may be promoted',
      ),
    );
  return {
    id: 'failover.no-candidate',
    severity: 'error',
    member: null,
    problem: `No standby could be promoted now (${reasons.join('; ') || 'there is none'}).`,
    impact: 'If the primary is lost now, no member can take over, and the writes stop.',
    remedy,
  };
}
