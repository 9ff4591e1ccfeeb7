/** The status query that each HA cycle sends to a running server, and its parser. */

import { lacksRecordsUpTo, parseLsn } from '../../core/model/lsn.ts';
import type { ControlFile, SqlFacts, WalReceiverFacts } from '../../core/model/model.ts';
import { AHEAD } from '../../core/model/replication-state.ts';
import { SLOT_MARKS, type SlotFacts } from '../../core/model/server.ts';
import { STANDBY_MINIMUM_SETTINGS } from '../../core/operations/restart-order.ts';
import { isRecoverySetting } from '../conf/conftext.ts';
import { PostgresError } from '../postgres.ts';
import { REPLAY_BLOCKED } from '../replication/conflicts.ts';
import { slotList } from '../replication/failover-settings.ts';
import { FORK_SQL, LISTED_SQL, MARK_SQL } from '../replication/slot-files.ts';
import { ACTIVITY, SENDERS, SLOT_DEFINITION, SLOTS, slotFlag } from '../sql/lock-free-views.ts';
import type { Prepared } from '../sql/session.ts';
import type { RequiredSettings } from '../wal/controlfile.ts';

export const TIME = `'YYYY-MM-DD HH24:MI:SS.USTZH:TZM'`;
export const FLUSH_LAG_MS = "round(1000 * date_part('epoch', flush_lag))";

/** A JSON array that identifies the commits that wait for synchronous standbys. */
export const WAITING_COMMITS = `CASE WHEN pg_is_in_recovery() OR current_setting('synchronous_standby_names') = ''
      THEN '[]' ELSE (SELECT coalesce(json_agg(id), '[]') FROM (SELECT pid || '/' ||
      coalesce(backend_xid::text, query_start::text, '') AS id FROM ${ACTIVITY} a
      WHERE wait_event = 'SyncRep' LIMIT 500) w) END`;

/** The state of the walsender `r`. The primary's LSN is read after the walsenders, so a sound standby is never beyond it. */
export const SENDER_STATE = `CASE WHEN pg_is_in_recovery() THEN r.state
      WHEN r.state = 'streaming' AND r.replay_lsn > pg_current_wal_flush_lsn() THEN '${AHEAD}' ELSE r.state END`;

/** PostgreSQL flags such a value for a restart, although the command line overrides it again at the next start. */
const IGNORED_OVERRIDE = `s.source = 'command line' AND f.sourcefile LIKE '%/postgresql.auto.conf'`;

/**
 * LSNs and numbers beyond 2^53 are returned as text. CASE guards the functions that fail in or outside of recovery, but
 * a promotion during the query still causes an error. Replication connections that other members open only for queries
 * are not listed as standbys.
 */
