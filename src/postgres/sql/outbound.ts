/** Finds the objects with which a copied database would connect to its source, and the SQL that disables them. */
import { escapeIdentifier, escapeLiteral } from 'pg';
import type { Row } from './session.ts';

/** Runs SQL in one database and returns values as text. */
export type Query = (sql: string) => Promise<readonly Row[]>;

export interface CopyFacts {
  /** The known names and addresses of the source. Loopback addresses and sockets are implied. */
  readonly sourceHosts: readonly string[];
  readonly sourcePorts: readonly number[];
  /** The databases that were copied. An unknown host that serves one of them may be a proxy of the source. */
  readonly databases: readonly string[];
  readonly copyPort: number;
}

export interface Outbound {
  readonly kind: 'cron job' | 'foreign server' | 'pglogical subscription' | 'other';
  /** Such as `pg_cron job 1 (nightly)`. */
  readonly name: string;
  /** Why it is listed, as a clause. Never contains a password. */
  readonly detail: string;
  /** Null if the object is only reported. `enable` also points a pg_cron job at the server that runs the statement. */
  readonly sql: { readonly disable: string; readonly enable: string } | null;
}

/** A socket directory that does not exist, so that libpq's error names the cause. */
const DISABLED_HOST = '/disabled-by-tenure';
const ADDRESS_OPTIONS = ['host', 'hostaddr', 'service'];
const LOCAL_HOST = /^(|[/@].*|localhost(\.localdomain)?|127(\.\d+){3}|::1|0\.0\.0\.0)$/i;

/** Only reads, so it also works on the source for a dry run. */
export async function findOutbound(query: Query, facts: CopyFacts): Promise<Outbound[]> {
  const rows = await query('SELECT extname FROM pg_extension');
  const has = (name: string): boolean => rows.some(({ extname }) => extname === name);
  return [
    ...(has('pg_cron') ? await cronJobs(query) : []),
    ...(has('pglogical') ? await pglogicalSubscriptions(query) : []),
    ...(await foreignServers(query, facts)),
    ...(has('dblink') ? await dblinkCallers(query) : []),
    ...(has('citus') ? [CITUS] : []),
  ];
}

/** Needs a superuser. Returns everything that it found. */
export async function disableOutbound(query: Query, facts: CopyFacts): Promise<Outbound[]> {
  const found = await findOutbound(query, facts);
  for (const { kind, sql } of found) {
    if (sql === null) continue;
    // pg_cron's trigger tells its scheduler about the change, and fails unless the library is preloaded.
    const notify =
      kind === 'cron job' &&
      (await query("SELECT FROM pg_settings WHERE name = 'cron.database_name'")).length > 0;
    await query(
      `SELECT set_config('session_replication_role', '${notify ? 'origin' : 'replica'}', true); ${sql.disable}`,
    );
  }
  return found;
}

/** One sentence for the operator. */
export function outboundText({ name, detail, sql }: Outbound, database: string): string {
  return `${name} in database ${database} is ${sql === null ? 'unchanged' : 'disabled'}: ${detail}.`;
}

/** Every active job, because its command can do anything and the source may still run it too. */
async function cronJobs(query: Query): Promise<Outbound[]> {
  const rows = await query(`SELECT jobid, to_jsonb(job) ->> 'jobname' AS jobname, nodename, nodeport
    FROM cron.job WHERE active ORDER BY jobid`);
  return rows.map(({ jobid, jobname, nodename, nodeport }) => {
    const update = (set: string): string => `UPDATE cron.job SET ${set} WHERE jobid = ${jobid}`;
    const host = LOCAL_HOST.test(nodename ?? '') ? '' : ", nodename = 'localhost'";
    return {
      kind: 'cron job',
      name: `pg_cron job ${jobid}${jobname ? ` (${jobname})` : ''}`,
      detail: `it ran on ${nodename}:${nodeport}`,
      sql: {
        disable: update('active = false'),
        enable: update(`active = true${host}, nodeport = current_setting('port')::int`),
      },
    };
  });
}

async function pglogicalSubscriptions(query: Query): Promise<Outbound[]> {
  const rows = await query(
    'SELECT sub_name, sub_slot_name FROM pglogical.subscription WHERE sub_enabled ORDER BY 1',
  );
  return rows.map(({ sub_name: name, sub_slot_name: slot }) => {
    const literal = escapeLiteral(String(name));
    return {
      kind: 'pglogical subscription',
      name: `pglogical subscription ${name}`,
      detail: `it would consume the source's slot ${slot}`,
      sql: {
        // pglogical's own function needs the library to be preloaded.
        disable: `UPDATE pglogical.subscription SET sub_enabled = false WHERE sub_name = ${literal}`,
        enable: `SELECT pglogical.alter_subscription_enable(${literal})`,
      },
    };
  });
}

