/** The query that a synchronous primary runs between HA cycles. It reads shared memory only. */
import type { Activity } from '../../core/model/activity.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { SENDERS, SLOTS } from '../sql/lock-free-views.ts';
import type { Prepared } from '../sql/session.ts';
import { FLUSH_LAG_MS, SENDER_STATE, TIME, WAITING_COMMITS } from './facts.ts';

const ACTIVITY_SQL = `SELECT json_build_array(pg_conf_load_time(), pg_current_wal_flush_lsn(),
  current_setting('synchronous_standby_names'), ${WAITING_COMMITS},
  (SELECT json_agg(json_build_array(pid, ${SENDER_STATE}, sync_state, flush_lsn, replay_lsn, to_char(reply_time, ${TIME}),
    ${FLUSH_LAG_MS}))
    FROM ${SENDERS} r),
  (SELECT json_agg(json_build_array(slot_name, active, restart_lsn, confirmed_flush_lsn, wal_status))
    FROM ${SLOTS})
)::text AS activity`.replace(/\s+/g, ' ');

/** Fails on a standby. */
export const ACTIVITY_QUERY: Prepared = { name: 'tenure_activity', sql: ACTIVITY_SQL };

type Text = string | null;
type Sender = [
  pid: number,
  state: Text,
  sync: Text,
  flush: Text,
  replay: Text,
  replied: Text,
  lag: number | null,
];
type Slot = [name: string, active: boolean, restart: Text, confirmed: Text, walStatus: Text];
type Document = [
  loadedAt: string,
  current: string,
  names: string,
  waiting: string[],
  senders: Sender[] | null,
  slots: Slot[] | null,
];

/** `loadedAt` is when the server last read its configuration files. @throws SyntaxError */
export function parseActivity(text: string): { loadedAt: string; activity: Activity } {
  const [loadedAt, current, names, waiting, senders, slots] = JSON.parse(text) as Document;
  const activity: Activity = {
    currentLsn: parseLsn(current),
    synchronousStandbyNames: names,
    waitingCommits: waiting,
    walSenders: (senders ?? []).map(([pid, state, sync, flush, replay, replied, lag]) => ({
      pid,
      state: state ?? '',
      syncState: sync ?? '',
      flushLsn: flush === null ? null : parseLsn(flush),
      ...(typeof lag === 'number' && { flushLagMs: lag }),
      ...(replay && { replayLsn: parseLsn(replay) }),
      ...(replied && { repliedAt: replied }),
    })),
    slots: (slots ?? []).map(([name, active, restart, confirmed, walStatus]) => ({
      name,
      active,
      restartLsn: restart === null ? null : parseLsn(restart),
      ...(confirmed && { confirmedLsn: parseLsn(confirmed) }),
      ...(walStatus === 'lost' && { lost: true as const }),
    })),
  };
  return { loadedAt, activity };
}
