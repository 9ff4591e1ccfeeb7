/**
 * Remembers members whose keys vanished in an etcd outage or reset, so that the leader race still queries them
 * (simulator, fb0-154, pc0-6034).
 */

import { livePrimary } from '../election/live-primary.ts';
import type { ClusterView } from '../model/cluster.ts';
import type { FormerMembers } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import type { Memory } from '../model/memory.ts';
import type { Observation, PeerFacts } from '../model/model.ts';
import { nameKey } from '../model/names.ts';
import { lookedAt } from '../sync/streaming.ts';
import { isEmptied } from '../timeline/reservations.ts';
import { ledSince } from './last-leader.ts';

export const NO_MEMBERS: FormerMembers = {
  urls: {},
  leader: null,
  led: {},
  missedAt: {},
  readAt: null,
  keptUntil: 0,
};

/** Members that lost their keys together are back within this time, ms. */
export const COMING_BACK_MS = 3000;

export function rememberMembers(
  before: FormerMembers,
  cluster: Known<ClusterView>,
  now: number,
  ttlMs: number,
): FormerMembers {
  if (!cluster.known) return before;
  const present = addresses(cluster.value, before.urls);
  const keptUntil = isUnread(before, now, ttlMs) ? now + ttlMs : before.keptUntil;
  const kept = now < keptUntil || isEmptied(cluster.value);
  const urls = kept ? { ...before.urls, ...present } : present;
  // Where the key went before this daemon began, `tenure/elected` says whose it was (simulator, b2-4-786).
  const name = (cluster.value.leader ?? cluster.value.elected)?.name ?? '';
  // Its member key may be gone together with the leader key, before this daemon has seen it lead (simulator, q-1-2-624).
  const apiUrl = present[name] ?? before.urls[name];
  const leader = apiUrl === undefined ? before.leader : { name, apiUrl };
  const { led, missedAt } =
    cluster.value.leader === null ? sinceLed(before, now) : whileLed(before, present, now);
  return { urls, leader, led, missedAt, readAt: now, keptUntil };
}

type Led = Pick<FormerMembers, 'led' | 'missedAt'>;

/**
 * Leases are revoked one by one, and the leader's may be the last: whose key went a moment before is not forgotten for
 * that (simulator, test-590581).
 */
function whileLed(before: FormerMembers, present: FormerMembers['urls'], now: number): Led {
  if (before.led === present) return { led: present, missedAt: NO_MEMBERS.missedAt };
  // A former leader may be cut off from the store for good: see `withoutKey`.
  const missed = Object.entries(before.led).filter(
    ([name]) => !(name in present) && name !== before.leader?.name,
  );
  if (missed.length === 0) return { led: present, missedAt: NO_MEMBERS.missedAt };
  const missedAt = Object.fromEntries(missed.map(([name]) => [name, before.missedAt[name] ?? now]));
  return sinceLed({ led: { ...present, ...Object.fromEntries(missed) }, missedAt }, now);
}

/** Without those who have been missed for long enough. */
function sinceLed({ led, missedAt }: Led, now: number): Led {
  const isKept = ([name]: readonly [string, unknown]): boolean =>
    now - (missedAt[name] ?? now) < COMING_BACK_MS;
  return {
    led: Object.fromEntries(Object.entries(led).filter(isKept)),
    missedAt: Object.fromEntries(Object.entries(missedAt).filter(isKept)),
  };
}

/**
 * With the address that the last leader left at its election, for who has never seen its member key (simulator,
 * test-356434). For as long as its lease could have lived: that key stays for ever, and the address may become another's.
 */
export function withElected(
  { members, leaderlessSince }: Pick<Memory, 'members' | 'leaderlessSince'>,
  cluster: ClusterView,
  now: number,
  ttlMs: number,
): FormerMembers {
  const { elected } = cluster;
  if (elected?.apiUrl === undefined || elected.name === members.leader?.name) return members;
  const leaseMs = Math.max(ttlMs, elected.ttlMs ?? 0);
  if (now - (leaderlessSince ?? now) >= leaseMs || ledSince(elected, cluster)) return members;
  return { ...members, leader: { name: elected.name, apiUrl: elected.apiUrl } };
}

