/** `why`: each daemon's latest decision, the cluster's problems, discarded commits, and who would win a failover. */

import { within } from '../base/clock.ts';
import { discardedText } from '../base/discarded-text.ts';
import type { RuleId } from '../core/model/rules.ts';
import { inProgress } from '../core/operations/job-progress.ts';
import { type State, stateOf } from '../peers/member-status.ts';
import { CtlError, NoClusterName } from '../procedures/errors.ts';
import type { Described, Session } from '../procedures/session.ts';
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import { type Format, printRows } from './formats.ts';
import { ETCD_WAIT_MS, type ListedMember, listMembers, type MemberList } from './member-list.ts';
import { bestStatus, verdictLines } from './verdict.ts';

export type Open = (clusters: readonly string[]) => Promise<readonly Session[]>;

interface Target {
  readonly session: Session;
  readonly list: MemberList;
  /** Empty: all members. */
  readonly names: readonly string[];
}

const COLUMNS = ['Member', 'Role', 'State', 'Rule', 'Why'].map((title) => ({ title }));

/** @param words member names, optionally after a cluster name */
export async function why(
  open: Open,
  words: readonly string[],
  format: Format,
): Promise<Described> {
  const { session, list, names } = await targetOf(open, words);
  const { terminal, scope } = session;
  const unknown = names.find((name) => !isListed(list, name));
  if (unknown !== undefined) {
    const caveat = list.caveat === null ? '' : ` (${list.caveat})`;
    throw new CtlError(`${unknown} is not a member of cluster ${scope}${caveat}`);
  }
  const members = list.members.filter(({ name }) => names.length === 0 || names.includes(name));
  // Decisions come from the members themselves, which works with Patroni too.
  const [answers, status] = await Promise.all([
    Promise.all(members.map((member) => stateOf(session, member))),
    bestStatus(session, list.members, list.leader?.name),
  ]);
  const rows = await Promise.all(
    members.map(async (member, index) => {
      const reply = answers[index] ?? '';
      if (typeof reply !== 'string') return answeredRow(member, reply);
      const lease = member.name === list.leader?.name ? await leaseNote(session, list, status) : '';
      return unansweredRow(member, `no answer: ${reply}${lease}`, status);
    }),
  );
  if (format === 'pretty' || format === 'tsv') printRows(terminal, format, COLUMNS, rows);
  else {
    const extended = rows.map((row) => [...row, failoverChance(status, row[0])]);
    printRows(terminal, format, [...COLUMNS, { title: 'Failover' }], extended);
  }
  if (format === 'pretty') for (const line of summary(list, status)) terminal.say(line);
  else if (list.caveat !== null) terminal.warn(`Warning: ${list.caveat}`);
  // In a pause, starting the members causes no election, and each row already says what does.
  const waitsForResume = status?.paused === true && list.caveat === null;
  if (format === 'pretty' && !waitsForResume) await showWayOut(session, list);
  return answers.some((answer) => typeof answer === 'string') ? 'incomplete' : 'complete';
}

async function showWayOut(session: Session, { caveat, leader }: MemberList): Promise<void> {
  if (caveat === null && leader !== null) return;
  const fact = caveat === null ? 'The cluster has no leader' : 'etcd does not answer';
  const text = (await session.withWayOut?.(fact)) ?? fact;
  if (text !== fact) session.terminal.say(text);
}

/** The first word is a cluster name, unless the configured cluster has a member of that name. */
export async function targetOf(open: Open, words: readonly string[]): Promise<Target> {
  const target = async (clusters: string[], names: readonly string[]): Promise<Target> => {
    const [session] = await open(clusters);
    if (session === undefined) throw new NoClusterName();
    return { session, names, list: await listMembers(session) };
  };
  const [first, ...rest] = words;
  if (first === undefined) return await target([], []);
  const configured = await target([], words).catch((error: unknown) => {
    if (error instanceof NoClusterName) return null;
    throw error;
  });
  if (configured !== null && isListed(configured.list, first)) return configured;
  if (configured?.session.scope === first) return { ...configured, names: rest };
  const named = await target([first], rest);
  if (named.list.members.length > 0) return named;
  const asMember =
    configured && `${first} is not a member of cluster ${configured.session.scope}, and `;
  throw new CtlError(`${asMember ?? ''}etcd has no members for a cluster named ${first}`);
}

function isListed({ members }: MemberList, name: string): boolean {
  return members.some((member) => member.name === name);
}

type Row = readonly [name: string, ...(string | undefined)[]];

function answeredRow({ name }: ListedMember, { role, state, tenure }: State): Row {
  const reason = tenure ? withJob(tenure) : 'not available: this member runs Patroni';
  return [name, role, state, tenure?.rule ?? '', reason];
}

