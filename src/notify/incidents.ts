/**
 * Gathers findings into incidents, so that one fault causes one message and one all-clear. Pure.
 *
 * The checks leave out a finding that they know to follow from another. They cannot know every such pair, and some
 * consequences are facts that must stay visible, such as commits with one copy. What those have in common with their cause
 * is that they begin with it. Findings that begin together therefore share a topic of the journal, and its messages
 * describe them all. A wrong guess hides nothing: it only puts two faults into one message.
 */
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { beganTogether, type TrackedFinding } from '../protocol/health.ts';
import type { Journal, Topic } from './journal.ts';
import type { Message, ToldFinding } from './message.ts';

/** These say what fails, and not why. Any other finding of their incident is more likely its cause. */
export const SYMPTOMS =
  /^(archive\.failing|backup\.failed|etcd\.(no-quorum|unreachable|voter-down)|poolers\.unreachable|services\.ports-closed|failover\.(lagging|member-down|no-[\w-]+|not-streaming|single-copy|slow))$/;

export const DAMAGED = 'data.damaged';

type Machines = readonly Pick<ClusterStatus['members'][number], 'name' | 'host'>[];

export interface Incident {
  /** That of its topic, which is the key of the finding that opened it. */
  readonly key: string;
  /** The most telling first. */
  readonly findings: readonly [TrackedFinding, ...TrackedFinding[]];
}

export const keyOf = ({ id, member, subject }: Partial<ToldFinding>): string =>
  JSON.stringify([id, member, subject ?? null]);

export const isMuted = ({ silenced, maintenance }: TrackedFinding): boolean =>
  silenced !== undefined || maintenance !== undefined;

/** The machines that a finding is about, whether it gives their names or their addresses. */
export function machinesOf(
  { member, subject = '', problem }: TrackedFinding,
  machines: Machines,
): string[] {
  const words = new Set(`${subject} ${problem}`.match(/[\w-]+(?:\.[\w-]+)*|(?<=\[)[\da-f:]+/g));
  const named = machines.filter(({ name, host }) => {
    // Several members on one host cannot be told apart by it.
    const isOwnHost = host && machines.filter((one) => one.host === host).length === 1;
    return words.has(name) || (isOwnHost && words.has(host));
  });
  return [...new Set([...(member === null ? [] : [member]), ...named.map(({ name }) => name)])];
}

/** How the message has described this finding. One that has begun since the message is another occurrence. */
export function toldIn(
  { findings, at }: Pick<Message, 'findings' | 'at'>,
  finding: Pick<TrackedFinding, 'id' | 'member' | 'since'> & Partial<ToldFinding>,
): ToldFinding | undefined {
  if (Date.parse(finding.since) > Date.parse(at)) return undefined;
  return findings?.find((one) => keyOf(one) === keyOf(finding));
}

export function incidentsOf(
  { topics }: Journal,
  findings: readonly TrackedFinding[],
  machines: Machines,
): Incident[] {
  const open = topics
    .filter(({ last }) => last.event === 'finding' && last.state === 'open')
    .toSorted((a, b) => Date.parse(b.last.at) - Date.parse(a.last.at));
  const incidents = new Map<string, [TrackedFinding, ...TrackedFinding[]]>();
  const unannounced: TrackedFinding[] = [];
  for (const finding of findings.toSorted(byTellingPower)) {
    const topic =
      open.find(({ key }) => key === keyOf(finding)) ??
      open.find(({ last }) => toldIn(last, finding)) ??
      open.find((one) => continues(one, finding, machines));
    const first = unannounced.find(({ since }) => beganTogether(since, finding.since));
    const key = topic?.key ?? keyOf(first && !isMuted(finding) ? first : finding);
    if (topic === undefined && key === keyOf(finding) && !isMuted(finding))
      unannounced.push(finding);
    incidents.set(key, [...(incidents.get(key) ?? []), finding]);
  }
  return [...incidents].map(([key, found]) => ({ key, findings: found }));
}

/** A warning about one machine says nothing about a later finding on another. */
function continues({ last, silenced }: Topic, finding: TrackedFinding, all: Machines): boolean {
  if (silenced || isMuted(finding)) return false;
  // A repair can take hours, and its warning is the last stage of the damage.
  const isRepaired = ({ id, member }: ToldFinding): boolean =>
    id === DAMAGED && finding.id === 'data.repaired' && member === finding.member;
  if (last.findings?.some(isRepaired)) return true;
  if (!beganTogether(String(last.finding?.since), finding.since)) return false;
  const { severity, machines = [] } = last;
  if (severity === 'error') return true;
  if (finding.member === null && finding.severity === 'error') return machines.length > 0;
  return machinesOf(finding, all).some((name) => machines.includes(name));
}

/** Causes come before symptoms, errors before warnings, a member's findings before the cluster's, and then the earlier. */
function byTellingPower(a: TrackedFinding, b: TrackedFinding): number {
  const rank = (one: TrackedFinding): number =>
    [isMuted(one), SYMPTOMS.test(one.id), one.severity !== 'error', one.member === null].reduce(
      (sum, isLater) => 2 * sum + Number(isLater),
      0,
    );
  return rank(a) - rank(b) || Date.parse(a.since) - Date.parse(b.since) || 0;
}