/** For so long that leases may have ended. */
function isUnread({ readAt }: FormerMembers, now: number, ttlMs: number): boolean {
  return now - (readAt ?? now) >= ttlMs / 2;
}

/** This node saw nothing of the store for long, less than a ttl ago: also by standing still in its present look. */
export function wasBlind(members: FormerMembers, now: number, ttlMs: number): boolean {
  return now < members.keptUntil || isUnread(members, now, ttlMs);
}

/** Of those whose keys are there; `known` itself while they are the same, as at almost every look. */
function addresses({ members }: ClusterView, known: FormerMembers['urls']): FormerMembers['urls'] {
  const names = Object.keys(known);
  const same =
    names.length === members.length &&
    members.every(({ name, apiUrl }, index) => names[index] === name && known[name] === apiUrl);
  if (same) return known;
  return Object.fromEntries(
    members.flatMap(({ name, apiUrl }) => (apiUrl === null ? [] : [[name, apiUrl]])),
  );
}

/**
 * Whose keys have gone without a word, together with the leader key. An etcd member that stood still may revoke the leases
 * of the living when it goes on (etcd issue 15247, up to 3.4.28 and 3.5.10): then the leader writes, and takes its key back;
 * where it has fallen, another may hold more than those whose keys are there (simulator, rv0-154).
 */
export function vanishedMembers(
  { led, leader: last }: FormerMembers,
  { leader, members, handover }: ClusterView,
  own: string,
): readonly { readonly name: string; readonly apiUrl: string }[] {
  if (leader !== null) return [];
  const here = new Set([own, handover?.leader, ...members.map(({ name }) => name)]);
  const urls = last === null ? led : { ...led, [last.name]: last.apiUrl };
  return Object.entries(urls).flatMap(([name, apiUrl]) =>
    here.has(name) ? [] : [{ name, apiUrl }],
  );
}

/**
 * What counts of the answer of one of them: whether it leads. Where its WAL ends counts for a moment only, and never that of
 * the last leader: it may be cut off from the store for good.
 */
export function withoutKey(
  peer: PeerFacts,
  { members, leaderlessSince }: Memory,
  now: number,
): readonly PeerFacts[] {
  const soon = now - (leaderlessSince ?? now) < COMING_BACK_MS;
  const mayLead = peer.answer.known && soon && peer.name !== members.leader?.name;
  if (mayLead || livePrimary([peer]) !== null) return [peer];
  const answer = { known: false, why: 'it has no member key' } as const;
  return peer.told === undefined ? [] : [{ ...peer, answer }];
}

/**
 * Synchronous standbys whose keys are away, and are expected back. Those that an outage of the store has taken are back a
 * moment later than a leader that went on (simulator, ma0-2556). Nor has a member gone that streamed just now: etcd may
 * have revoked its lease by mistake, and all others with it (wb-1273).
 */
export function keyless(
  { memory, settings, now, name: own }: Observation,
  { members, sync }: ClusterView,
): readonly { readonly name: string }[] {
  const { urls, keptUntil, missedAt } = memory.members;
  const afterOutage = now < keptUntil - settings.ttlMs / 2;
  const hasJustStreamed = (name: string): boolean => {
    const at = memory.streaming.standbys[nameKey(name)]?.streamingAt;
    return at !== undefined && lookedAt({ memory, now }) - at < settings.ttlMs / 2;
  };
  return (sync?.standbys ?? [])
    .filter((name) => (afterOutage && name in urls) || (name in missedAt && hasJustStreamed(name)))
    .filter((name) => name !== own && members.every((one) => one.name !== name))
    .map((name) => ({ name }));
}