/** The state in a member key outlives its daemon, so it is not shown. */
function unansweredRow(
  { name, role }: ListedMember,
  reason: string,
  status: ClusterStatus | null,
): Row {
  const reached = reportOf(status, name)?.stale === null;
  const hint = reached ? `; ${status?.source} reached it in its last check` : '';
  return [name, role, 'unknown', '', `${reason}${hint}`];
}

async function leaseNote(
  { clock, store }: Session,
  { leader }: MemberList,
  status: ClusterStatus | null,
): Promise<string> {
  const lease = leader?.leaseId
    ? await within(clock, ETCD_WAIT_MS, 'etcd', store.leaseRemaining(leader.leaseId)).catch(
        () => null,
      )
    : null;
  const reported = status?.leader?.name === leader?.name ? status?.leader?.leaseLeftMs : null;
  const leftMs = lease?.leftMs ?? reported ?? null;
  if (leftMs === null) return '; the time left on its leader lease is unknown';
  if (leftMs <= 0) return '; its leader lease has expired';
  return `; its leader lease expires in ${Math.ceil(leftMs / 1000)} s unless it is renewed`;
}

function reportOf(status: ClusterStatus | null, name: string): MemberStatus | undefined {
  return status?.members.find((member) => member.name === name);
}

function failoverChance(status: ClusterStatus | null, name: string): string | undefined {
  const promotion = reportOf(status, name)?.promotion;
  if (!promotion) return undefined;
  if (!status?.etcd.reachable) return 'unknown';
  const { eligible, reason } = promotion;
  if (!eligible) return `not eligible: ${reason}`;
  return reason === null ? 'would win' : `eligible, but ${reason}`;
}

function summary({ caveat }: MemberList, status: ClusterStatus | null): string[] {
  const verdict = status?.health?.verdict;
  const others = (status?.problems ?? []).filter((problem) => problem !== verdict?.headline);
  const problems = [...(caveat === null ? [] : [caveat]), ...others];
  const warnings = [
    ...verdictLines(verdict),
    ...problems.map((problem) => `Warning: ${problem}`),
    ...actionLines(status),
    ...discardedLines(status),
  ];
  if (status === null) return warnings;
  if (!status.etcd.reachable) return [...warnings, 'Failover candidate: unknown'];
  const { members, failoverCandidate } = status;
  const standbys = members.filter(({ name, promotion }) => promotion && name !== failoverCandidate);
  return [
    ...warnings,
    `Failover candidate: ${failoverCandidate ?? 'none'}`,
    ...standbys.map(({ name }) => `  ${name} is ${failoverChance(status, name)}`),
    ...takeoverLine(status),
    ...machineLossLine(status),
  ];
}

const ACTION_LABELS = { running: 'In progress', failed: 'Failed', unknown: 'Unknown' } as const;

/** An action that has succeeded explains nothing about the present state. */
function actionLines(status: ClusterStatus | null): string[] {
  return (status?.actions ?? []).flatMap(({ result, startedAt, text }) =>
    result === 'succeeded' ? [] : `${ACTION_LABELS[result]} (began at ${startedAt}): ${text}`,
  );
}

function discardedLines(status: ClusterStatus | null): string[] {
  return (status?.members ?? []).flatMap(({ name, discarded = [] }) =>
    discarded.flatMap((found) => {
      const { title, tables, detail, command } = discardedText(name, found);
      const lines = [...tables, detail, ...(command === null ? [] : [command])];
      return [`Discarded: ${title}`, ...lines.map((line) => `  ${line}`)];
    }),
  );
}

/** The forecast assumes that etcd keeps its quorum, and that only the leader fails. */
function machineLossLine({ health, failoverCandidate }: ClusterStatus): string[] {
  if (failoverCandidate === null || health?.summary.survivesMachineLoss !== false) return [];
  return [`Warning: ${health.summary.resilience}`];
}

function takeoverLine({ takeover }: ClusterStatus): string[] {
  if (takeover === undefined) return [];
  return [
    takeover.obstacle === null
      ? `Takeover: possible (takeover_after ${takeover.afterMs} ms)`
      : `Takeover: not possible, so failover waits for the lease: ${takeover.obstacle}`,
  ];
}

/** Rules whose reason is the progress of the running job. */
const PROGRESS_RULES: readonly string[] = ['busy.wait', 'blind.busy'] satisfies RuleId[];

/** Appends a running or failed job to the reason, unless that would repeat it. */
function withJob({ rule, why: reason, job }: NonNullable<State['tenure']>): string {
  const why = reason ?? '';
  if (!job || job.outcome?.ok) return why;
  const { kind = 'job', phase, outcome } = job;
  if (outcome ? why.includes(outcome.why) : PROGRESS_RULES.includes(rule ?? '')) return why;
  return `${why} (${outcome ? `the last ${kind} failed: ${outcome.why}` : inProgress(kind, phase)})`;
}
