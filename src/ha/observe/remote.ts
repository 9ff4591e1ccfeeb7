/** Asks the servers of a standby cluster's remote cluster which of them to follow. */
import { type Clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { ClusterView, Observation, PostgresFacts, Upstream } from '../../core/model/model.ts';
import { NOT_STREAMING_MS, WAITING_MS } from '../../core/standby-cluster/rejoin.ts';
import { bestAnswer, type RemoteAnswer, streamsFrom } from '../../core/standby-cluster/remote.ts';
import {
  BRIEF_KEEP_MS,
  isLoginPending,
  type Postgres,
  type UpstreamQueryOptions,
} from '../../postgres/postgres.ts';

const TIMEOUT_MS = 2000;
/** After one primary has answered, how long to wait for another one on a later timeline. */
const OTHERS_MS = 250;

type Frame = Pick<
  Observation,
  'name' | 'settings' | 'lease' | 'job' | 'request' | 'memory' | 'stopping'
>;

/** Whether this cycle's decision may depend on the remote cluster. */
export function needsRemote(
  cluster: ClusterView | null,
  { postmaster, sql }: PostgresFacts,
  frame: Frame,
  now: number,
): boolean {
  const { memory, job, settings, lease } = frame;
  if (!memory.standbyCluster?.servers.length || frame.stopping || frame.request !== null)
    return false;
  if (sql.known && !sql.value.inRecovery) return false;
  if (job?.outcome === null) return job.kind === 'start' && now - job.startedAt >= WAITING_MS;
  if (lease.holdsLeaderKey || cluster === null) return lease.holdsLeaderKey;
  if (!settings.standbyCluster) return cluster.leader === null;
  if (postmaster.kind === 'none') return true;
  return cluster.leader === null
    ? now - (memory.leaderlessSince ?? now) >= WAITING_MS
    : now - (memory.notStreamingSince ?? now) >= NOT_STREAMING_MS;
}

export interface RemoteQuestion {
  readonly servers: readonly Upstream[];
  readonly local: PostgresFacts;
  /** A server with another identifier belongs to a different cluster. Null: not known yet. */
  readonly systemIdentifier: string | null;
  /** The LSN at which this standby is stuck; null: it is not. */
  readonly walAt: number | null;
  /** If true, a standby's answer counts only if every server answers: an unresponsive one may be the primary. */
  readonly beforePromotion: boolean;
}

/** @throws Error no server gave a usable answer; the message has the reason for each */
export async function askRemote(
  { clock, postgres }: { readonly clock: Clock; readonly postgres: Pick<Postgres, 'askUpstream'> },
  question: RemoteQuestion,
): Promise<RemoteAnswer> {
  const { servers, local, systemIdentifier } = question;
  const answers: RemoteAnswer[] = [];
  const errors: unknown[] = [];
  const primary = Promise.withResolvers<void>();
  const ask = async (server: Upstream): Promise<void> => {
    try {
      const facts = await postgres.askUpstream(server, TIMEOUT_MS, asking(question));
      if (systemIdentifier !== null && facts.systemIdentifier !== systemIdentifier)
        throw new Error(
          `${server.name} belongs to another cluster: its system identifier is ${facts.systemIdentifier}, not ${systemIdentifier}`,
        );
      answers.push({ server, facts });
      if (!facts.inRecovery) primary.resolve();
    } catch (error) {
      errors.push(error);
    }
  };
  const current = servers.find((server) => streamsFrom(local, server));
  if (current !== undefined) await ask(current);
  if (answers[0]?.facts.inRecovery === false) return answers[0];
  const all = Promise.all(servers.filter((server) => server !== current).map(ask));
  await Promise.race([all, primary.promise]);
  await within(clock, OTHERS_MS, 'the remote cluster', all).catch(() => undefined);
  // Sort by configured order, so that the choice among equal answers is stable.
  answers.sort((a, b) => servers.indexOf(a.server) - servers.indexOf(b.server));
  const best = bestAnswer(answers, local);
  const doubtful = question.beforePromotion && best?.facts.inRecovery && errors.length > 0;
  if (best === null || doubtful)
    throw errors.find(isLoginPending) ?? new Error(errors.map(messageOf).sort().join('; '));
  return best;
}

/** The WAL of a running standby is compared too: it may have been started while the remote cluster was unreachable. */
function asking({ local: { sql, walEnd }, walAt }: RemoteQuestion): UpstreamQueryOptions {
  const how = { keepMs: BRIEF_KEEP_MS, ...(walAt !== null && { walAt }) };
  if (walEnd.known) return { ...how, walEnd: walEnd.value };
  if (!sql.known || sql.value.walReceiver !== null) return how;
  const { timeline, replayLsn: lsn } = sql.value;
  return timeline === null || lsn === null ? how : { ...how, walEnd: { timeline, lsn } };
}
