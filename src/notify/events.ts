/** What is worth a message, and its words. Pure. */

import type { DiscardedCommits } from '../base/discarded-commits.ts';
import { discardedText } from '../base/discarded-text.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { type FailoverRecord, totalMs } from '../protocol/failover-record.ts';
import type { TrackedFinding, Verdict } from '../protocol/health.ts';
import { FAILOVER_RUNBOOK, ISOLATION_RUNBOOK } from '../protocol/runbooks.ts';
import { type Incident, isMuted, keyOf, machinesOf, toldIn } from './incidents.ts';
import type { Announcement } from './journal.ts';
import { type Content, clipped, idOf, type Message, PROMPT } from './message.ts';

const TITLE_LENGTH = 500;
/** Further findings of an incident get one line each. */
const DESCRIBED_FINDINGS = 5;
/** A chat message that is too long loses its last lines, and the command comes after the tables. */
const NAMED_TABLES = 5;

/** Something that lasts, and is announced when it begins and when it ends. */
export interface Condition extends Announcement {
  readonly muted?: 'silence' | 'maintenance' | undefined;
}

export type Commits = Pick<Verdict, 'writes' | 'copies' | 'commits'>;

/** Whether writes work comes right after the title, because a phone shows only the first lines. */
export function withCommits<T extends Content>(
  content: T,
  { writes, copies, commits }: Commits,
): T {
  return { ...content, details: [commits, ...content.details], writes, copies };
}

/**
 * The first finding gives the title. In an incident that was announced before, that is an error which is new.
 * @param last the incident's last message, if it is open
 */
export function incidentCondition(
  { key, findings: all }: Incident,
  { members }: Pick<ClusterStatus, 'members'>,
  last?: Message,
): Condition {
  const active = all.filter((one) => !isMuted(one));
  const isNewError = (one: TrackedFinding): boolean =>
    last !== undefined && one.severity === 'error' && toldIn(last, one)?.severity !== 'error';
  const [first = all[0], ...others] = [...new Set([...active.filter(isNewError), ...active])];
  const findings = [first, ...others];
  const paragraphs = findings.slice(0, DESCRIBED_FINDINGS).flatMap(paragraphsOf);
  const headline = (one: TrackedFinding): string => headlineOf(one, machinesOf(one, members));
  const told = findings.map(({ id, member, subject = null, since, severity }) => {
    return { id, member, subject, since, severity };
  });
  const { id, member, subject = null, since } = first;
  const runbook = findings.find((one) => one.runbook)?.runbook;
  const muted = all.some(({ silenced }) => silenced) ? 'silence' : 'maintenance';
  return {
    key,
    muted: active.length === 0 ? muted : undefined,
    content: {
      event: 'finding',
      state: 'open',
      severity: findings.some(({ severity }) => severity === 'error') ? 'error' : 'warning',
      title: headline(first),
      details: [
        ...others.map((one) => `Also: ${headline(one)}`),
        // Findings of one cause often have a step or a runbook in common.
        ...[...new Map(paragraphs.map((lines) => [lines.join(), lines])).values()].flat(),
      ],
      machines: [...new Set(findings.flatMap((one) => machinesOf(one, members)))],
      finding: last?.finding ?? { id, member, subject, since },
      findings: told,
      ...(runbook && { runbook }),
    },
  };
}

/** Many problems do not name their member, or give only an address. */
function headlineOf({ problem }: TrackedFinding, machines: readonly string[]): string {
  const unnamed = machines.filter((name) => !problem.includes(name));
  return clipped(unnamed.length > 0 ? `${unnamed.join(', ')}: ${problem}` : problem, TITLE_LENGTH);
}

function paragraphsOf({ id, member, since, impact, runbook, remedy }: TrackedFinding): string[][] {
  return [
    [
      `Finding: ${id}${member === null ? '' : ` on ${member}`}, since ${since}`,
      `Impact: ${impact}`,
    ],
    // Before the remedy, because a chat message that is too long loses its last lines.
    runbook ? [`Runbook: ${runbook}`] : [],
    ...remedy.map(({ text, command }) => [
      `Remedy: ${text}`,
      ...(command === null ? [] : [PROMPT + command]),
    ]),
  ];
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
        'Either its network has failed, or the other machines are down. It reports nothing else until it reaches them.',
        `Remedy: Find out on another machine whether the cluster works. If it does, repair the network of ${member}.`,
        `Runbook: ${ISOLATION_RUNBOOK}`,
      ],
      machines: [member],
      runbook: ISOLATION_RUNBOOK,
    },
  };
}

/** Null unless the member is known to be outside the cluster now, and a message would say so. */
export function lockout(status: ClusterStatus, member: string): Condition | null {
  const { etcd, health } = status;
  const finding = health?.findings.find(
    (one) => one.id === 'certificates.locked-out' && one.member === member,
  );
  if (etcd.reachable || !finding || finding.unverified || isMuted(finding)) return null;
  const { key, content } = incidentCondition({ key: keyOf(finding), findings: [finding] }, status);
  const note = `Note: ${member} cannot see the cluster, and reports nothing else. It cannot clear this alert after it leaves.`;
  return { key, content: { ...content, details: [...content.details, note] } };
}

export const failoverKey = ({ timeline, at }: FailoverRecord): string =>
  `failover ${timeline} ${at}`;

/** @param incident what is still wrong with the former primary, which then needs no message of its own */
export function failover(
  cluster: string,
  record: FailoverRecord,
  incident?: Content,
): Announcement {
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
      severity: incident?.severity ?? 'warning',
      title: `Failover from ${from} to ${to}.`,
      details: [
        `Cause: ${cause ?? 'unknown'}`,
        `Duration: ${duration} (${phases.map(({ name, ms }) => `${name} ${seconds(ms)}`).join(', ')})`,
        `WAL that was not replicated: ${lost}`,
        `Runbook: ${FAILOVER_RUNBOOK}`,
        ...(incident ? [`Also: ${incident.title}`, ...incident.details] : []),
      ],
      machines: incident?.machines ?? (from === null ? [] : [from]),
      ...(incident?.findings && { finding: incident.finding, findings: incident.findings }),
      runbook: FAILOVER_RUNBOOK,
      failover: { from, to, cause, timeline, durationMs, bytesLost, bytesLostExact },
    },
  };
}

/** A member finds the names of the tables only after its rewind or clone, and only in WAL that it has kept. */
export const awaitsTables = ({ changes, keptCommits }: DiscardedCommits): boolean =>
  changes === undefined && keptCommits > 0;

function withFirstTables(found: DiscardedCommits): DiscardedCommits {
  const { changes } = found;
  if (changes === undefined) return found;
  const tables = changes.tables.slice(0, NAMED_TABLES);
  const otherTables = changes.otherTables + changes.tables.length - tables.length;
  return { ...found, changes: { ...changes, tables, otherTables } };
}

/** Members that have the same commits write the same message. One that keeps less of their WAL writes another. */
export function discarded(cluster: string, member: string, found: DiscardedCommits): Announcement {
  const key = `discarded ${found.id} ${found.commits} ${found.keptCommits}`;
  const { title, tables, detail, command } = discardedText(member, withFirstTables(found));
  const later = `tenurectl why will list their tables once PostgreSQL runs on ${member} again.`;
  return {
    key,
    content: {
      id: idOf(cluster, key),
      event: 'discarded',
      state: null,
      severity: found.keptCommits < found.commits ? 'error' : 'warning',
      title,
      details: [
        ...(awaitsTables(found) ? [later] : tables),
        detail,
        ...(command === null ? [] : [PROMPT + command]),
      ],
      discarded: { member, ...found },
    },
  };
}
