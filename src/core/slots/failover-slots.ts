/**
 * The settings behind PostgreSQL's failover slots (version 17 and later). A cluster without such a slot gets none.
 *
 * In synchronous mode, synchronized_standby_slots follows synchronous_standby_names in the same write of
 * postgresql.conf, so a consumer receives only commits that could be acknowledged (rules S2, S5). In asynchronous mode
 * it lists the slots of the candidates that stream.
 *
 * The order of changes matters. A standby's slot is added to the setting before `/status` names it, and is removed from
 * `/status` before it leaves the setting. A primary that is cut off from etcd therefore never waits for fewer standbys
 * than `/status` promises.
 */
import type { ClusterView, LogicalStatus } from '../model/cluster.ts';
import type { FailoverSettings } from '../model/logical-slots.ts';
import type { Observation, SqlFacts } from '../model/model.ts';
import { nameKey, PLACEHOLDER, slotName } from '../model/names.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { type Situation, situation as situationOf, upstreamOf } from '../situation.ts';
import { isUnresponsive } from '../sync/absence.ts';
import { parseRequirement, union } from '../sync/quorum.ts';
import { senderOf } from '../sync/standbys.ts';
import { isBeingCreated, slotsOutsideConfig } from './lost-slots.ts';
import { keepsCopies } from './ownership.ts';

/** In asynchronous mode, consumers wait this long for the candidates to connect to a new primary. */
const RECONNECT_MS = 3000;

/** The failover slots of this server and, on a standby, of the primary. */
export function failoverNames({ status }: ClusterView, sql: SqlFacts): readonly string[] {
  const own = sql.slots.filter(({ failover }) => failover).map(({ name }) => name);
  return sql.inRecovery ? union(own, status.logical?.failoverSlots ?? []) : own;
}

/** The slots of the members that a value of synchronous_standby_names lists. */
export function synchronousSlots(names: string, members: readonly string[]): readonly string[] {
  return (parseRequirement(names)?.names ?? [])
    .filter((name) => name !== PLACEHOLDER)
    .map((name) => slotName(members.find((member) => nameKey(member) === nameKey(name)) ?? name));
}

export function streamsFromLeader({ otherLeader }: Situation, { walReceiver }: SqlFacts): boolean {
  const leader = otherLeader && upstreamOf(otherLeader);
  return walReceiver?.host === leader?.host && walReceiver?.port === leader?.port;
}

/** Null: the cluster has no failover slot. */
export function failoverSettings(situation: Situation, sql: SqlFacts): FailoverSettings | null {
  const { observation, cluster } = situation;
  const { settings, name } = observation;
  if (!settings.useSlots || settings.standbyCluster) return null;
  if (failoverNames(cluster, sql).length === 0) return null;
  const relays = cluster.members.some(({ tags }) => tags.replicatefrom === name);
  const synchronize = synchronizes(situation, sql);
  const listed = sql.inRecovery
    ? []
    : union(publishedStandbys(situation, sql), streamingCandidates(situation, sql));
  return {
    synchronize,
    feedback: synchronize || relays || keepsCopies(settings),
    standbySlots: listed,
    members: union(
      cluster.members.map((member) => member.name),
      cluster.sync?.standbys ?? [],
    ),
  };
}

/**
 * Until the new primary publishes its own `/status`, its consumers wait for the standbys that the former primary
 * listed.
 */
export function settingsAtPromotion(situation: Situation, sql: SqlFacts): FailoverSettings | null {
  const settings = failoverSettings(situation, sql);
  return settings && { ...settings, standbySlots: publishedStandbys(situation, sql) };
}

/** PostgreSQL synchronizes slots only from a primary, and only its worker can advance or drop a synced slot. */
function synchronizes(situation: Situation, sql: SqlFacts): boolean {
  const { settings } = situation.observation;
  const wanted = keepsCopies(settings) || (sql.inRecovery && sql.slots.some((one) => one.synced));
  if (!wanted || settings.tags.replicatefrom === null) return wanted;
  const daemonAdvances = sql.slots.some(({ failover, synced }) => failover && !synced);
  return sql.inRecovery && streamsFromLeader(situation, sql) && !daemonAdvances;
}

/**
 * The standbys' slots that `/status` names. Slots that are missing here are left out, because early minor versions of
 * PostgreSQL reject a setting that names one.
 */
function publishedStandbys({ observation, cluster }: Situation, sql: SqlFacts): readonly string[] {
  return Object.keys(cluster.status.logical?.standbySlots ?? {}).filter(
    (slot) => slot !== slotName(observation.name) && sql.slots.some(({ name }) => name === slot),
  );
}

function streamingCandidates(situation: Situation, sql: SqlFacts): readonly string[] {
  const { settings, memory, now } = situation.observation;
  if (settings.synchronousMode !== 'off') return [];
  const { standbys, primarySince } = memory.streaming;
  return situation.cluster.members
    .filter((member) => {
      if (staysOutOfRace(member.tags)) return false;
      if (senderOf(situation, sql, member) !== null) return !isUnresponsive(situation, sql, member);
      const expected =
        standbys[nameKey(member.name)] === undefined && now - (primarySince ?? now) < RECONNECT_MS;
      return expected && sql.standbySlots?.includes(slotName(member.name));
    })
    .map(({ name }) => slotName(name));
}

/**
 * What the primary publishes in `/status.logical`. It reports the value of synchronized_standby_slots that is in force,
 * which the operator may have set. Null: there is nothing to publish.
 */
export function logicalStatus(observation: Observation): LogicalStatus | null {
  const { cluster, postgres, settings, name: primary } = observation;
  if (!cluster.known || !settings.useSlots || settings.standbyCluster) return null;
  const before = cluster.value.status.logical ?? null;
  if (!postgres.sql.known) return before;
  const sql = postgres.sql.value;
  const created = sql.slots.filter((slot) => !isBeingCreated(slot));
  const failoverSlots = failoverNames(cluster.value, { ...sql, slots: created });
  const forks = sql.slots.flatMap(({ name, forkLsn }) =>
    forkLsn === undefined ? [] : [[name, forkLsn] as const],
  );
  const outside = slotsOutsideConfig(observation, cluster.value, sql);
  if (failoverSlots.length + forks.length + Object.keys(outside).length === 0) return null;
  const inForce = (slot: string): boolean => sql.standbySlots?.includes(slot) === true;
  const members = cluster.value.members.map(({ name }) => name);
  const standbySlots = streamingCandidates(situationOf(observation, cluster.value), sql)
    .filter(inForce)
    .map((slot) => [slot, before?.standbySlots[slot] ?? sql.currentLsn ?? 0] as const);
  return {
    primary,
    failoverSlots,
    synchronous:
      settings.synchronousMode !== 'off' &&
      synchronousSlots(sql.synchronousStandbyNames, members).every(inForce),
    standbySlots: Object.fromEntries(standbySlots),
    forks: Object.fromEntries(forks),
    ...outside,
  };
}
