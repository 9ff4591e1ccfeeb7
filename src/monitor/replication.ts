/** A standby's upstream and lag. Pure. */
import { formatLsn } from '../core/model/lsn.ts';
import { nameKey } from '../core/model/names.ts';
import { upstreamOf } from '../core/situation.ts';
import type { ReplicationStatus } from '../protocol/cluster-status.ts';
import type { SenderStatistics } from '../protocol/statistics.ts';
import { type Collected, type CollectedMember, primaryOf, sampledAt } from './collected.ts';
import { ageBeyond } from './wal-times.ts';

interface Link {
  readonly upstream: CollectedMember;
  readonly sender: SenderStatistics | undefined;
}

export function lsnText(lsn: number | null | undefined): string | null {
  return typeof lsn === 'number' ? formatLsn(lsn) : null;
}

export function replicationOf(collected: Collected, member: CollectedMember): ReplicationStatus {
  const { upstream, sender } = linkOf(collected, member) ?? {};
  const server = member.report?.server;
  const replayLsn = lsnText(sender?.replayLsn ?? server?.lsn);
  const lagBytes = bytesBehind(collected, member, []);
  return {
    upstream: upstream?.name ?? null,
    syncState: sender?.syncState ?? null,
    sentLsn: lsnText(sender?.sentLsn),
    writeLsn: lsnText(sender?.writeLsn),
    flushLsn: lsnText(sender?.flushLsn ?? server?.receiveLsn),
    replayLsn,
    lagBytes,
    lagSeconds: lagBytes && secondsBehind(collected, member.name, { lagBytes, replayLsn, sender }),
    ...(server?.replayPaused && { replayPaused: true }),
  };
}

/** What the standby had received when the primary was queried, according to its upstream. */
export function receivedLsn(collected: Collected, member: CollectedMember): number | null {
  const { flushLsn, replayLsn } = linkOf(collected, member)?.sender ?? {};
  const end = primaryOf(collected)?.report?.server?.lsn;
  const lag = bytesBehind(collected, member, []);
  if (!end || !flushLsn || !replayLsn || lag === null) return null;
  return Math.min(end, end - lag + flushLsn - replayLsn);
}

/** The standby's own report takes precedence: a former upstream keeps its walsender until wal_sender_timeout. */
function linkOf({ members }: Collected, { name, report }: CollectedMember): Link | undefined {
  const receiver = report?.statistics?.receiver;
  if (receiver === null) return undefined;
  const links = members
    .filter((other) => other.name !== name)
    .map((upstream) => ({
      upstream,
      sender: upstream.report?.server?.senders.find((one) => nameKey(one.name) === nameKey(name)),
    }));
  const byAddress = links.find(({ upstream: { key } }) => {
    const address = key && upstreamOf(key);
    return address !== null && address.host === receiver?.host && address.port === receiver.port;
  });
  return byAddress ?? links.find(({ sender }) => sender !== undefined);
}

/**
 * Members are queried up to a second apart, so comparing their LSNs would show a second's WAL as lag.
 * Each hop is therefore measured within the upstream's query where possible, and the hops are added.
 */
function bytesBehind(
  collected: Collected,
  member: CollectedMember,
  below: readonly CollectedMember[],
): number | null {
  const primary = primaryOf(collected);
  const end = primary?.report?.server?.lsn ?? null;
  if (end === null || below.includes(member)) return null;
  if (member === primary) return 0;
  const link = linkOf(collected, member);
  const replayed = link?.sender?.replayLsn ?? null;
  const upstreamLsn = link?.upstream.report?.server?.lsn ?? null;
  if (link !== undefined && replayed !== null && upstreamLsn !== null) {
    const above = bytesBehind(collected, link.upstream, [...below, member]);
    // The hop is negative when the upstream forwards WAL that it has not replayed.
    if (above !== null) return Math.max(0, above + upstreamLsn - replayed);
  }
  const own = member.report?.server?.lsn ?? null;
  if (own === null) return null;
  // A standby that is ahead on another timeline has diverged; it has not caught up.
  if (own > end && member.report?.timeline !== primary?.report?.timeline) return null;
  return Math.max(0, end - own);
}

/**
 * The age of the oldest WAL that is not replayed. replay_lag alone changes only when the standby
 * replies and covers one hop; the time of the last replayed commit would count idle time as lag.
 */
function secondsBehind(
  collected: Collected,
  name: string,
  {
    lagBytes,
    replayLsn,
    sender,
  }: { lagBytes: number; replayLsn: string | null } & Pick<Link, 'sender'>,
): number {
  const { walTimes, previous, snapshot } = collected;
  const primary = primaryOf(collected);
  const at = (primary && sampledAt(primary)) ?? snapshot.now;
  const estimates = [
    ageBeyond(walTimes, (primary?.report?.server?.lsn ?? 0) - lagBytes, at),
    (sender?.replayLagSeconds ?? 0) * 1000,
  ];
  const before = previous?.members.find((one) => one.name === name)?.replication;
  if (previous && before?.lagBytes && before.replayLsn === replayLsn)
    estimates.push((before.lagSeconds ?? 0) * 1000 + at - previous.at);
  return Math.round(Math.max(...estimates)) / 1000;
}
