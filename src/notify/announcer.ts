/** Writes failovers, discarded commits and changed findings into the journal. */
import { scaled } from '../base/time-scale.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { type Change, ChangeTimer, differences, withChange } from './changes.ts';
import type { Context } from './context.ts';
import {
  discarded,
  failover,
  failoverKey,
  findingCondition,
  isolation,
  lockout,
} from './events.ts';
import { pendingFor, topicOf, withMessage } from './journal.ts';
import { isAuthor, type PeerState } from './peers.ts';
import type { SharedJournal } from './shared-journal.ts';

const IDLE_SYNC_MS = scaled(60_000);
/** A member whose checks have not run for this long leaves the announcements to another. */
const STALE_MS = 60_000;
/** A daemon that has just started knows less than the others. */
const STARTING_MS = scaled(60_000);
/** A new setting reaches all members at once, and each would take itself for the only one that has it. */
const QUIET_START_MS = 4000;

export class Announcer {
  readonly #context: Context;
  readonly #shared: SharedJournal;
  readonly #timer = new ChangeTimer();
  readonly #startedAt: number;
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

  /** Every member writes the same message, and names the new primary as its author. */
  announceFailovers(): void {
    const shared = this.#shared;
    for (const record of this.#context.failovers()) {
      const { journal } = shared;
      const now = Date.parse(record.at ?? '');
      const isNew = now >= journal.startedAt && !topicOf(journal, failoverKey(record));
      if (record.kind !== 'failover' || !isNew) continue;
      const origin = { ...shared.origin(), author: record.to ?? '', now };
      shared.update(withMessage(journal, failover(origin.cluster, record), origin));
    }
  }

  announceDiscarded(): void {
    const shared = this.#shared;
    const { cluster, name } = this.#context;
    for (const found of this.#context.discarded()) {
      const { journal } = shared;
      const message = discarded(cluster, name, found);
      if (Date.parse(found.at) >= journal.startedAt && !topicOf(journal, message.key))
        shared.update(withMessage(journal, message, shared.origin()));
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
    const due = this.#timer.due(this.#differences(status), at, origin.now);
    if (!isAuthor(own(), shared.peers)) return;
    const changes = this.#isIsolated(status) ? this.#whileIsolated(due) : due;
    if (changes.length > 0)
      shared.update(changes.reduce((sum, one) => withChange(sum, one, origin), shared.journal));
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
    const isLockedOut = lockout(status, this.#context.name) !== null;
    return !status.etcd.reachable && this.#shared.reachesNobody && !isLockedOut;
  }

  #differences(status: ClusterStatus): Change[] {
    const { journal, unreachable } = this.#shared;
    // To a locked-out member, a healthy cluster seems to be down.
    const cause = lockout(status, this.#context.name);
    if (cause) return differences(journal, [cause]).filter(({ key }) => key === cause.key);
    // After a start without etcd, the status lacks the other members.
    const knowsMembers = status.etcd.lastReadAt !== null;
    const conditions = (status.health?.findings ?? []).map(findingCondition);
    if (this.#isIsolated(status)) conditions.unshift(isolation(this.#context.name));
    const down = status.members.flatMap(({ name, state }) => (state === 'unknown' ? name : []));
    const isUnknown = ({ key, content }: Change): boolean =>
      content.event === 'finding'
        ? !knowsMembers || this.#isIsolated(status)
        : [...unreachable, ...down].some((name) => isolation(name).key === key);
    return differences(journal, conditions).filter(
      (change) => change.kind !== 'better' || !isUnknown(change),
    );
  }

  /**
   * To a member without a network, everything else seems to be down. It must not queue those alarms for its return,
   * so it announces them only after a receiver has accepted the message about its isolation.
   */
  #whileIsolated(due: readonly Change[]): Change[] {
    const { journal, ownReceivers } = this.#shared;
    const { key, content } = isolation(this.#context.name);
    const isDelivered =
      topicOf(journal, key)?.last.state === 'open' &&
      ownReceivers.some((one) => pendingFor(journal, one).every((entry) => entry.key !== key));
    if (!isDelivered) return due.filter((change) => change.key === key);
    return due.map((change) => {
      const details = [`Note: ${content.title}`, ...change.content.details];
      return { ...change, content: { ...change.content, details } };
    });
  }
}
