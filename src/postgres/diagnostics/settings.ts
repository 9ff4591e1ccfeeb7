/**
 * The server's settings, for the comparison between members: a fixed set that the checks read, and every other one that
 * does not have its default. A value that may be a secret is replaced by its hash.
 */
import { createHash } from 'node:crypto';
import { escapeLiteral } from 'pg';
import { mayBeSecretName } from '../../base/secret-names.ts';
import type { ServerSetting } from '../../protocol/diagnostics.ts';
import type { Parts } from '../parts.ts';
import type { ServerSettings } from '../postgres.ts';
import type { Select } from './query.ts';

/** These are reported with their defaults too, because checks read them. */
const ALWAYS: readonly string[] = `
  max_connections max_wal_senders max_replication_slots max_worker_processes max_prepared_transactions
  max_locks_per_transaction track_commit_timestamp wal_level wal_log_hints data_checksums full_page_writes
  fsync synchronous_commit wal_keep_size max_slot_wal_keep_size max_wal_size checkpoint_timeout
  archive_library archive_timeout ssl password_encryption shared_preload_libraries shared_buffers work_mem
  maintenance_work_mem effective_cache_size random_page_cost autovacuum timezone datestyle
  standard_conforming_strings default_transaction_read_only recovery_min_apply_delay server_version_num
`
  .trim()
  .split(/\s+/);

const LEFT_OUT: readonly RegExp[] = [
  // They have no effect on a primary.
  /^(primary_|recovery_|hot_standby|max_standby_|wal_receiver_)/,
  /^(restore_command|archive_cleanup_command|promote_trigger_file|wal_retrieve_retry_interval)$/,
  // The daemon sets them by the member's role and state.
  /^(synchronous_standby_names|synchronized_standby_slots|sync_replication_slots|tenure\.noloadbalance)$/,
  // They say where one server is, and what it is called.
  /^(listen_addresses|port|unix_socket_directories|cluster_name|syslog_ident|bonjour_name)$/,
  /^((data|log|stats_temp)_directory|(config|hba|ident|external_pid)_file|log_filename)$/,
  // They belong to the daemon's session.
  /^(application_name|transaction_(isolation|read_only|deferrable))$/,
];

/** Stands for a value that may be a secret. */
const HIDDEN_VALUE = '(hidden)';

/** Paths and commands. */
const PER_MACHINE = /(file|_dir|_directory|_command)$|^(dynamic_library|extension_control)_path$/;

/** The daemon's session has its own values of some settings, and its role or database may have further ones. */
const SESSION_SOURCES = ['client', 'session', 'global', 'database', 'user', 'database user'];

export interface SettingRows {
  /** From pg_settings. `setting` is in the unit of `bootValue`, and `shown` is what SHOW prints. */
  readonly known: readonly {
    readonly name: string;
    readonly type: string;
    readonly context: string;
    readonly source: string;
    readonly sourceFile: string | null;
    readonly setting: string;
    readonly shown: string;
    readonly bootValue: string | null;
  }[];
  /** From pg_file_settings, in the order in which the server reads them. */
  readonly files: readonly {
    readonly name: string;
    readonly setting: string;
    readonly sourceFile: string;
  }[];
}

const SQL = `SELECT
  ARRAY(SELECT json_build_object('name', lower(name), 'type', vartype, 'context', context, 'source', source,
      'sourceFile', sourcefile, 'setting', setting, 'shown', current_setting(name), 'bootValue', boot_val)
    FROM pg_settings
    WHERE source NOT IN ('default', 'override', 'environment variable')
      OR lower(name) IN (${ALWAYS.map(escapeLiteral).join(', ')})) AS known,
  ARRAY(SELECT json_build_object('name', lower(name), 'setting', setting, 'sourceFile', sourcefile)
    FROM pg_file_settings WHERE name IS NOT NULL AND error IS NULL ORDER BY seqno) AS files`;

/** No check should compare or propose a value that applies only for a while, as on a full disk. */
export function unreportedSettings({ configuration: { temporary } }: Parts): string[] {
  return Object.keys({ ...temporary.parameters('primary'), ...temporary.parameters('standby') });
}

