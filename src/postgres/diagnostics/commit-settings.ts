/** Where the catalogs set synchronous_commit. They are shared, so one query covers all databases. */
import type { CommitSettingFacts } from '../../protocol/diagnostics.ts';
import type { Select } from './query.ts';

/** The catalogs keep a value as it was typed. */
const canonical = (value: string): string => `CASE
  WHEN lower(${value}) IN ('true', 'yes', '1') THEN 'on'
  WHEN lower(${value}) IN ('false', 'no', '0') THEN 'off' ELSE lower(${value}) END`;

const SQL = `SELECT
  ARRAY(SELECT json_build_object('name', subname, 'database', datname, 'value', ${canonical('subsynccommit')})
    FROM pg_subscription JOIN pg_database d ON d.oid = subdbid ORDER BY datname, subname LIMIT 1000) AS subscriptions,
  ARRAY(SELECT json_build_object('role', rolname, 'database', datname, 'value', ${canonical('option_value')})
    FROM pg_db_role_setting CROSS JOIN pg_options_to_table(setconfig)
      LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase
    WHERE option_name = 'synchronous_commit' AND ${canonical('option_value')} NOT IN ('on', 'remote_apply')
    ORDER BY datname, rolname LIMIT 1000) AS defaults`;

export function readCommitSettings(select: Select): Promise<CommitSettingFacts> {
  return select(SQL);
}

/** The server's own value, if a setting of the daemon's role or database hides it from the session. */
export async function readHiddenCommitSetting(
  select: Select,
): Promise<{ readonly value?: string; readonly alterSystem?: boolean }> {
  const { hidden } = await select<{ hidden: { value: string; alterSystem: boolean } | null }>(`
    SELECT CASE WHEN source IN ('global', 'database', 'user', 'database user') THEN (
      SELECT json_build_object('value', coalesce(${canonical('f.setting')}, 'on'),
        'alterSystem', coalesce(f.sourcefile LIKE '%/postgresql.auto.conf', false))
      FROM (SELECT) one LEFT JOIN pg_file_settings f ON lower(f.name) = 'synchronous_commit' AND f.error IS NULL
      ORDER BY seqno DESC LIMIT 1) END AS hidden
    FROM pg_settings WHERE name = 'synchronous_commit'`);
  return hidden ?? {};
}