const FACTS_SQL = `SELECT json_build_object(
  'recovery', pg_is_in_recovery(),
  'version', current_setting('server_version_num')::int,
  'started', to_char(pg_postmaster_start_time(), ${TIME}),
  'checkpointer', (SELECT min(pid) FROM ${ACTIVITY} a WHERE backend_type = 'checkpointer'),
  'walFile', CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_walfile_name(pg_current_wal_lsn()) END,
  'current', CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_current_wal_flush_lsn()::text END,
  'received', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn()::text END,
  'replayed', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()::text END,
  'replayedAt', CASE WHEN pg_is_in_recovery() THEN to_char(pg_last_xact_replay_timestamp(), ${TIME}) END,
  'paused', CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END,
  'blocked', pg_is_in_recovery() AND ${REPLAY_BLOCKED},
  'waits', pg_is_in_recovery() AND EXISTS (SELECT FROM ${ACTIVITY} a
      WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'),
  'has', CASE WHEN pg_is_in_recovery() AND pg_is_wal_replay_paused() THEN json_build_object(
      ${STANDBY_MINIMUM_SETTINGS.map((name) => `'${name}', current_setting('${name}')::int`).join(', ')}) END,
  'delay', CASE WHEN pg_is_in_recovery()
      THEN extract(epoch FROM current_setting('recovery_min_apply_delay')::interval) * 1000 ELSE 0 END,
  'checksums', current_setting('data_checksums'),
  'hints', current_setting('wal_log_hints'),
  'system', (SELECT system_identifier::text FROM pg_control_system()),
  'checkpoint', (SELECT json_build_object('lsn', checkpoint_lsn::text, 'redo', redo_lsn::text,
      'timeline', timeline_id) FROM pg_control_checkpoint()),
  'minimum', (SELECT json_build_object('lsn', min_recovery_end_lsn::text,
      'timeline', min_recovery_end_timeline) FROM pg_control_recovery()),
  'receiver', (SELECT json_build_object('status', status, 'timeline', nullif(received_tli, 0),
      'host', sender_host, 'port', sender_port, 'slot', slot_name, 'end', latest_end_lsn::text)
      FROM pg_stat_wal_receiver),
  'senders', (SELECT coalesce(json_agg(json_build_object('pid', r.pid, 'name', a.application_name,
      'user', pg_get_userbyid(a.usesysid), 'address', host(a.client_addr), 'state', ${SENDER_STATE},
      'sync', sync_state, 'priority', sync_priority, 'flush', flush_lsn::text, 'slot', s.slot_name,
      'lag', ${FLUSH_LAG_MS}, 'replay', replay_lsn::text, 'replied', to_char(r.reply_time, ${TIME}),
      'started', to_char(a.backend_start, ${TIME})) ORDER BY r.pid), '[]')
      FROM ${SENDERS} r JOIN ${ACTIVITY} a ON a.pid = r.pid LEFT JOIN ${SLOTS} s ON s.active_pid = r.pid
      WHERE NOT (r.state = 'startup' AND a.application_name = 'Tenure')),
  'slots', (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'type', slot_type,
      'active', active, 'restart', restart_lsn::text, 'confirmed', confirmed_flush_lsn::text,
      'holds', xmin IS NOT NULL, 'lost', coalesce(wal_status = 'lost', false), 'mark', ${MARK_SQL},
      'failover', ${slotFlag('failover')}, 'synced', ${slotFlag('synced')}, 'temporary', temporary,
      'fork', ${FORK_SQL}, 'listed', ${LISTED_SQL}, 'definition', ${SLOT_DEFINITION})
      ORDER BY slot_name), '[]')
      FROM ${SLOTS} s),
  'follows', pg_is_in_recovery() AND current_setting('primary_conninfo') <> '',
  'restores', pg_is_in_recovery() AND current_setting('restore_command') <> '',
  'synchronous', current_setting('synchronous_standby_names'),
  'standbySlots', current_setting('synchronized_standby_slots', true),
  'waiting', ${WAITING_COMMITS},
  'restart', (SELECT coalesce(json_agg(json_build_object('name', name,
      'old', current_setting(name), 'new', coalesce((SELECT setting FROM pg_file_settings f
        WHERE f.name = s.name AND NOT (${IGNORED_OVERRIDE}) ORDER BY seqno DESC LIMIT 1),
        CASE WHEN unit IS NULL THEN boot_val END, '?'), 'ignored', EXISTS (SELECT FROM
        pg_file_settings f WHERE f.name = s.name AND ${IGNORED_OVERRIDE})) ORDER BY name), '[]')
      FROM pg_settings s WHERE pending_restart)
)::text AS facts`.replace(/\s+/g, ' ');

export const FACTS_QUERY: Prepared = { name: 'tenure_facts', sql: FACTS_SQL };

