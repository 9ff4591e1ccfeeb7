/** Which server of the remote cluster a standby cluster follows, and whether the local WAL allows it (rule S6). */

import type { CycleObservation } from '../memory/cycle.ts';
import { hostPort } from '../model/address.ts';
import { isAhead, type Position } from '../model/history.ts';
import type { RemoteMemory } from '../model/memory.ts';
import type { Known, Observation, PostgresFacts, Upstream, UpstreamFacts } from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { localHistory } from '../replica/compare-wal.ts';
import { type Rejoin, rejoin } from '../replica/rewind-or-clone.ts';

export interface RemoteAnswer {
  readonly server: Upstream;
  readonly facts: UpstreamFacts;
}

/** The upstream when no remote server is usable. WAL then comes only from restore_command. */
const NO_SERVER: Upstream = { name: 'no remote server', host: '', port: 0 };

/** Returns undefined unless this is a standby cluster. */
export function remoteServersOf({
  standbyCluster,
  remoteServers = [],
}: Settings): readonly Upstream[] | undefined {
  if (!standbyCluster) return undefined;
  return remoteServers.map(({ host, port }) => ({
    name: hostPort(host, port),
    host,
    port,
    remote: 'replica',
  }));
}

export function rememberRemote(
  before: RemoteMemory | undefined,
  { remoteServers: servers, cluster, postgres: { sql }, name }: CycleObservation,
): RemoteMemory | undefined {
  if (servers !== undefined)
    return {
      servers,
      source: servers.find((server) => server.name === before?.source?.name) ?? null,
    };
  if (sql.known && !sql.value.inRecovery) return undefined;
  if (!cluster.known) return before;
  const { config, leader, members } = cluster.value;
  const others = members.filter((member) => member.name !== name);
  if (others.some((member) => member.name === leader?.name && member.role === 'primary'))
    return undefined;
  // Without /config, a member that never saw the section learns of it from those that did.
  const reported =
    config.kind !== 'valid' &&
    others.some(({ role, tenure }) => role === 'standby_leader' || tenure?.standbyCluster);
  return before ?? (reported ? { servers: [], source: null } : undefined);
}

export function streamsFrom({ sql }: PostgresFacts, { host, port }: Upstream): boolean {
  const receiver = sql.known ? sql.value.walReceiver : null;
  return receiver?.status === 'streaming' && receiver.host === host && receiver.port === port;
}

/**
 * The primary on the latest timeline. Without a primary, a standby will do: a demoted cluster has none, and may still
 * hold WAL that has not arrived here.
 */
export function bestAnswer(
  answers: readonly RemoteAnswer[],
  postgres: PostgresFacts,
): RemoteAnswer | null {
  const newest = answers.toSorted(
    (a, b) => Number(isAhead(b.facts, a.facts)) - Number(isAhead(a.facts, b.facts)),
  );
  const current = newest.find(({ server }) => streamsFrom(postgres, server));
  const local = localPosition(postgres);
  const exhausted = current !== undefined && local.known && !isAhead(current.facts, local.value);
  const overtaken =
    exhausted &&
    newest.some(({ facts }) => facts.lsn > current.facts.lsn && isAhead(facts, local.value));
  return (
    newest.find(({ facts }) => !facts.inRecovery) ??
    (overtaken ? null : current) ??
    newest[0] ??
    null
  );
}

export function localPosition({ sql, walEnd }: PostgresFacts): Known<Position> {
  if (!sql.known) return walEnd;
  const { timeline } = sql.value;
  if (timeline === null) return { known: false, why: 'no timeline yet' };
  return { known: true, value: { timeline, lsn: standbyLsn(sql.value) } };
}

/**
 * Compares the local WAL with that of the server that answered. This cluster's timeline reservations say nothing about
 * another cluster's timelines, so only histories and the WAL itself count.
 */
export function compareWithUpstream(observation: Observation): Rejoin {
  const { upstream, postgres, settings, memory } = observation;
  if (!upstream.known) return { how: 'wait', why: upstream.why };
  const local = { ...localHistory(observation, localPosition(postgres)), unasked: false };
  const { name, timeline, inRecovery } = upstream.value;
  // With an archive alone there is no primary to rewind from, and the standby leader's later timeline is final.
  const final =
    memory.standbyCluster?.servers.length === 0 &&
    local.position.known &&
    timeline > local.position.value.timeline;
  const settled = final || postgres.interrupted !== null;
  const facts = { ...upstream, value: { ...upstream.value, inRecovery: inRecovery && !settled } };
  // The rewind job waits for the remote primary's checkpoint.
  const verdict = rejoin(
    observation.name,
    local,
    { name, checkpointDone: true, facts },
    null,
    settings,
  );
  if (verdict.how !== 'rewind' || !inRecovery) return verdict;
  const why = `${verdict.why}; pg_rewind needs standby_cluster.host`;
  return settings.removeDataDirectoryOnDivergedTimelines
    ? { how: 'clone', why }
    : { how: 'refuse', why: `${why}: set it, or reinitialize this member` };
}

/** Whether the data was just cloned or rewound, and may still have to stream the WAL that makes it consistent. */
export function isFreshCopy({
  postgres: { dataDirectory, interrupted },
  job,
}: Observation): boolean {
  const made = job?.outcome?.ok === true && ['clone', 'reinitialize', 'rewind'].includes(job.kind);
  return (
    interrupted === null &&
    dataDirectory.kind === 'cluster' &&
    (made || dataDirectory.unused === true)
  );
}

/** The remote server to stream from. One whose history was not compared is never chosen. */
export function remoteSource(observation: Observation): Upstream | null {
  const { remote, postgres, memory, settings } = observation;
  const { servers = [], source = null } = memory.standbyCluster ?? {};
  if (settings.tags.nostream) return null;
  if (remote === undefined)
    return servers.find((server) => streamsFrom(postgres, server)) ?? source;
  if (
    isFreshCopy(observation) ||
    (streamsFrom(postgres, remote) && memory.notStreamingSince === null)
  )
    return remote;
  if (!localPosition(postgres).known) return source;
  return compareWithUpstream(observation).how === 'follow' ? remote : null;
}

export function remoteUpstream(
  observation: Observation,
  server: Upstream | null = remoteSource(observation),
): Upstream {
  return {
    ...(server ?? NO_SERVER),
    remote: observation.lease.holdsLeaderKey ? 'leader' : 'replica',
  };
}