async function foreignServers(query: Query, facts: CopyFacts): Promise<Outbound[]> {
  const rows = await query(`SELECT srvname, fdwname,
      (SELECT json_object_agg(option_name, option_value) FROM pg_options_to_table(srvoptions)) AS options,
      proname IN ('postgres_fdw_validator', 'dblink_fdw_validator', 'postgresql_fdw_validator') AS libpq
    FROM pg_foreign_server JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw
    LEFT JOIN pg_proc p ON p.oid = fdwvalidator ORDER BY 1`);
  return rows.flatMap(({ srvname, fdwname, options: json, libpq }): Outbound[] => {
    const server = escapeIdentifier(String(srvname));
    const found = { kind: 'foreign server', name: `Foreign server ${server}` } as const;
    if (libpq !== 't')
      return [{ ...found, detail: `check what its wrapper ${fdwname} reaches`, sql: null }];
    const options: ServerOptions = JSON.parse(json ?? '{}');
    if (options.host === DISABLED_HOST) return [];
    const address = [...ADDRESS_OPTIONS, 'port', 'dbname']
      .flatMap((key) => (options[key] === undefined ? [] : [`${key}=${options[key]}`]))
      .join(' ');
    const detail = `it connects to ${address || "libpq's default server"}`;
    if (!mayBeSource(options, facts)) return [{ ...found, detail, sql: null }];
    const sql = serverStatements(server, options);
    return [{ ...found, detail: `${detail}, which may be the source`, sql }];
  });
}

type ServerOptions = Readonly<Record<string, string | undefined>>;

/** Whether libpq could reach the source with these options. What cannot be ruled out counts. */
export function mayBeSource(options: ServerOptions, facts: CopyFacts): boolean {
  const { host = '', hostaddr = '', port = '', dbname, service } = options;
  if (service !== undefined) return true;
  const [names, addresses, ports] = [host.split(','), hostaddr.split(','), port.split(',')];
  const known = facts.sourceHosts.map((one) => one.toLowerCase());
  return (hostaddr === '' ? names : addresses).some((_, index) => {
    const target = (addresses[index] || names[index] || '').trim().toLowerCase();
    const number = Number(ports[index] ?? ports[0]) || 5432;
    const local = LOCAL_HOST.test(target);
    if (local && number === facts.copyPort) return false;
    if ((local || known.includes(target)) && facts.sourcePorts.includes(number)) return true;
    return dbname === undefined || facts.databases.includes(dbname);
  });
}

function serverStatements(server: string, options: ServerOptions): Outbound['sql'] {
  const alter = (changes: readonly string[]): string =>
    `ALTER SERVER ${server} OPTIONS (${changes.join(', ')})`;
  const given = ADDRESS_OPTIONS.filter((key) => options[key] !== undefined);
  return {
    disable: alter([...given.map((key) => `DROP ${key}`), `ADD host '${DISABLED_HOST}'`]),
    enable: alter([
      'DROP host',
      ...given.map((key) => `ADD ${key} ${escapeLiteral(options[key] ?? '')}`),
    ]),
  };
}

/** Their connection strings can be computed at run time, so they cannot be rewritten. */
async function dblinkCallers(query: Query): Promise<Outbound[]> {
  const rows = await query(`WITH own AS (SELECT classid, objid FROM pg_depend JOIN pg_extension e
      ON refclassid = 'pg_extension'::regclass AND refobjid = e.oid WHERE extname = 'dblink' AND deptype = 'e')
    SELECT pg_describe_object(classid, objid, 0) AS name FROM (
      SELECT 'pg_proc'::regclass::oid AS classid, oid AS objid FROM pg_proc WHERE prosrc ~* 'dblink[a-z_]*"?[[:space:]]*[(]'
      UNION SELECT classid, objid FROM pg_depend WHERE deptype = 'n' AND refclassid = 'pg_proc'::regclass AND (refclassid, refobjid) IN (TABLE own)
      EXCEPT TABLE own) callers ORDER BY 1`);
  return rows.map(({ name }) => ({
    kind: 'other',
    name: `The ${String(name).replace(/^rule _RETURN on /, '')}`,
    detail: 'it calls dblink; check that its connection string does not name the source',
    sql: null,
  }));
}

const CITUS: Outbound = {
  kind: 'other',
  name: 'Extension citus',
  detail: "pg_dist_node names the source's workers; change them with citus_update_node",
  sql: null,
};
