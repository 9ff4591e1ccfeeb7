/**
 * The transactions that make this agent the leader. Their answer may be lost although they took
 * effect; each can be recognised afterwards by what it leaves behind.
 */

import type { SyncWrite, TimelineClaims } from '../core/model/model.ts';
import type { Takeover } from '../core/model/takeover.ts';
import type { Budget, Calls, Transaction } from './calls.ts';
import { encodeSync } from './codec/codecs.ts';
import { type Claim, decodeClaims, encodeClaims, encodeElected } from './codec/tenure-keys.ts';
import { type Compare, type KeyValue, type Operation, StoreUnavailable } from './keyvalue.ts';
import { guard } from './lease-renewal.ts';
import { settled } from './repeatable-txn.ts';
import { withoutNewest } from './reset/returned-reservations.ts';
import type { CampaignResult, Leadership } from './store.ts';
import { takeoverTerms } from './takeover.ts';

/** Who wants the leader key, and under which lease. */
export interface Contender {
  readonly name: string;
  readonly leaseId: string;
  readonly apiUrl: string | null;
  /** As the lease was granted; absent: unknown. */
  readonly ttlSeconds?: number | undefined;
}

/**
 * Takes the free key, reserves `claim` and removes the marker of the vacancy, all or nothing (rule
 * S6). Claims that changed since the caller looked, or that are not below the new one, make it fail.
 * A null claim promises to promote nothing; the claims are written anew all the same, so that somebody
 * led since then is noticed by whoever looked before, even if the key is free again (rule S1). What is
 * to be written to `/sync` is, or the key is not ours. A takeover replaces a key that is not free.
 * @throws StoreUnavailable when the outcome stays unknown; StoreRefused; LeaseGone
 */
export async function campaign(
  calls: Calls,
  contender: Contender,
  claim: number | null,
  seen: SeenClaims & { readonly sync: SyncWrite | null; readonly takeover?: Takeover | undefined },
  budget: Budget,
): Promise<CampaignResult> {
  const { leader, timeline, handover, sync } = calls.keys;
  const reserved = await reserve(calls, contender.name, claim, seen, budget);
  if ('why' in reserved) return { won: false, why: reserved.why };
  const { value } = reserved;
  const write = seen.sync;
  const terms =
    seen.takeover && claim !== null
      ? await takeoverTerms(calls, contender.name, claim, seen.takeover)
      : null;
  if (claim !== null && calls.isUnread) return ANOTHER_STORE;
  const result = await settle(calls, contender, budget, {
    compare: [
      ...(terms?.compare ?? [{ key: leader, createRevision: 0 }]),
      { key: timeline, modRevision: seen.revision },
      ...(write === null ? [] : [{ key: sync, modRevision: write.modRevision }]),
    ],
    effects: [
      ...putLeader(calls, contender),
      { delete: handover },
      { put: timeline, value },
      ...(write === null ? [] : [replaceSync(sync, write.content)]),
      ...(terms?.effects ?? []),
    ],
    witness: timeline,
    didIt: (_leader, witness) => witness?.value === value,
  });
  // The next look finds a key that this store began with, and gives it back.
  return claim !== null && result.won && calls.isUnread ? ANOTHER_STORE : result;
}

/** A backup may meet every compare, and has forgotten who was elected since the look (simulator, test-917688). */
const ANOTHER_STORE: CampaignResult = {
  won: false,
  why: 'etcd was restored or replaced since the last read',
};

function replaceSync(key: string, content: SyncWrite['content']): Operation {
  return content === null ? { delete: key } : { put: key, value: encodeSync(content) };
}

/** Reserves a timeline for a promotion of the leader. @returns false when a premise has changed */
export async function claimTimeline(
  calls: Calls,
  name: string,
  leadership: Leadership,
  claim: number,
  seen: SeenClaims,
  budget: Budget,
): Promise<boolean> {
  const reserved = await reserve(calls, name, claim, seen, budget);
  return 'value' in reserved && replaceClaims(calls, leadership, reserved.value, seen, budget);
}

/** Takes the newest claim back, and notes whose it was: the `/sync` that came with it stays. @returns false when a premise has changed */
export async function unclaimTimeline(
  calls: Calls,
  leadership: Leadership,
  seen: SeenClaims,
  budget: Budget,
): Promise<boolean> {
  const claims = await claimsAt(calls, seen, budget);
  if (claims === null) return false;
  const left = withoutNewest({ claims, modRevision: seen.revision });
  return replaceClaims(calls, leadership, encodeClaims(left), seen, budget);
}

function replaceClaims(
  calls: Calls,
  leadership: Leadership,
  value: string,
  seen: SeenClaims,
  budget: Budget,
): Promise<boolean> {
  const { leader, timeline } = calls.keys;
  const compare = [...guard(leader, leadership), { key: timeline, modRevision: seen.revision }];
  return settled(budget, async (repeated) => {
    const get = [{ get: timeline }];
    const answer = await calls.transact(compare, [{ put: timeline, value }], get, budget);
    return answer.succeeded || (repeated && answer.reads[0]?.value === value);
  });
}

