/** The logical slots that a change of the primary would lose, and the wait for the copies of new ones. */
import { pollUntil } from '../base/wait.ts';
import { mayLead } from '../core/election/candidacy.ts';
import { isPaused } from '../core/model/cluster.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { memberNamed } from '../core/situation.ts';
import { TABLE_SYNC } from '../core/slots/consumer-slots.ts';
import { slotsLackedBy } from '../core/slots/lost-slots.ts';
import { isSynchronous } from '../core/sync/eligibility.ts';
import { union } from '../core/sync/quorum.ts';
import type { Session } from '../procedures/session.ts';
import { knownLogicalSlots } from './sites/logical-slots.ts';

/** Covers the restarts of several standbys, which take turns. */
const COPIES = { limitMs: 90_000, everyMs: 250 };

function loses(action: string, slot: string): string {
  return TABLE_SYNC.test(slot)
    ? `the ${action} interrupts a subscription's initial copy of a table and loses its slot ${slot}; the copy starts again, or stalls for good if it had all rows, so let it finish first`
    : `the ${action} loses the logical slot ${slot}, whose consumer then needs a new snapshot`;
}

/**
 * Warns about the slots that no standby is meant to copy. The leader refuses a switchover that would lose any other
 * slot.
 */
export function aboutUnprotectedSlots(view: ClusterView, candidates: readonly Member[]): string[] {
  const { otherSlots = [], consumerSlots = [] } = view.status.logical ?? {};
  return otherSlots
    .filter((name) => !consumerSlots.includes(name))
    .filter((name) => candidates.some(({ tenure }) => !tenure?.usableSlots?.includes(name)))
    .map((name) => loses('switchover', name));
}

/** A candidate has a logical slot that the primary lacks, and that Tenure does not drop because it is no copy. */
export function aboutReturningSlots(view: ClusterView, candidates: readonly Member[]): string[] {
  const present = memberNamed(view, view.leader?.name ?? '')?.tenure?.usableSlots;
  if (present === undefined) return [];
  const wanted = [...present, ...knownLogicalSlots(view), ...(view.status.logical?.lost ?? [])];
  return candidates.flatMap(({ name, tenure }) =>
    (tenure?.usableSlots ?? [])
      .filter((slot) => !wanted.includes(slot))
      .map(
        (slot) =>
          `${name} has the logical slot ${slot}, which the primary lacks; unless a consumer needs it, drop it there before it appears on the new primary`,
      ),
  );
}

/** Warns about the slots that a manual failover loses. Unlike a switchover, it is never refused because of a slot. */
export function aboutLostSlots(view: ClusterView, candidate: Member | null): string[] {
  return slotsLackedBy(candidate, knownLogicalSlots(view)).map((name) => loses('failover', name));
}

/**
 * Waits until a candidate has copies of the consumers' slots. This comes before the switchover is requested, because no
 * standby restarts to copy a slot after that. If the wait times out, the leader refuses the switchover and names the
 * slot.
 * @param candidate null: any member that may lead
 * @returns the last view
 */
export async function awaitSlotCopies(
  { clock, store, terminal }: Session,
  candidate: string | null,
): Promise<ClusterView> {
  const first = await store.read();
  const candidatesIn = ({ members, leader }: ClusterView): Member[] =>
    members.filter(
      (one) =>
        one.name === (candidate ?? one.name) &&
        one.name !== leader?.name &&
        mayLead(one) &&
        !one.tags.nostream,
    );
  const keptIn = ({ status: { logical } }: ClusterView): readonly string[] =>
    union(logical?.consumerSlots ?? [], logical?.failoverSlots ?? []);
  const lackedIn = (view: ClusterView, member: Member): readonly string[] =>
    slotsLackedBy(member, keptIn(view)).filter(
      (name) => !view.status.logical?.lost?.includes(name),
    );
  const lacked = candidatesIn(first).map((member) => lackedIn(first, member));
  const isCopying = ({ members }: ClusterView): boolean =>
    members.some(({ tenure }) => tenure?.slotCopy === 'restarting');
  const hasCopies = lacked.length === 0 || lacked.some((names) => names.length === 0);
  const slots = keptIn(first);
  if (slots.length === 0 || isPaused(first) || (hasCopies && !isCopying(first))) return first;
  terminal.say(`Waiting for the standbys to copy the logical slots (${slots.join(', ')})`);
  // A standby leaves `/sync` for its restart.
  const isReady = (view: ClusterView, member: Member): boolean =>
    lackedIn(view, member).length === 0 &&
    member.replicationState === 'streaming' &&
    (!view.sync?.leader || isSynchronous(member.name, view));
  return await pollUntil(
    clock,
    COPIES,
    () => store.read(),
    (view) => !isCopying(view) && candidatesIn(view).some((member) => isReady(view, member)),
  );
}
