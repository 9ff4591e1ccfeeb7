/** The leader's routine maintenance of the cluster's etcd keys and replication slots (contract 2.3, 5.16). */
import { clusterTimeline } from '../model/history.ts';
import type { Step } from '../model/model.ts';
import type { Situation } from '../situation.ts';
import { wantedSlots } from '../slots/slots.ts';

/** In pause too (contract 5.3.5, 5.10.2): then only nothing is dropped. */
export function upkeep(s: Situation): readonly Step[] {
  const { cluster, sql } = s;
  if (sql === null) return [];
  const steps: Step[] = [];
  if (cluster.initialize.kind !== 'initialized') {
    steps.push({ do: 'writeInitialize', systemIdentifier: sql.systemIdentifier });
  }
  if (cluster.config.kind === 'absent') steps.push({ do: 'writeConfig' });
  const timeline = sql.timeline;
  if (timeline !== null && historyIsBehind(s, timeline))
    steps.push({ do: 'writeHistory', timeline });
  const slots = wantedSlots(s);
  if (slots !== null) steps.push(slots);
  return steps;
}

/** `/history` does not tell of the present timeline yet. */
export function historyIsBehind({ observation, cluster }: Situation, timeline: number): boolean {
  // Gone, though it was written: somebody removed the cluster's keys (patronictl remove).
  if (cluster.history === null) return timeline > 1;
  if (observation.memory.historyWrittenFor === timeline) return false;
  return clusterTimeline(cluster.history) !== timeline;
}