/** The document as the query builds it. */
interface Document {
  readonly recovery: boolean;
  readonly version: number;
  readonly started: string;
  readonly checkpointer?: number | null;
  readonly walFile: string | null;
  readonly current: string | null;
  readonly received: string | null;
  readonly replayed: string | null;
  readonly replayedAt: string | null;
  readonly paused: boolean;
  readonly blocked?: boolean;
  readonly waits?: boolean;
  /** The current values of the settings that can pause replay. Set only while replay is paused. */
  readonly has?: RequiredSettings | null;
  /** recovery_min_apply_delay, ms. */
  readonly delay?: number;
  readonly checksums: string;
  readonly hints: string;
  readonly system: string;
  readonly checkpoint: { readonly lsn: string; readonly redo: string; readonly timeline: number };
  readonly minimum: { readonly lsn: string | null; readonly timeline: number | null };
  readonly receiver: {
    readonly status: string | null;
    readonly timeline: number | null;
    readonly host: string | null;
    readonly port: number | null;
    readonly slot: string | null;
    readonly end: string | null;
  } | null;
  readonly senders: readonly {
    readonly pid: number;
    readonly name: string | null;
    readonly user: string | null;
    readonly address: string | null;
    readonly state: string | null;
    readonly sync: string | null;
    readonly priority: number | null;
    readonly flush: string | null;
    readonly lag?: number | null;
    readonly replay?: string | null;
    readonly slot: string | null;
    readonly started: string | null;
    readonly replied?: string | null;
  }[];
  readonly slots: readonly {
    readonly name: string;
    readonly type: string;
    readonly active: boolean;
    readonly restart: string | null;
    readonly confirmed?: string | null;
    readonly holds?: boolean;
    readonly lost?: boolean;
    readonly mark?: string | null;
    readonly failover?: boolean;
    readonly synced?: boolean;
    readonly temporary?: boolean;
    readonly fork?: number | null;
    readonly listed?: boolean;
    readonly definition?: string | null;
  }[];
  readonly follows: boolean;
  readonly restores?: boolean;
  readonly synchronous: string;
  readonly standbySlots?: string | null;
  readonly waiting: readonly string[];
  /** Settings that are pending a restart. The configuration files are read only if there are any. */
  readonly restart: readonly {
    readonly name: string;
    readonly old: string;
    readonly new: string;
    /** The command line overrides the value from ALTER SYSTEM. `new` is the value on the next command line. */
    readonly ignored?: boolean;
  }[];
}

export interface ServerFacts {
  readonly sql: SqlFacts;
  readonly control: ControlFile;
  /** The current values of the settings that can pause replay; null unless replay is paused. */
  readonly has: RequiredSettings | null;
  /** Recovery has found no further WAL, and sleeps before it looks again. */
  readonly waitsForWal?: true;
  /** Settings of the command line for which ALTER SYSTEM has another value. */
  readonly ignoredOverrides?: readonly string[];
}

/** @throws PostgresError the result is empty */
export function parseFacts(text: string | null | undefined): ServerFacts {
  if (!text) throw new PostgresError('PostgreSQL returned an empty result for the status query');
  const document = JSON.parse(text) as Document;
  const { checkpoint, minimum } = document;
  const control: ControlFile = {
    systemIdentifier: document.system,
    state: document.recovery ? 'in archive recovery' : 'in production',
    timeline: checkpoint.timeline,
    checkpointLsn: parseLsn(checkpoint.lsn),
    redoLsn: parseLsn(checkpoint.redo),
    minRecoveryEndLsn: position(minimum.lsn) ?? 0,
    minRecoveryEndTimeline: minimum.timeline ?? 0,
    dataChecksums: document.checksums === 'on',
    walLogHints: document.hints === 'on',
  };
  const walReceiver = receiverOf(document);
  const ignoredOverrides = document.restart.filter((one) => one.ignored).map(({ name }) => name);
  return {
    control,
    ...(ignoredOverrides.length > 0 && { ignoredOverrides }),
    has: document.has ?? null,
    ...(document.waits && { waitsForWal: true as const }),
    sql: {
      inRecovery: document.recovery,
      serverVersion: document.version,
      systemIdentifier: document.system,
      postmasterStartTime: document.started,
      ...(document.checkpointer && { checkpointerPid: document.checkpointer }),
      timeline: timelineOf(document, control, walReceiver),
      currentLsn: position(document.current),
      receiveLsn: receivedBy(document),
      replayLsn: position(document.replayed),
      replayTimestamp: document.replayedAt,
      replayPaused: document.paused,
      ...(document.blocked && { replayBlocked: true as const }),
      ...(document.delay && { applyDelayMs: document.delay }),
      walReceiver,
      walSenders: document.senders.map((sender) => ({
        pid: sender.pid,
        applicationName: sender.name ?? '',
        userName: sender.user ?? '',
        clientAddress: sender.address,
        state: sender.state ?? '',
        syncState: sender.sync ?? '',
        syncPriority: sender.priority ?? 0,
        flushLsn: position(sender.flush),
        ...(typeof sender.lag === 'number' && { flushLagMs: sender.lag }),
        ...(sender.replay && { replayLsn: parseLsn(sender.replay) }),
        slotName: sender.slot,
        startedAt: sender.started ?? '',
        ...(sender.replied && { repliedAt: sender.replied }),
      })),
      slots: document.slots.map(slotOf),
      follows: document.follows,
      ...(document.restores && { hasRestoreCommand: true as const }),
      synchronousStandbyNames: document.synchronous,
      ...(document.standbySlots && { standbySlots: slotList(document.standbySlots) }),
      commitsWait: document.waiting.length > 0,
      waitingCommits: document.waiting,
      pendingRestart: document.restart
        .filter(({ name }) => needsRestart(name, document.recovery))
        .filter(
          (found) => !found.ignored || found.old !== found.new.replace('hot_standby', 'replica'),
        )
        .map((found) => ({ name: found.name, oldValue: found.old, newValue: found.new })),
    },
  };
}