export async function readSettings(
  parts: Parts,
  select: Select,
  unreported: readonly string[],
): Promise<Record<string, ServerSetting>> {
  return reportedSettings(await select<SettingRows>(SQL), parts.configuration.settings, unreported);
}

/** Pure. */
export function reportedSettings(
  rows: SettingRows,
  { byRole, standbyLeader }: Pick<ServerSettings, 'byRole' | 'standbyLeader'>,
  unreported: readonly string[],
): Record<string, ServerSetting> {
  const asPrimary = new Map(Object.entries(byRole?.primary.parameters ?? {}));
  const perRole = [byRole?.primary, byRole?.replica, standbyLeader].flatMap((role) =>
    Object.keys(role?.parameters ?? {}),
  );
  const values = serverValues(rows);
  const isReported = (name: string): boolean =>
    !unreported.includes(name) &&
    (ALWAYS.includes(name) || !LEFT_OUT.some((one) => one.test(name)));
  const names = [...new Set([...values.keys(), ...perRole])].filter(isReported);
  return Object.fromEntries(
    names.map((name) => {
      const { value, isText, sourceFile, needsRestart } = values.get(name) ?? UNSET;
      const perMachine = PER_MACHINE.test(name);
      // Only its author knows what the text of an extension or an application holds.
      const isHidden = perMachine || mayBeSecretName(name) || (isText && name.includes('.'));
      const primaryValue = asPrimary.get(name);
      const setting: ServerSetting = {
        value: isHidden ? HIDDEN_VALUE : value,
        alterSystem: sourceFile?.endsWith('/postgresql.auto.conf') === true,
        needsRestart,
        byRole: perRole.includes(name),
        ...(perMachine && { perMachine }),
        ...(isHidden && { credentialHash: hashOf(name, value) }),
        ...(primaryValue !== undefined && { credentialHashAsPrimary: hashOf(name, primaryValue) }),
      };
      return [name, setting];
    }),
  );
}

interface ServerValue {
  readonly value: string;
  readonly isText: boolean;
  readonly sourceFile: string | null;
  readonly needsRestart: boolean;
}

/** For a setting that only another role has. */
const UNSET: ServerValue = { value: '', isText: true, sourceFile: null, needsRestart: false };

/** The values that a new session gets from the server itself. */
function serverValues({ known, files }: SettingRows): Map<string, ServerValue> {
  const inFile = new Map(files.map((line) => [line.name, line]));
  const values = new Map<string, ServerValue>();
  // pg_settings lacks an application's own settings, and those of a library that this session has not loaded.
  for (const { name, setting, sourceFile } of inFile.values())
    if (name.includes('.')) values.set(name, { ...UNSET, value: setting, sourceFile });
  for (const row of known) {
    const { name, type, context, source } = row;
    const bootValue = row.bootValue ?? '';
    // A session shows the TCP settings of its own socket.
    const isMasked = SESSION_SOURCES.includes(source) || name.startsWith('tcp_');
    const line = inFile.get(name);
    const setting = isMasked ? canonical(line?.setting ?? bootValue, type) : row.setting;
    if (setting === bootValue && !ALWAYS.includes(name)) values.delete(name);
    else
      values.set(name, {
        value: isMasked ? setting : row.shown,
        isText: type === 'string',
        sourceFile: isMasked ? (line?.sourceFile ?? null) : row.sourceFile,
        needsRestart: context === 'postmaster',
      });
  }
  return values;
}

/** A file keeps a value as it was typed. */
function canonical(value: string, type: string): string {
  if (type !== 'bool' && type !== 'enum') return value;
  const word = value.toLowerCase();
  if (['true', 'yes', '1'].includes(word)) return 'on';
  return ['false', 'no', '0'].includes(word) ? 'off' : word;
}

/** A report hides it like the value, because a short secret could be guessed from it. */
function hashOf(name: string, value: string): string {
  return createHash('sha256').update(`${name}=${value}`).digest('hex').slice(0, 12);
}
