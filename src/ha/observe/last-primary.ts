/** Asks the last leader's PostgreSQL whether it has outlived its lease, as it does when its daemon stops in a pause. */
import { primaryToAsk } from '../../core/memory/last-primary.ts';
import type { ClusterView, Observation, PostgresFacts } from '../../core/model/model.ts';
import { BRIEF_KEEP_MS, type Postgres } from '../../postgres/postgres.ts';

/** A server that gives no answer is left to the waits of `awaitUnfencedPrimary`. */
export async function askLastPrimary(
  postgres: Pick<Postgres, 'askUpstream'>,
  cluster: ClusterView,
  { sql }: PostgresFacts,
  frame: Pick<Observation, 'memory' | 'name' | 'settings'>,
  timeoutMs: number,
): Promise<Pick<Observation, 'unfencedPrimary'>> {
  const server = primaryToAsk(frame, cluster);
  // Only a standby can be promoted, and a running primary retakes the leader key without this delay.
  if (server === null || !sql.known || !sql.value.inRecovery) return {};
  const answer = await postgres
    .askUpstream(server, timeoutMs, { keepMs: BRIEF_KEEP_MS })
    .catch(() => null);
  const { initialize } = cluster;
  const isOurs =
    initialize.kind === 'initialized' && answer?.systemIdentifier === initialize.systemIdentifier;
  return isOurs && answer?.inRecovery === false ? { unfencedPrimary: server } : {};
}
