/** Whether the winner of an election has to replay the WAL archive before it is promoted. */
import { requestedFailover } from '../election/requested-candidate.ts';
import { validHandover } from '../memory/last-leader.ts';
import { hungAfterMs } from '../memory/unresponsive.ts';
import type { ClusterView, Observation } from '../model/model.ts';
import { walPosition } from '../model/wal-position.ts';
import { activeSync, hasShutdownLsn, syncEligibility } from '../sync/eligibility.ts';

/** How long the archive may deliver nothing, ms. 0: this member has every acknowledged commit without it. */
export function archiveWaitMs(observation: Observation, cluster: ClusterView): number {
  const { name, settings, postgres } = observation;
  const view = { settings, cluster };
  const listed = (activeSync(view)?.standbys.length ?? 0) > 0;
  if (listed && syncEligibility(name, view) !== 'no' && requestedFailover(cluster) === null)
    return 0;
  const sql = postgres.sql.known ? postgres.sql.value : null;
  const position = { lsn: (sql && walPosition(sql)) ?? 0, timeline: sql?.timeline ?? 0 };
  return hasShutdownLsn(validHandover({ observation, cluster }), position)
    ? 0
    : hungAfterMs(settings);
}
