/**
 * `GET /cluster`, `/history` and `/config` (C-3.4, C-3.5), from the last view of the store. Pure.
 *
 * Unlike Patroni, which reads the store for each `/cluster`, the answer is as old as the last tick
 * (rule F6), and it is still given when the store cannot be reached.
 */
import type { HistoryEntry } from '../core/model/history.ts';
import { clusterBody } from '../protocol/cluster-body.ts';
import type { View } from './answer.ts';
import { problem } from './errors.ts';

export const clusterAnswer: View = (snapshot) => {
  const view = snapshot.cluster;
  if (view === null) return problem('no_view');
  return { status: 200, body: () => clusterBody(snapshot, view) };
};

/** An absent or unreadable `/history` shows as `[]`, as Patroni shows it. */
export const historyAnswer: View = ({ cluster }) => {
  if (cluster === null) return problem('no_view');
  return { status: 200, body: () => (cluster.history ?? []).map(historyRow) };
};

/** Not knowing the configuration (503) and there being none (502) are different (rule S4). */
export const configAnswer: View = ({ cluster }) => {
  if (cluster === null) return problem('no_view');
  const { config } = cluster;
  return config.kind === 'valid'
    ? { status: 200, body: () => config.values }
    : problem('no_config');
};

/** Who has to agree that a leader goes on without the store (C-3.5). */
export const failsafeAnswer: View = ({ cluster }) => {
  const list = cluster?.failsafe ?? null;
  return list === null ? problem('no_failsafe') : { status: 200, body: () => list };
};

/** `[timeline, switch position, reason, time?, leader?]`; a leader never comes without a time. */
function historyRow({ timeline, switchLsn, reason, at, leader }: HistoryEntry): readonly unknown[] {
  const row = [timeline, switchLsn, reason];
  if (at === undefined) return row;
  return leader === undefined ? [...row, at] : [...row, at, leader];
}
