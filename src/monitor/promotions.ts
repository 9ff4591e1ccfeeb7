/** Runs the failover forecast on reports that were read up to a second apart. Pure. */
import { type Forecast, forecastFailover } from '../core/election/forecast.ts';
import type { PeerFacts } from '../core/model/model.ts';
import { type Collected, type CollectedMember, primaryOf, sampledAt } from './collected.ts';
import { receivedLsn } from './replication.ts';

export function forecastOf(collected: Collected, readsEtcd: boolean): Omit<Forecast, 'contenders'> {
  const { cluster, settings, name: own } = collected.snapshot;
  if (cluster === null || !readsEtcd) {
    const reason = `eligibility is unknown while ${own} cannot read etcd`;
    const others = collected.members.filter(({ name }) => name !== cluster?.leader?.name);
    return { winner: null, members: others.map(({ name }) => ({ name, eligible: false, reason })) };
  }
  const status = {
    ...cluster.status,
    optime: optimeBeforeReports(collected, cluster.status.optime),
  };
  const answers = collected.members.map((member) => factsOf(collected, member));
  return forecastFailover({ ...cluster, status }, settings, answers);
}

/** Against an LSN that the leader published after they were queried, all standbys would seem to lag. */
function optimeBeforeReports(collected: Collected, optime: number | null): number | null {
  const primary = primaryOf(collected);
  const at = (primary && sampledAt(primary)) ?? null;
  if (optime === null || at === null) return optime;
  const earlier = collected.walTimes.findLast((sample) => sample.at < at)?.lsn;
  return Math.min(optime, earlier ?? primary?.report?.server?.lsn ?? optime);
}

function factsOf(collected: Collected, member: CollectedMember): PeerFacts {
  const { name, report, failure } = member;
  if (!report?.server)
    return { ...report?.facts, name, answer: { known: false, why: failure ?? 'no report yet' } };
  const { answer } = report.facts;
  if (!answer.known || !answer.value.inRecovery) return report.facts;
  const position = Math.max(answer.value.position, receivedLsn(collected, member) ?? 0);
  return { ...report.facts, answer: { known: true, value: { ...answer.value, position } } };
}
