/** On how many machines the primary's commits are. Pure. */
import type { SenderStatistics } from '../protocol/statistics.ts';
import { type Collected, primaryOf } from './collected.ts';

/** The copies that a commit has when it is acknowledged, with the primary's own. Null: unknown. */
export function commitCopies(collected: Collected): number | null {
  const server = primaryOf(collected)?.report?.server;
  // `/sync` names the standbys, and how many of them may lack a commit.
  const { leader, sync } = collected.snapshot.cluster ?? {};
  const { standbys = [], quorum: mayLack = 0 } = sync ?? {};
  const promised = Math.max(1, standbys.length - mayLack);
  if (!server) return leader?.name === sync?.leader && standbys.length > 0 ? 1 + promised : null;
  if (server.inRecovery) return null;
  const named = (state: string): Set<SenderStatistics['name']> =>
    new Set(server.senders.flatMap(({ name, syncState }) => (syncState === state ? name : [])));
  const quorum = named('quorum').size;
  if (quorum === 0) return 1 + named('sync').size;
  return 1 + Math.min(quorum, promised);
}
