/** Whether etcd answers in time and has room for the writes of a failover. */

import { dirname, join } from 'node:path';
import { isImage } from '../../base/container.ts';
import { serviceCommand, sudo } from '../../base/system-commands.ts';
import { SLOW_FSYNC_MS } from '../../core/model/etcd-leader.ts';
import { renewalTimeoutMs } from '../../core/model/timing.ts';
import type { Diagnostics, EtcdEndpointFacts } from '../../protocol/diagnostics.ts';
import { sizeText } from '../../protocol/resources.ts';
import {
  diagnosed,
  type Facts,
  hasOwnEtcd,
  leaderOf,
  need,
  ownTimeout,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { removeMember, shell } from '../remedies.ts';
import { checkOwnEtcd } from './own-etcd.ts';

export const ETCD_FINDINGS: FindingKinds = {
  'etcd.alarm': { cluster: true },
  'etcd.data-lost': { cluster: true },
  'etcd.members-differ': { cluster: true, needs: 'whole-check' },
  'etcd.no-quorum': { cluster: true, passesWhileSlow: true },
  'etcd.quota': { cluster: true },
  'etcd.slow': { passes: 'always' },
  'etcd.slow-disk': { cluster: true },
  'etcd.unreachable': {
    passesWhileSlow: true,
    causedBy: 'machine-away',
    errorIsFault: true,
    subjectIs: 'address',
    isRequest: true,
  },
  'etcd.version': { cluster: true },
  'etcd.voter-down': { cluster: true, passesWhileSlow: true, causedBy: 'machine-away' },
  'etcd.voters': { cluster: true, passes: 'always', workedOnBy: ['member-remove'] },
};

const SLOW_READ_MS = 250;
const QUOTA_SHARE = { warning: 0.8, error: 0.95 } as const;
const REPLACE = step('If etcd is lost for good, see docs/incidents/etcd-down.md.');
const LEASE_IMPACT =
  'A primary that cannot renew its lease is demoted, unless failsafe_mode keeps it running.';

/** The etcd of `init` admits only the certificates of its machines. */
function etcdctl(facts: Facts, url: string, ...words: string[]): string {
  const command = ['etcdctl', `--endpoints=${url}`];
  if (!hasOwnEtcd(facts)) return shell(...command, ...words);
  const file = facts.options[0] === '-c' ? facts.options[1] : undefined;
  const tls = join(file ? dirname(file) : '/etc/tenure', 'tls');
  const login = [`--cacert=${tls}/ca.crt`, `--cert=${tls}/machine.crt`, `--key=${tls}/machine.key`];
  const line = shell(...command, ...login, ...words);
  return file ? line : sudo(line);
}

/** `init` needs only etcd's server. The image has the client too. */
const installEtcdctl = (facts: Facts): Step[] =>
  hasOwnEtcd(facts) && !isImage()
    ? [step("If etcdctl is missing, install Debian's package etcd-client, or etcd on RHEL.")]
    : [];

export function* checkEtcd(facts: Facts): Results {
  yield* checkVoters(facts);
  const members = yield* diagnosed(facts);
  const own = facts.ownEtcd && (yield* need(null, facts.ownEtcd));
  if (own) yield* checkOwnEtcd(own);
  for (const member of members) yield* checkReach(facts, member.etcd, member);
  // The route from this machine matters only where no daemon reports its own.
  if (members.length === 0) yield* checkReach(facts, facts.etcd, null);
  const servers = new Map<string, EtcdEndpointFacts>();
  const alarms = new Map<string, string>();
  const all = [...facts.etcd, ...members.flatMap(({ etcd }) => etcd)];
  let count = 0;
  for (const endpoint of all) {
    if (!endpoint.status.known) continue;
    const { value } = endpoint.status;
    if (!servers.get(value.memberId)?.metrics.known) servers.set(value.memberId, endpoint);
    for (const alarm of value.alarms) if (!alarms.has(alarm)) alarms.set(alarm, endpoint.url);
    count = Math.max(count, value.members);
  }
  const failure = all[0]?.status;
  if (servers.size === 0)
    yield {
      member: null,
      reason: `etcd's size and alarms are unknown${failure?.known === false ? `: ${failure.why}` : ''}`,
    };
  else if (servers.size < count)
    yield {
      member: null,
      reason: `only ${servers.size} of etcd's ${count} members answer at an address in etcd3.hosts`,
    };
  for (const [alarm, url] of alarms)
    yield {
      id: 'etcd.alarm',
      subject: alarm,
      severity: 'error',
      member: null,
      problem: `etcd has raised the alarm ${alarm}.`,
      impact: 'etcd rejects writes, so no failover or switchover is possible.',
      remedy:
        alarm === 'NOSPACE'
          ? [
              ...reclaim(facts, url),
              step('Clear the alarm', etcdctl(facts, url, 'alarm', 'disarm')),
            ]
          : [
              ...installEtcdctl(facts),
              step(
                'Find the affected etcd member, and replace it',
                etcdctl(facts, url, 'alarm', 'list'),
              ),
            ],
    };
  for (const server of servers.values()) yield* checkStorage(facts, server);
  // A member whose disk is very slow may give its metrics, but no status in time.
  const identified = new Set(all.flatMap(({ url, status }) => (status.known ? [url] : [])));
  const others = all.filter(({ url, metrics }) => metrics.known && !identified.has(url));
  for (const server of new Map(others.map((one) => [one.url, one])).values())
    yield* checkStorage(facts, server);
}

const isRunning = (facts: Facts, name: string): boolean =>
  name === leaderOf(facts) || (statusOf(facts, name)?.state ?? 'unknown') !== 'unknown';

function* checkVoters(facts: Facts): Results {
  const { voters = [] } = facts.status.known ? facts.status.value.etcd : {};
  for (const { name, host, healthy, drained } of voters)
    if (healthy === false && !drained)
      yield {
        id: 'etcd.voter-down',
        severity: 'warning',
        member: null,
        subject: name,
        problem: `The etcd voter ${name} (${host}) does not answer, or has no leader.`,
        impact: `etcd needs ${Math.floor(voters.length / 2) + 1} of its ${voters.length} voters. Without them there is no failover.`,
        remedy: hasOwnEtcd(facts)
          ? [
              step(
                `Start or reconnect ${name}. If it runs, restart etcd there`,
                sudo(serviceCommand('restart', 'tenure-etcd')),
              ),
              // A machine whose daemon answers is not gone, and may be the primary.
              ...(isRunning(facts, name) ? [] : [removeMember(facts, name)]),
            ]
          : [step(`Start etcd on ${host}, or replace that member.`)],
      };
}

function* checkReach(
  facts: Facts,
  endpoints: readonly EtcdEndpointFacts[],
  from: Diagnostics | null,
): Results {
  const member = from?.name ?? null;
  const who = member ?? 'tenurectl';
  const limitMs =
    from === null
      ? Number.POSITIVE_INFINITY
      : renewalTimeoutMs(from.policy.timing.ttlMs, from.policy.timing.retryTimeoutMs);
  const usable = endpoints.some(({ readMs }) => readMs.known && readMs.value < limitMs);
  const clusterReads = facts.status.known && facts.status.value.etcd.reachable;
  for (const { url, readMs } of endpoints) {
    const remedy = [
      ...installEtcdctl(facts),
      step(
        `Check etcd and the network from ${member ?? 'this machine'}`,
        etcdctl(facts, url, 'endpoint', 'health'),
      ),
    ];
    if (!readMs.known)
      yield ownTimeout(from, readMs.why) ?? {
        id: 'etcd.unreachable',
        subject: url,
        severity: usable || (from === null && clusterReads) ? 'warning' : 'error',
        member,
        problem: `${who} cannot read from ${url}: ${readMs.why}`,
        impact: `A failover needs etcd. ${LEASE_IMPACT}`,
        remedy: usable || clusterReads ? remedy : [...remedy, REPLACE],
      };
    else if (readMs.value >= SLOW_READ_MS)
      yield ownTimeout(from, 'timeout') ?? {
        id: 'etcd.slow',
        subject: url,
        severity: usable ? 'warning' : 'error',
        member,
        problem: `A read from ${url} takes ${who} ${readMs.value} ms${from === null ? '' : `; a round of lease renewal has ${limitMs} ms`}.`,
        impact: LEASE_IMPACT,
        remedy,
      };
  }
}

function* checkStorage(facts: Facts, { url, status, metrics }: EtcdEndpointFacts): Results {
  if (!metrics.known)
    return yield { member: null, reason: `the quota of ${url} is unknown: ${metrics.why}` };
  const { quotaBytes, meanFsyncMs } = metrics.value;
  if (
    status.known &&
    quotaBytes > 0 &&
    status.value.sizeBytes >= QUOTA_SHARE.warning * quotaBytes
  ) {
    const share = status.value.sizeBytes / quotaBytes;
    yield {
      id: 'etcd.quota',
      subject: url,
      severity: share >= QUOTA_SHARE.error ? 'error' : 'warning',
      member: null,
      problem: `The database of ${url} uses ${Math.round(100 * share)}% of its quota of ${sizeText(quotaBytes)}.`,
      impact: 'At its quota etcd rejects writes, so no failover or switchover is possible.',
      remedy: [...reclaim(facts, url), step('Run etcd with --auto-compaction-retention.')],
    };
  }
  if (meanFsyncMs !== null && meanFsyncMs >= SLOW_FSYNC_MS)
    yield {
      id: 'etcd.slow-disk',
      subject: url,
      severity: 'warning',
      member: null,
      problem: `An fsync of ${url} takes ${meanFsyncMs} ms.`,
      impact: 'etcd misses heartbeats and changes its leader, which delays renewals and failovers.',
      remedy: [step("Move etcd's data directory to a fast disk that PostgreSQL does not use.")],
    };
}

function reclaim(facts: Facts, url: string): Step[] {
  const revision = `${etcdctl(facts, url, 'endpoint', 'status', '-w', 'fields')} | awk '/"Revision"/ {print $3; exit}'`;
  return [
    ...installEtcdctl(facts),
    step(
      'Discard old revisions',
      `${etcdctl(facts, url, 'compact', '--physical')} "$(${revision})"`,
    ),
    step('Release their space', etcdctl(facts, url, 'defrag', '--cluster')),
  ];
}
