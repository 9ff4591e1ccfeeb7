/** Writes failovers, discarded commits and changed findings into the journal. */
import { scaled } from '../base/time-scale.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { FailoverRecord } from '../protocol/failover-record.ts';
import { beganTogether } from '../protocol/health.ts';
import {
  awaitsCause,
  awaitsHandover,
  CAUSE_MS,
  type Change,
  ChangeTimer,
  differences,
  withChange,
} from './changes.ts';
import type { Context } from './context.ts';
import {
  awaitsTables,
  type Commits,
  type Condition,
  discarded,
  failover,
  failoverKey,
  incidentCondition,
  isolation,
  lockout,
  withCommits,
} from './events.ts';
import { incidentsOf, isMuted } from './incidents.ts';
import { topicOf, withMessage } from './journal.ts';
import type { ToldFinding } from './message.ts';
import { isAuthor, type PeerState } from './peers.ts';
import type { SharedJournal } from './shared-journal.ts';

const IDLE_SYNC_MS = scaled(60_000);
/** A member whose checks have not run for this long leaves the announcements to another. */
const STALE_MS = 60_000;
/** A daemon that has just started knows less than the others. */
const STARTING_MS = scaled(60_000);
/** A new setting reaches all members at once, and each would take itself for the only one that has it. */
const QUIET_START_MS = 4000;
/** How long the message about an event waits for the checks to describe the cluster after it. */
const AFTERMATH_MS = scaled(20_000);
/** How long the message about discarded commits waits for their tables. That is enough for most rewinds, but a clone can take hours. */
const TABLES_MS = 60_000;

export class Announcer {
  readonly #context: Context;
  readonly #shared: SharedJournal;
  readonly #timer = new ChangeTimer();
  readonly #startedAt: number;
  #status: ClusterStatus | null = null;
  #failoversSeenAt = new Map<string, number>();
  #last: { readonly at: number; readonly readsEtcd: boolean } | null = null;

  constructor(context: Context, shared: SharedJournal) {
    this.#context = context;
    this.#shared = shared;
    this.#startedAt = context.clock.now();
  }