/** From an earlier life's lease, or from another lease of ours, to this one. The claims stay. */
export async function moveLeaderKey(
  calls: Calls,
  contender: Contender,
  seenRevision: number,
  budget: Budget,
): Promise<CampaignResult> {
  const { leader } = calls.keys;
  return settle(calls, contender, budget, {
    compare: [
      { key: leader, value: contender.name },
      { key: leader, modRevision: seenRevision },
    ],
    effects: putLeader(calls, contender),
    witness: leader,
    didIt: (found) => found.modRevision > seenRevision,
  });
}

/** The end of a bootstrap: system identifier, configuration, leader key, first claim. */
export async function finishBootstrap(
  calls: Calls,
  contender: Contender,
  systemIdentifier: string,
  config: string,
  budget: Budget,
): Promise<CampaignResult> {
  const { keys } = calls;
  return settle(calls, contender, budget, {
    compare: [
      { key: keys.initialize, value: '' },
      { key: keys.bootstrap, value: contender.name },
      { key: keys.leader, createRevision: 0 },
    ],
    effects: [
      { put: keys.initialize, value: systemIdentifier },
      { put: keys.config, value: config },
      ...putLeader(calls, contender),
      { put: keys.timeline, value: encodeClaims([[1, contender.name]]) },
      { delete: keys.handover },
      { delete: keys.floor },
      { delete: keys.bootstrap },
    ],
    witness: keys.initialize,
    didIt: (_leader, witness) => witness?.value === systemIdentifier,
  });
}

function putLeader({ keys }: Calls, { name, leaseId, apiUrl, ttlSeconds }: Contender): Operation[] {
  return [
    { put: keys.leader, value: name, leaseId },
    { put: keys.elected, value: encodeElected(name, leaseId, apiUrl, ttlSeconds) },
  ];
}

/** What the caller knew of the claims when it decided. */
export interface SeenClaims {
  /** mod_revision of `tenure/timeline`; 0: absent. */
  readonly revision: number;
  /** Those of the last read, which saves asking again. */
  readonly remembered: TimelineClaims | null;
}

/** The new content of `tenure/timeline`; or why there can be none. */
async function reserve(
  calls: Calls,
  name: string,
  claim: number | null,
  seen: SeenClaims,
  budget: Budget,
): Promise<{ readonly value: string } | { readonly why: string }> {
  const claims = await claimsAt(calls, seen, budget);
  if (claims === null) return { why: 'the timeline reservations changed since the last read' };
  if (claim === null) return { value: encodeClaims(claims) };
  const highest = Math.max(0, ...claims.map(([claimed]) => claimed));
  if (claim <= highest)
    return { why: `timeline ${claim} is not above ${highest}, which is already reserved` };
  return { value: encodeClaims([...claims, [claim, name]]) };
}

/** The claims at the revision that the caller decided on; null when they have changed. */
async function claimsAt(
  calls: Calls,
  { revision, remembered }: SeenClaims,
  budget: Budget,
): Promise<readonly Claim[] | null> {
  if (remembered?.modRevision === revision) return remembered.claims;
  if (revision === 0) return [];
  const found = (await calls.get([calls.keys.timeline], budget)).reads[0] ?? undefined;
  const claims = decodeClaims(found, () => undefined);
  return claims?.modRevision === revision ? claims.claims : null;
}

interface Attempt {
  readonly compare: readonly Compare[];
  readonly effects: readonly Operation[];
  /** A key that the transaction writes and `didIt` recognises it by. */
  readonly witness: string;
  /** Given that the leader key shows our name and lease: was it this very transaction? */
  readonly didIt: (leader: KeyValue, witness: KeyValue | null) => boolean;
}

async function settle(
  calls: Calls,
  contender: Contender,
  budget: Budget,
  attempt: Attempt,
): Promise<CampaignResult> {
  const { leader } = calls.keys;
  const look = leader === attempt.witness ? [leader] : [leader, attempt.witness];
  const gets = look.map((key) => ({ get: key }));
  try {
    const answer = await calls.transact(attempt.compare, attempt.effects, gets, budget);
    if (answer.succeeded) return won(contender, answer, answer.revision);
    return judge(contender, attempt, answer) ?? lost(answer);
  } catch (error) {
    if (!(error instanceof StoreUnavailable && error.mayHaveHappened)) throw error;
    // What cannot be read is as unknown as before: the first error says more than the second.
    const answer = await calls.get(look, budget).catch(() => null);
    if (answer === null) throw error;
    const verdict = judge(contender, attempt, answer);
    if (verdict) return verdict;
    // Held by somebody else: settled. Free: the transaction may still be on its way.
    if (answer.reads[0] && answer.reads[0].value !== contender.name) return lost(answer);
    throw error;
  }
}

/** Won, when the leader key shows name and lease and this transaction put them there. */
function judge(contender: Contender, attempt: Attempt, answer: Transaction): CampaignResult | null {
  const [leader, witness = null] = answer.reads;
  if (!leader || leader.value !== contender.name || leader.leaseId !== contender.leaseId) {
    return null;
  }
  return attempt.didIt(leader, witness) ? won(contender, answer, leader.modRevision) : null;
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
