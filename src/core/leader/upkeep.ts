/** The leader's routine maintenance of the cluster's etcd keys and replication slots. */
import { clusterTimeline } from '../model/history.ts';
import type { Step } from '../model/model.ts';
import type { Situation } from '../situation.ts';
import { wantedSlots } from '../slots/slots.ts';

/** These steps also run while the cluster is paused, but no slot is dropped then. */
export function upkeep(situation: Situation): readonly Step[] {
  const { cluster, sql } = situation;
  if (sql === null) return [];
  const steps: Step[] = [];
  if (cluster.initialize.kind !== 'initialized') {
    steps.push({ do: 'writeInitialize', systemIdentifier: sql.systemIdentifier });
  }
  if (cluster.config.kind === 'absent') steps.push({ do: 'writeConfig' });
  const timeline = sql.timeline;
  if (timeline !== null && historyIsBehind(situation, timeline))
    steps.push({ do: 'writeHistory', timeline });
  const slots = wantedSlots(situation);
  if (slots !== null) steps.push(slots);
  return steps;
}

/** Whether `/history` lacks the current timeline. */
export function historyIsBehind({ observation, cluster }: Situation, timeline: number): boolean {
  // The key may have been deleted after it was written, for example by `patronictl remove`.
  if (cluster.history === null) return timeline > 1;
  if (observation.memory.historyWrittenFor === timeline) return false;
  return clusterTimeline(cluster.history) !== timeline;
}
