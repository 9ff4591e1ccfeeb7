/**
 * `GET /cluster`, `/history` and `/config` (C-3.4, C-3.5). Pure.
 *
 * Patroni reads etcd for each `/cluster`. These responses come from the last HA cycle (rule F6), so they are also
 * available while etcd is unreachable.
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

/** An unknown configuration (503) differs from an absent one (502); see rule S4. */
export const configAnswer: View = ({ cluster }) => {
  if (cluster === null) return problem('no_view');
  const { config } = cluster;
  return config.kind === 'valid'
    ? { status: 200, body: () => config.values }
    : problem('no_config');
};

/** The members that must agree before a leader continues without etcd (C-3.5). */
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
