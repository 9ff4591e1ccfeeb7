/**
 * The transactions that acquire the leader key or change the timeline reservations.
 *
 * Each is one compare-and-set, so it takes effect completely or not at all. etcd may apply a transaction whose response
 * is then lost. In that case this member reads the keys back to find out whether it has won.
 */

import type { SyncWrite, TimelineReservations } from '../core/model/model.ts';
import type { Takeover } from '../core/model/takeover.ts';
import type { Budget, Calls } from './calls.ts';
import { encodeSync } from './codec/codecs.ts';
import {
  decodeReservations,
  encodeElected,
  encodeReservations,
  type ReservationRow,
} from './codec/tenure-keys.ts';
import {
  type Compare,
  type KeyValue,
  type Operation,
  StoreUnavailable,
  type Transaction,
} from './keyvalue.ts';
import { leadershipCompares } from './lease-renewal.ts';
import { putIfUnchanged } from './put-if-unchanged.ts';
import { withoutNewest } from './reset/returned-reservations.ts';
import type { CampaignResult, Leadership } from './store.ts';
import { takeoverTerms } from './takeover.ts';

/** The member that tries to acquire the leader key, and the lease to attach the key to. */
export interface Contender {
  readonly name: string;
  readonly leaseId: string;
  readonly apiUrl: string | null;
  readonly connUrl?: string | undefined;
  /** The TTL that etcd granted for the lease. Undefined if it is unknown. */
  readonly ttlSeconds?: number | undefined;
}

/**
 * Tries to acquire the leader key (rule S6). One transaction writes the leader key and `tenure/elected`, reserves the
 * timeline, deletes the switchover marker and, if `seen.sync` is given, replaces `/sync`. It succeeds only if the
 * leader key is absent and neither the reservations nor that `/sync` have changed since the caller read them. A
 * takeover replaces an existing leader key, under the conditions of {@link takeoverTerms}.
 *
 * `tenure/timeline` is rewritten even if nothing is reserved. Its new mod_revision fails every campaign that was
 * decided before this one, even if the leader key is free again by then (rule S1).
 * @param newTimeline the timeline to promote to, above all reserved ones; null if this member will not promote
 * @throws StoreUnavailable if the outcome remains unknown; StoreRefused; LeaseGone
 */
export async function campaign(
  calls: Calls,
  contender: Contender,
  newTimeline: number | null,
  seen: SeenReservations & {
    readonly sync: SyncWrite | null;
    readonly takeover?: Takeover | undefined;
  },
  budget: Budget,
): Promise<CampaignResult> {
  const { leader, timeline, handover, sync } = calls.keys;
  const reserved = await prepareReservation(calls, contender.name, newTimeline, seen, budget);
  if ('why' in reserved) return { won: false, why: reserved.why };
  const { value } = reserved;
  const syncWrite = seen.sync;
  const terms =
    seen.takeover && newTimeline !== null
      ? await takeoverTerms(calls, contender.name, newTimeline, seen.takeover)
      : null;
  if (newTimeline !== null && calls.isUnreadSinceReset) return ETCD_WAS_RESET;
  const result = await acquire(calls, contender, budget, {
    compare: [
      ...(terms?.compare ?? [{ key: leader, createRevision: 0 }]),
      { key: timeline, modRevision: seen.revision },
      ...(syncWrite === null ? [] : [{ key: sync, modRevision: syncWrite.modRevision }]),
    ],
    effects: [
      ...putLeader(calls, contender),
      { delete: handover },
      { put: timeline, value },
      ...(syncWrite === null ? [] : [replaceSync(sync, syncWrite.content)]),
      ...(terms?.effects ?? []),
    ],
    witness: timeline,
    wasApplied: (_leader, witness) => witness?.value === value,
  });
  // The response itself may reveal that etcd was reset. The next HA cycle then finds the key and releases it.
  return newTimeline !== null && result.won && calls.isUnreadSinceReset ? ETCD_WAS_RESET : result;
}

/**
 * The result if etcd was restored or replaced since the caller's read. A backup can satisfy every comparison although
 * it lacks later elections, so this member must not promote.
 */
