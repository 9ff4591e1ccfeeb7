/** The parameters with which a session in the imported database starts. */
import { escapeLiteral, escapeIdentifier as quote } from 'pg';
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';
import type { RolePlan } from './roles.ts';

/** Each element of these lists is quoted separately. */
const LIST_SETTING = /^(search_path|(local|session)_preload_libraries)$/;

/** From the lowest precedence to the highest, so that a later statement may replace an earlier one. */
const SETTINGS = `
  SELECT rolname AS role, setdatabase <> 0 AS local, option_name AS name, option_value AS value
    FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
    LEFT JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig)
   WHERE (datname = current_database() OR setdatabase = 0) AND option_name !~ '^tenure[.]'
   ORDER BY setrole <> 0, setdatabase <> 0`;

type Setting = Record<'local' | 'name' | 'value', string> & { readonly role: string | null };

export interface SettingStatement {
  readonly what: string;
  readonly sql: string;
  readonly reset: string;
}

/** What the source sets for all its databases is set for this one only, unless the role is new. */
export async function settingStatements(
  source: Connection,
  database: string,
  plan: RolePlan,
): Promise<{ readonly statements: SettingStatement[]; readonly skipped: string[] }> {
  const statements: SettingStatement[] = [];
  const skipped: string[] = [];
  const inDatabase = `DATABASE ${quote(database)}`;
  for (const { role, local, name, value } of await source.query<Setting>(SETTINGS)) {
    if (role !== null && plan.placeholders.includes(role)) continue;
    const existing = plan.target.roles.find((one) => one.name === role);
    const scope = local === 't' || existing ? ` IN ${inDatabase}` : '';
    const subject = role === null ? inDatabase : `ROLE ${quote(role)}${scope}`;
    // Operators make a database read-only in order to move it. Tablespaces are not imported.
    if (
      /^(default_tablespace|temp_tablespaces)$/.test(name) ||
      (role === null && name === 'default_transaction_read_only') ||
      (local === 'f' && existing?.superuser)
    ) {
      skipped.push(`${name} of ${role === null ? 'the database' : `role ${role}`}`);
      continue;
    }
    const single = name === 'role' ? (plan.standIns.get(value) ?? value) : value;
    const values = LIST_SETTING.test(name) ? listElements(value) : [single];
    // A library that the leader lacks would fail every login.
    const load = name === 'session_preload_libraries' ? values.filter(Boolean) : [];
    statements.push({
      what: `setting ${name} of ${subject}`,
      sql: `${load.map((library) => `LOAD ${escapeLiteral(library)};`).join('')}
        ALTER ${subject} SET ${quote(name)} = ${values.map(escapeLiteral).join()}`,
      reset: `ALTER ${subject} RESET ${quote(name)}`,
    });
  }
  return { statements, skipped };
}

function listElements(list: string): string[] {
  return (list.match(/"(?:[^"]|"")*"|[^\s,]+/g) ?? ['']).map((element) =>
    element.startsWith('"') ? element.slice(1, -1).replaceAll('""', '"') : element,
  );
}

/** The search_path of the application's sessions, as far as the database sets it. */
export async function applicationPath(connection: Connection): Promise<string> {
  const settings = await connection.query<Setting>(SETTINGS);
  const found = settings.findLast(({ role, name }) => role === null && name === 'search_path');
  return found?.value ?? '"$user", public';
}

/** Parameters that change what a statement means or returns. */
const MEANINGFUL =
  `array_nulls bytea_output datestyle default_text_search_config default_transaction_isolation
  extra_float_digits intervalstyle lc_monetary lc_numeric lc_time lo_compat_privileges search_path
  standard_conforming_strings timezone transform_null_equals xmloption`.split(/\s+/);

/** The import's own sessions override some parameters. Only a superuser sees those in the files. */
async function serverSettings(connection: Connection): Promise<Map<string, string>> {
  const files = await connection.exists("SELECT WHERE current_setting('is_superuser')::bool");
  const configured = files
    ? '(SELECT setting FROM pg_file_settings f WHERE lower(f.name) = lower(s.name) ORDER BY seqno DESC LIMIT 1)'
    : 'NULL';
  const rows = await connection.query<Record<'name' | 'value', string>>(
    `SELECT name, CASE WHEN source IN ('default', 'configuration file', 'command line', 'environment variable')
         THEN setting ELSE coalesce(${configured}, ${files ? 'boot_val' : 'NULL'}) END AS value
       FROM pg_settings s WHERE lower(name) = ANY ($1)`,
    [MEANINGFUL],
  );
  // The spellings of UTC, and the locales of initdb that format numbers and times like C.
  const plain = (value: string): string =>
    value.replace(/^(Etc\/)?(UTC|GMT)$/, 'UTC').replace(/^(POSIX|C\.utf-?8)$/i, 'C');
  return new Map(rows.flatMap(({ name, value }) => (value ? [[name, plain(value)]] : [])));
}

export async function checkServerSettings(
  job: Job,
  source: Connection,
  admin: Connection,
): Promise<void> {
  const [there, here] = [await serverSettings(source), await serverSettings(admin)];
  const copied = (await source.query<Setting>(SETTINGS)).filter(({ role }) => role === null);
  job.warnOf(
    "the source's server parameters are not copied, and these differ",
    [...there]
      .filter(([name, value]) => here.has(name) && here.get(name) !== value)
      .filter(([name]) => !copied.some((setting) => setting.name === name))
      .map(([name, value]) => `${name} = '${value}' (here '${here.get(name)}')`),
  );
  if (!(await source.exists("SELECT WHERE current_setting('is_superuser')::bool"))) return;
  const preloaded = async (side: Connection): Promise<string[]> =>
    listElements(await side.value('SHOW shared_preload_libraries')).filter(Boolean);
  const loaded = await preloaded(admin);
  job.warnOf(
    "the leader's shared_preload_libraries lacks these libraries of the source",
    (await preloaded(source)).filter((library) => !loaded.includes(library)),
  );
  job.warnOf(
    "the source's configuration files set parameters of extensions or applications that the leader's do not",
    await source.column(
      "SELECT DISTINCT name FROM pg_file_settings WHERE name ~ '[.]' AND name !~ '^tenure[.]' AND name <> ALL ($1) ORDER BY 1",
      [await admin.column('SELECT name FROM pg_file_settings')],
    ),
  );
}
