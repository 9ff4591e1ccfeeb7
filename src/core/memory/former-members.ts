/** Remembers members whose keys vanished in an etcd outage or reset, so that the leader race still queries them. */

import { livePrimary } from '../election/live-primary.ts';
import type { ClusterView } from '../model/cluster.ts';
import type { FormerMembers } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import type { Memory } from '../model/memory.ts';
import type { Observation, PeerFacts } from '../model/model.ts';
import { nameKey } from '../model/names.ts';
import { lookedAt } from '../sync/streaming.ts';
import { isEmptied } from '../timeline/reservations.ts';
import { patroniLedSince } from './last-leader.ts';

export const NO_MEMBERS: FormerMembers = {
  urls: {},
  leader: null,
  led: {},
  missedAt: {},
  readAt: null,
  keptUntil: 0,
};

/** Members that lost their keys together write them again within this time. */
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
  // If the leader key vanished before this daemon started, `tenure/elected` names its holder.
  const name = (cluster.value.leader ?? cluster.value.elected)?.name ?? '';
  // The leader's member key may have vanished with the leader key, before this daemon saw it lead.
  const apiUrl = present[name] ?? before.urls[name];
  const leader = apiUrl === undefined ? before.leader : { name, apiUrl };
  const { led, missedAt } =
    cluster.value.leader === null
      ? withoutLongMissing(before, now)
      : withRecentlyMissing(before, present, now);
  return { urls, leader, led, missedAt, readAt: now, keptUntil };
}

type Led = Pick<FormerMembers, 'led' | 'missedAt'>;

/** Keeps members whose keys have only just vanished: leases are revoked one by one, and the leader's may be the last. */
function withRecentlyMissing(
  before: FormerMembers,
  present: FormerMembers['urls'],
  now: number,
): Led {
  if (before.led === present) return { led: present, missedAt: NO_MEMBERS.missedAt };
  // A former leader may be cut off from etcd permanently: see `answerOfVanishedMember`.
  const missed = Object.entries(before.led).filter(
    ([name]) => !(name in present) && name !== before.leader?.name,
  );
  if (missed.length === 0) return { led: present, missedAt: NO_MEMBERS.missedAt };
  const missedAt = Object.fromEntries(missed.map(([name]) => [name, before.missedAt[name] ?? now]));
  return withoutLongMissing({ led: { ...present, ...Object.fromEntries(missed) }, missedAt }, now);
}

/** Drops the members whose keys have been missing for `COMING_BACK_MS`. */
function withoutLongMissing({ led, missedAt }: Led, now: number): Led {
  const isKept = ([name]: readonly [string, unknown]): boolean =>
    now - (missedAt[name] ?? now) < COMING_BACK_MS;
  return {
    led: Object.fromEntries(Object.entries(led).filter(isKept)),
    missedAt: Object.fromEntries(Object.entries(missedAt).filter(isKept)),
  };
}

/**
 * Adds the last leader's address from `tenure/elected`, for a daemon that never saw its member key. This lasts only as
 * long as its lease could, because that key is permanent and the address may be reassigned.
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
  if (now - (leaderlessSince ?? now) >= leaseMs || patroniLedSince(elected, cluster))
    return members;
  return { ...members, leader: { name: elected.name, apiUrl: elected.apiUrl } };
}

/** etcd has not been read for so long that leases may have expired. */
function isUnread({ readAt }: FormerMembers, now: number, ttlMs: number): boolean {
  return now - (readAt ?? now) >= ttlMs / 2;
}

/** Within the last `ttl`, this daemon went long without reading etcd. That includes being frozen in this cycle. */
export function hadRecentEtcdOutage(members: FormerMembers, now: number, ttlMs: number): boolean {
  return now < members.keptUntil || isUnread(members, now, ttlMs);
}

/** The addresses in the member keys. Returns `known` itself if they are unchanged, as in almost every cycle. */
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
 * The members whose keys vanished together with the leader key, without a release. A frozen etcd member may revoke live
 * leases when it resumes (etcd issue 15247, up to 3.4.28 and 3.5.10). The leader then still accepts writes and takes
 * its key back. If it has failed, a vanished member may have more WAL than those that have keys.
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
 * Filters the response of a vanished member. That it runs as a primary always counts. Its LSN counts only briefly, and
 * the last leader's never, because the member may be cut off from etcd permanently.
 */
export function answerOfVanishedMember(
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
 * The synchronous standbys whose member keys are missing but expected back. After an etcd outage, their keys return a
 * little later than that of a leader that kept running. A standby that streamed just now is also expected back, because
 * etcd may have revoked all leases by mistake (test/sim/found/all-leases-revoked-under-a-quorum.json).
 */
export function syncStandbysExpectedBack(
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