const ETCD_WAS_RESET: CampaignResult = {
  won: false,
  why: 'etcd was restored or replaced since the last read',
};

function replaceSync(key: string, content: SyncWrite['content']): Operation {
  return content === null ? { delete: key } : { put: key, value: encodeSync(content) };
}

/** Reserves a timeline for a member that already leads. False if the leader key or the reservations have changed. */
export async function reserveTimeline(
  calls: Calls,
  name: string,
  leadership: Leadership,
  newTimeline: number,
  seen: SeenReservations,
  budget: Budget,
): Promise<boolean> {
  const reserved = await prepareReservation(calls, name, newTimeline, seen, budget);
  return (
    'value' in reserved && replaceReservations(calls, leadership, reserved.value, seen, budget)
  );
}

/**
 * Releases the newest reservation and records its owner, because the `/sync` that was written with it remains. False if
 * the leader key or the reservations have changed.
 */
export async function releaseTimeline(
  calls: Calls,
  leadership: Leadership,
  seen: SeenReservations,
  budget: Budget,
): Promise<boolean> {
  const claims = await reservationsAt(calls, seen, budget);
  if (claims === null) return false;
  const left = withoutNewest({ claims, modRevision: seen.revision });
  return replaceReservations(calls, leadership, encodeReservations(left), seen, budget);
}

function replaceReservations(
  calls: Calls,
  leadership: Leadership,
  value: string,
  seen: SeenReservations,
  budget: Budget,
): Promise<boolean> {
  const { leader, timeline } = calls.keys;
  const guards = leadershipCompares(leader, leadership);
  return putIfUnchanged(
    calls,
    { key: timeline, value, modRevision: seen.revision, guards },
    budget,
  );
}

/**
 * Attaches a leader key that already names this member to the contender's lease, for example after a restart of the
 * daemon. The reservations do not change.
 */
export async function moveLeaderKey(
  calls: Calls,
  contender: Contender,
  seenRevision: number,
  budget: Budget,
): Promise<CampaignResult> {
  const { leader } = calls.keys;
  return acquire(calls, contender, budget, {
    compare: [
      { key: leader, value: contender.name },
      { key: leader, modRevision: seenRevision },
    ],
    effects: putLeader(calls, contender),
    witness: leader,
    wasApplied: (found) => found.modRevision > seenRevision,
  });
}

/** Completes a bootstrap: writes the system identifier, `/config`, the leader key and the reservation of timeline 1. */
export async function finishBootstrap(
  calls: Calls,
  contender: Contender,
  systemIdentifier: string,
  config: string,
  budget: Budget,
): Promise<CampaignResult> {
  const { keys } = calls;
  return acquire(calls, contender, budget, {
    compare: [
      { key: keys.initialize, value: '' },
      { key: keys.bootstrap, value: contender.name },
      { key: keys.leader, createRevision: 0 },
    ],
    effects: [
      { put: keys.initialize, value: systemIdentifier },
      { put: keys.config, value: config },
      ...putLeader(calls, contender),
      { put: keys.timeline, value: encodeReservations([[1, contender.name]]) },
      { delete: keys.handover },
      { delete: keys.floor },
      { delete: keys.bootstrap },
    ],
    witness: keys.initialize,
    wasApplied: (_leader, witness) => witness?.value === systemIdentifier,
  });
}

function putLeader({ keys }: Calls, contender: Contender): Operation[] {
  const { name, leaseId, apiUrl, connUrl, ttlSeconds } = contender;
  return [
    { put: keys.leader, value: name, leaseId },
    { put: keys.elected, value: encodeElected(name, leaseId, apiUrl, ttlSeconds, connUrl) },
  ];
}

/** The timeline reservations on which the caller based its decision. */
export interface SeenReservations {
  /** The mod_revision of `tenure/timeline`, or 0 if the key was absent. */
  readonly revision: number;
  /** The reservations from the last read. They save a request if they have that revision. */
  readonly remembered: TimelineReservations | null;
}

