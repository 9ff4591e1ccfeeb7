/** Compares lowered settings with what the server holds. A trial start cannot, because its directory is empty. */
import { controlledSettings } from '../../postgres/conf/commandline.ts';
import type { Parts } from '../../postgres/parts.ts';
import { ownSession } from '../../postgres/sql/local-session.ts';

const QUERY_MS = 3000;
const NAMED = 5;

type Values = Readonly<Record<string, string>>;

interface Limit {
  readonly setting: string;
  /** How many objects the value allows. */
  readonly allows: (value: string) => number;
  readonly objects: string;
  /** Returns the name of each. */
  readonly sql: string;
  /** Default: PostgreSQL does not start. */
  readonly effect?: string;
}

const SLOTS = 'SELECT slot_name FROM pg_replication_slots WHERE NOT temporary';
const ORIGINS = 'SELECT external_id FROM pg_replication_origin_status';
const VERSION = "current_setting('server_version_num')::int";

const LIMITS: readonly Limit[] = [
  {
    setting: 'wal_level',
    allows: (value) => (value === 'logical' ? Number.POSITIVE_INFINITY : 0),
    objects: 'logical replication slots',
    sql: `${SLOTS} AND slot_type = 'logical' AND ${VERSION} < 190000`,
  },
  {
    setting: 'wal_level',
    allows: (value) => (value === 'logical' ? Number.POSITIVE_INFINITY : 0),
    objects: 'logical replication slots',
    sql: `${SLOTS} AND slot_type = 'logical' AND ${VERSION} >= 190000`,
    effect: 'a failover could lose slots',
  },
  { setting: 'max_replication_slots', allows: Number, objects: 'replication slots', sql: SLOTS },
  {
    setting: 'max_replication_slots',
    allows: Number,
    objects: 'replication origins',
    sql: `${ORIGINS} WHERE ${VERSION} < 180000`,
  },
  {
    setting: 'max_active_replication_origins',
    allows: Number,
    objects: 'replication origins',
    sql: `${ORIGINS} WHERE ${VERSION} >= 180000`,
    effect: 'PostgreSQL could not start again, or not continue its subscriptions,',
  },
  {
    setting: 'max_prepared_transactions',
    allows: Number,
    objects: 'prepared transactions',
    sql: 'SELECT gid FROM pg_prepared_xacts',
  },
  {
    setting: 'max_wal_senders',
    allows: Number,
    objects: 'WAL senders',
    sql: 'SELECT application_name FROM pg_stat_replication',
    effect: 'a standby or another consumer could not reconnect',
  },
];

/** With the defaults, because the removal of a key may lower it too. */
function valuesOf(parameters: Values): Values {
  const { file } = controlledSettings(
    parameters,
    { listenAddresses: '', port: 0, scope: '' },
    null,
  );
  return { max_active_replication_origins: '10', ...parameters, ...file };
}

/** @throws Error a setting is lowered, and the server cannot be asked */
export async function exceededLimits(
  parts: Parts,
  before: Values,
  after: Values,
): Promise<string[]> {
  const [old, next] = [valuesOf(before), valuesOf(after)];
  const lowered = LIMITS.filter(
    ({ setting, allows }) => allows(next[setting] ?? '') < allows(old[setting] ?? ''),
  );
  if (lowered.length === 0) return [];
  using session = ownSession(parts, '-c search_path=pg_catalog');
  const problems: string[] = [];
  for (const { setting, allows, objects, sql, effect } of lowered) {
    const names = (await session.query(`${sql} ORDER BY 1`, QUERY_MS)).flatMap(Object.values);
    if (names.length <= allows(next[setting] ?? '')) continue;
    const shown = [...names.slice(0, NAMED), ...(names.length > NAMED ? ['...'] : [])];
    const count = names.length === 1 ? `1 ${objects.slice(0, -1)}` : `${names.length} ${objects}`;
    problems.push(
      `${effect ?? 'PostgreSQL could not start again'} with ${setting} = ${next[setting]}, because the server has ${count} (${shown.join(', ')})`,
    );
  }
  return problems;
}
