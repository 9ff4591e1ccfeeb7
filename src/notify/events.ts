/** What is worth a message, and its words. Pure. */

import type { DiscardedCommits } from '../base/discarded-commits.ts';
import { discardedText } from '../base/discarded-text.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { type FailoverRecord, totalMs } from '../protocol/failover-record.ts';
import type { TrackedFinding } from '../protocol/health.ts';
import { FAILOVER_RUNBOOK, ISOLATION_RUNBOOK } from '../protocol/runbooks.ts';
import type { Announcement } from './journal.ts';
import { clipped, idOf, PROMPT } from './message.ts';

const TITLE_LENGTH = 500;

/** Something that lasts, and is announced when it begins and when it ends. */
export interface Condition extends Announcement {
  readonly muted?: 'silence' | 'maintenance' | undefined;
}

function mutedBy({ silenced, maintenance }: TrackedFinding): Condition['muted'] {
  if (silenced) return 'silence';
  return maintenance === undefined ? undefined : 'maintenance';
}

export function findingCondition(finding: TrackedFinding): Condition {
  const { id, member, subject = null, since, severity, problem, impact, remedy, runbook } = finding;
  return {
    key: JSON.stringify([id, member, subject]),
    muted: mutedBy(finding),
    content: {
      event: 'finding',
      state: 'open',
      severity,
      title: clipped(problem, TITLE_LENGTH),
      details: [
        `Finding: ${id}${member === null ? '' : ` on ${member}`}, since ${since}`,
        `Impact: ${impact}`,
        // Before the remedy, because a chat message that is too long loses its last lines.
        ...(runbook ? [`Runbook: ${runbook}`] : []),
        ...remedy.flatMap(({ text, command }) => [
          `Remedy: ${text}`,
          ...(command === null ? [] : [PROMPT + command]),
        ]),
      ],
      finding: { id, member, subject, since },
      ...(runbook && { runbook }),
    },
  };
}

export function isolation(member: string): Condition {
  return {
    key: `isolated ${member}`,
    content: {
      event: 'isolated',
      state: 'open',
      severity: 'error',
      title: `${member} reaches neither etcd nor any other member.`,
      details: [
        'Either its network has failed, or the other machines are down.',
        `Runbook: ${ISOLATION_RUNBOOK}`,
      ],
      runbook: ISOLATION_RUNBOOK,
    },
  };
}

/** Null unless the member is known to be outside the cluster now, and a message would say so. */
export function lockout({ etcd, health }: ClusterStatus, member: string): Condition | null {
  const finding = health?.findings.find(
    (one) => one.id === 'certificates.locked-out' && one.member === member,
  );
  if (etcd.reachable || !finding || finding.unverified || mutedBy(finding)) return null;
  const { key, content } = findingCondition(finding);
  const note = `Note: ${member} cannot see the cluster, and reports nothing else. It cannot clear this alert after it leaves.`;
  return { key, content: { ...content, details: [...content.details, note] } };
}

export const failoverKey = ({ timeline, at }: FailoverRecord): string =>
  `failover ${timeline} ${at}`;

export function failover(cluster: string, record: FailoverRecord): Announcement {
  const { from, to, cause, timeline, phases, bytesLost, bytesLostExact } = record;
  const durationMs = totalMs(phases);
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  const duration = durationMs === null ? 'unknown' : seconds(durationMs);
  const lost = bytesLostExact
    ? `${bytesLost} bytes`
    : `${bytesLost ? `at least ${bytesLost} bytes` : 'unknown'} until ${from} returns`;
  return {
    key: failoverKey(record),
    content: {
      id: idOf(cluster, failoverKey(record)),
      event: 'failover',
      state: null,
      severity: 'warning',
      title: `Failover from ${from} to ${to}.`,
      details: [
        `Cause: ${cause ?? 'unknown'}`,
        `Duration: ${duration} (${phases.map(({ name, ms }) => `${name} ${seconds(ms)}`).join(', ')})`,
        `WAL that was not replicated: ${lost}`,
        `Runbook: ${FAILOVER_RUNBOOK}`,
      ],
      runbook: FAILOVER_RUNBOOK,
      failover: { from, to, cause, timeline, durationMs, bytesLost, bytesLostExact },
    },
  };
}

/** Members that have the same commits write the same message. One that keeps less of their WAL writes another. */
export function discarded(cluster: string, member: string, found: DiscardedCommits): Announcement {
  const key = `discarded ${found.id} ${found.commits} ${found.keptCommits}`;
  const { title, detail, command } = discardedText(member, found);
  return {
    key,
    content: {
      id: idOf(cluster, key),
      event: 'discarded',
      state: null,
      severity: found.keptCommits < found.commits ? 'error' : 'warning',
      title,
      details: [detail, ...(command === null ? [] : [PROMPT + command])],
      discarded: { member, ...found },
    },
  };
}