/** Computes the new value of `tenure/timeline`, or the reason why the reservation is impossible. Writes nothing. */
async function prepareReservation(
  calls: Calls,
  name: string,
  newTimeline: number | null,
  seen: SeenReservations,
  budget: Budget,
): Promise<{ readonly value: string } | { readonly why: string }> {
  const claims = await reservationsAt(calls, seen, budget);
  if (claims === null) return { why: 'the timeline reservations changed since the last read' };
  if (newTimeline === null) return { value: encodeReservations(claims) };
  const highest = Math.max(0, ...claims.map(([claimed]) => claimed));
  if (newTimeline <= highest)
    return { why: `timeline ${newTimeline} is not above ${highest}, which is already reserved` };
  return { value: encodeReservations([...claims, [newTimeline, name]]) };
}

/** The reservations at the revision that the caller saw. Null if they have changed since. */
async function reservationsAt(
  calls: Calls,
  { revision, remembered }: SeenReservations,
  budget: Budget,
): Promise<readonly ReservationRow[] | null> {
  if (remembered?.modRevision === revision) return remembered.claims;
  if (revision === 0) return [];
  const found = (await calls.get([calls.keys.timeline], budget)).reads[0] ?? undefined;
  const claims = decodeReservations(found, () => undefined);
  return claims?.modRevision === revision ? claims.claims : null;
}

/** A transaction that writes the leader key, and the means to recognize its effect afterwards. */
interface Acquisition {
  readonly compare: readonly Compare[];
  readonly effects: readonly Operation[];
  /** A key that the transaction writes. It is read back with the leader key and passed to `wasApplied`. */
  readonly witness: string;
  /** Whether this transaction was applied. Called only if the leader key has the contender's name and lease. */
  readonly wasApplied: (leader: KeyValue, witness: KeyValue | null) => boolean;
}

/** Sends the transaction once. Throws if its response is lost and the keys do not show the outcome. */
async function acquire(
  calls: Calls,
  contender: Contender,
  budget: Budget,
  attempt: Acquisition,
): Promise<CampaignResult> {
  const { leader } = calls.keys;
  const keysToRead = leader === attempt.witness ? [leader] : [leader, attempt.witness];
  const gets = keysToRead.map((key) => ({ get: key }));
  try {
    const answer = await calls.transact(attempt.compare, attempt.effects, gets, budget);
    if (answer.succeeded) return won(contender, answer, answer.revision);
    // The comparisons also fail if an earlier, identical attempt has been applied.
    return recognizeWin(contender, attempt, answer) ?? lost(answer);
  } catch (error) {
    if (!(error instanceof StoreUnavailable && error.mayHaveHappened)) throw error;
    // The response was lost, so read the keys back. If that fails too, the first error is the more informative one.
    const answer = await calls.get(keysToRead, budget).catch(() => null);
    if (answer === null) throw error;
    const win = recognizeWin(contender, attempt, answer);
    if (win) return win;
    // If another member holds the key, the attempt is lost. Otherwise the transaction may still be in transit.
    if (answer.reads[0] && answer.reads[0].value !== contender.name) return lost(answer);
    throw error;
  }
}

/** Returns a win if the keys that were read back show that the attempt was applied, and otherwise null. */
function recognizeWin(
  contender: Contender,
  attempt: Acquisition,
  answer: Transaction,
): CampaignResult | null {
  const [leader, witness = null] = answer.reads;
  if (!leader || leader.value !== contender.name || leader.leaseId !== contender.leaseId) {
    return null;
  }
  return attempt.wasApplied(leader, witness) ? won(contender, answer, leader.modRevision) : null;
}

function won(contender: Contender, answer: Transaction, modRevision: number): CampaignResult {
  const { raftTerm, revision } = answer;
  return { won: true, leadership: { leaseId: contender.leaseId, modRevision }, raftTerm, revision };
}

function lost(answer: Transaction): CampaignResult {
  const [leader] = answer.reads;
  return {
    won: false,
    why: leader
      ? `the leader key is held by ${leader.value}`
      : 'the leader key is free, but the cluster state in etcd changed since the last read',
  };
}