  /** Higher for a member with a better view of the cluster. */
  get rank(): number {
    const now = this.#context.clock.now();
    if (this.#last === null || now - this.#last.at > STALE_MS) return 0;
    const hasStarted = now - this.#startedAt > STARTING_MS;
    const merits = [this.#last.readsEtcd, hasStarted, this.#context.isPrimary()];
    return merits.reduce((rank, merit) => 2 * rank + Number(merit), 1);
  }

  get silent(): string[] {
    const members = this.#status?.members ?? [];
    return members.flatMap(({ name, state }) => (state === 'unknown' ? name : []));
  }

  observe(status: ClusterStatus): void {
    this.#status = status;
  }

  /**
   * Every member writes the same message, and names the new primary as its author. The message waits until the checks
   * know what has become of the former primary, so that one message says it all.
   */
  announceFailovers(): void {
    const shared = this.#shared;
    const at = this.#context.clock.now();
    const seenAt = this.#failoversSeenAt;
    this.#failoversSeenAt = new Map();
    for (const record of this.#context.failovers()) {
      const { journal } = shared;
      const key = failoverKey(record);
      const isNew = Date.parse(record.at ?? '') >= journal.startedAt && !topicOf(journal, key);
      if (record.kind !== 'failover' || !isNew) continue;
      const since = seenAt.get(key) ?? at;
      this.#failoversSeenAt.set(key, since);
      const status = this.#statusAfter(record.at);
      if (this.#mayBeSick(record)) continue;
      const incident = status ? this.#incidentOf(record, status) : undefined;
      const former = status?.members.find(({ name }) => name === record.from);
      const confirming = status?.health?.confirming === true;
      const isKnown =
        status && incident
          ? !awaitsCause(incident, status, shared.origin().now)
          : !confirming && former?.replication?.upstream === record.to;
      // A finding about a member that gives no answer is certain to come, and would need a message of its own.
      const isCertain = confirming && (former?.state === 'unknown' || former?.slow);
      if (!isKnown && at - since < (isCertain ? CAUSE_MS : AFTERMATH_MS)) continue;
      const origin = { ...shared.origin(), author: record.to ?? '' };
      const { content } = failover(origin.cluster, record, incident?.content);
      const told = { key, content: withCommits(content, this.#commits(status)) };
      shared.update(withMessage(journal, told, origin));
    }
  }

  /** A former primary that hears from no other member cannot know what they have sent, and its view is the wrong one. */
  #mayBeSick({ from }: FailoverRecord): boolean {
    const { name } = this.#context;
    const members = this.#status?.members ?? [];
    const hearsOthers = members.some((one) => one.name !== name && one.server !== null);
    return from === name && !hearsOthers && !this.#context.isPrimary();
  }

  /** What is wrong with the former primary, and has begun with the failover. */
  #incidentOf({ from, to, at }: FailoverRecord, status: ClusterStatus): Condition | undefined {
    if (status.leader?.name !== to) return undefined;
    // A known warning that the new primary shares, such as an old etcd, has not moved the role.
    const isShared = ({ key, content }: Condition): boolean =>
      content.severity === 'warning' &&
      content.machines?.includes(to ?? '') === true &&
      topicOf(this.#shared.journal, key)?.last.state === 'open';
    return this.#conditions(status).find(
      (one) =>
        !one.muted &&
        !isShared(one) &&
        one.content.machines?.includes(from ?? '') &&
        beganTogether(String(one.content.finding?.since), at ?? ''),
    );
  }

  async announceDiscarded(): Promise<void> {
    const shared = this.#shared;
    const { cluster, name } = this.#context;
    for (const found of this.#context.discarded()) {
      const { journal } = shared;
      const { key, content } = discarded(cluster, name, found);
      if (Date.parse(found.at) < journal.startedAt || topicOf(journal, key)) continue;
      // A member that has just returned still has the view from its absence.
      const status = this.#statusAfter(found.at);
      const waited = Math.abs(this.#context.clock.wall().getTime() - Date.parse(found.at));
      if (status === null && waited < AFTERMATH_MS) continue;
      if (awaitsTables(found) && waited < TABLES_MS) continue;
      // Another member that had the same commits may have got its tables sooner.
      await shared.sync();
      if (topicOf(shared.journal, key)) continue;
      const told = { key, content: withCommits(content, this.#commits(status)) };
      shared.update(withMessage(shared.journal, told, shared.origin()));
    }
  }

  async announceChanges(status: ClusterStatus, own: () => PeerState): Promise<void> {
    const shared = this.#shared;
    const at = this.#context.clock.now();
    if (!status.health?.checkedAt) return;
    this.#last = { at, readsEtcd: status.etcd.reachable };
    if (at - this.#startedAt < QUIET_START_MS) return;
    if (this.#needsSync(status, at)) await shared.sync();
    const origin = shared.origin();
    const due = this.#timer
      .due(this.#differences(status), at, origin.now)
      .filter((change) => !awaitsCause(change, status, origin.now))
      .filter((change) => !awaitsHandover(change, status, origin.now));
    if (due.length === 0 || !isAuthor(own(), shared.peers)) return;
    const commits = this.#commits(status);
    const changes = due.map((one) => ({ ...one, content: withCommits(one.content, commits) }));
    shared.update(changes.reduce((sum, one) => withChange(sum, one, origin), shared.journal));
  }

  #statusAfter(time: string | null): ClusterStatus | null {
    const status = this.#status;
    return status && Date.parse(status.collectedAt) >= Date.parse(time ?? '') ? status : null;
  }

  #commits(status: ClusterStatus | null): Commits {
    const { name } = this.#context;
    const verdict = status?.health?.verdict;
    if (status && verdict && !this.#isIsolated(status) && !lockout(status, name)) return verdict;
    const commits = `${name} cannot tell whether the cluster accepts writes.`;
    return { writes: 'unknown', copies: null, commits };
  }

  #needsSync(status: ClusterStatus, now: number): boolean {
    const { etcd, members } = status;
    return (
      !etcd.reachable ||
      this.#shared.keepMembers(
        members.flatMap(({ name, state }) => (state === 'unknown' ? [] : name)),
      ) ||
      now - (this.#shared.syncedAt ?? 0) > IDLE_SYNC_MS ||
      members.some(({ notifications }) => notifications?.some(({ pending }) => pending > 0)) ||
      (this.#shared.ownReceivers.length > 0 && this.#differences(status).length > 0)
    );
  }

  #isIsolated(status: ClusterStatus): boolean {
    const { name } = this.#context;
    const isFound = status.health?.findings.some(
      ({ id, member, unverified }) => id === 'failover.isolated' && member === name && !unverified,
    );
    const reachesNobody = !status.etcd.reachable && this.#shared.reachesNobody;
    return (isFound === true || reachesNobody) && lockout(status, name) === null;
  }

  #conditions(status: ClusterStatus): Condition[] {
    const { journal } = this.#shared;
    // An isolation is an event of its own, which its member announces, and any member clears.
    const findings = status.health?.findings.filter(({ id }) => id !== 'failover.isolated') ?? [];
    return incidentsOf(journal, findings, status.members).map((incident) => {
      const topic = topicOf(journal, incident.key);
      const isOpen = topic?.last.state === 'open' && !topic.silenced;
      return incidentCondition(incident, status, isOpen ? topic.last : undefined);
    });
  }

  /** To a member that is locked out or has no network, a healthy cluster seems to be down. It reports only its own state. */
  #differences(status: ClusterStatus): Change[] {
    const { journal, unreachable, reachesNobody } = this.#shared;
    const { name } = this.#context;
    const own = lockout(status, name) ?? (this.#isIsolated(status) ? isolation(name) : null);
    const isPlanned = status.health?.findings.some(
      (one) => one.id === 'failover.isolated' && isMuted(one),
    );
    if (own) return differences(journal, [own]).filter(({ key }) => key === own.key && !isPlanned);
    // etcd shows a leader that renews its lease. If several members are out of reach, the fault is most likely this one's.
    if (reachesNobody && unreachable.length > 1 && (status.leader?.name ?? name) !== name)
      return [];
    const { lastReadAt } = status.etcd;
    const isAway = (key: string): boolean =>
      [...unreachable, ...this.silent].some((one) => isolation(one).key === key);
    // A read of etcd takes longer to fail than a request to a member, so the isolation may not be known yet.
    const mayComeFromIsolation = ({ since }: ToldFinding): boolean =>
      reachesNobody && Date.parse(since) > Date.parse(lastReadAt ?? '');
    return differences(journal, this.#conditions(status)).filter(({ key, kind, content }) => {
      if (content.event !== 'finding') return !isAway(key);
      // After a start without etcd, the status lacks the other members.
      if (kind === 'cleared' || kind === 'milder') return lastReadAt !== null;
      return !content.findings?.some(mayComeFromIsolation);
    });
  }
}