/**
 * Recovery settings mean nothing to a primary, and the recovery target and hot_standby are Tenure's to
 * set. A standby does need a restart for the others, such as restore_command on PostgreSQL 13.
 */
function needsRestart(name: string, inRecovery: boolean): boolean {
  if (name === 'hot_standby' || name.startsWith('recovery_target')) return false;
  return inRecovery || !isRecoverySetting(name);
}

function slotOf(slot: Document['slots'][number]): SlotFacts {
  return {
    name: slot.name,
    type: slot.type === 'logical' ? 'logical' : 'physical',
    active: slot.active,
    restartLsn: position(slot.restart),
    ...(slot.confirmed && { confirmedLsn: parseLsn(slot.confirmed) }),
    ...(slot.holds && { holdsRows: true as const }),
    ...(slot.failover && { failover: true as const }),
    ...(slot.synced && { synced: true as const }),
    ...(slot.temporary && { temporary: true as const }),
    ...(slot.fork != null && { forkLsn: slot.fork }),
    ...(slot.listed && { listed: true as const }),
    ...(slot.definition && { definition: slot.definition }),
    ...(slot.lost && { lost: true as const }),
    ...(slot.mark && { mark: SLOT_MARKS.find((mark) => mark === slot.mark) ?? 'unverified' }),
  };
}

/** The query reads the replay LSN before the walreceiver, which learns the upstream's LSN with each piece of WAL. */
function receiverOf({ receiver, replayed }: Document): WalReceiverFacts | null {
  if (receiver === null) return null;
  const latestEndLsn = position(receiver.end);
  const replayLsn = position(replayed) ?? 0;
  const isAhead =
    receiver.status === 'streaming' && lacksRecordsUpTo(latestEndLsn ?? replayLsn, replayLsn);
  return {
    status: isAhead ? AHEAD : (receiver.status ?? ''),
    timeline: receiver.timeline,
    host: receiver.host,
    port: receiver.port,
    slotName: receiver.slot,
    latestEndLsn,
  };
}

function timelineOf(
  document: Document,
  control: ControlFile,
  receiver: WalReceiverFacts | null,
): number | null {
  if (document.walFile !== null) return Number.parseInt(document.walFile.slice(0, 8), 16);
  if (!document.recovery) return null;
  // pg_control lags behind what has been replayed, but never runs ahead of it.
  const written = Math.max(control.minRecoveryEndTimeline, control.timeline);
  return receiver?.timeline ?? (written === 0 ? null : written);
}

function position(text: string | null): number | null {
  return text === null ? null : parseLsn(text);
}

/** A new walreceiver reports the start of its segment, which can be up to 16 MB behind the replay LSN. */
function receivedBy({ received, replayed }: Document): number | null {
  return received === null ? null : Math.max(parseLsn(received), position(replayed) ?? 0);
}
