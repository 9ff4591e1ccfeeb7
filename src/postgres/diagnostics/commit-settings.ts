/** Where the catalogs set synchronous_commit. They are shared, so one query covers all databases. */
import type { CommitSettingFacts } from '../../protocol/diagnostics.ts';
import type { Select } from './query.ts';

/** The catalogs keep a value as it was typed. */
const canonical = (value: string): string => `CASE
  WHEN lower(${value}) IN ('true', 'yes', '1') THEN 'on'
  WHEN lower(${value}) IN ('false', 'no', '0') THEN 'off' ELSE lower(${value}) END`;

/** A disabled subscription with the default is left out, because the leader changes it as soon as it runs. */
const SQL = `SELECT
  ARRAY(SELECT json_build_object('name', subname, 'database', datname, 'value', ${canonical('subsynccommit')})
    FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
    WHERE subenabled OR ${canonical('subsynccommit')} <> 'off' ORDER BY datname, subname LIMIT 1000) AS subscriptions,
  ARRAY(SELECT json_build_object('role', rolname, 'database', datname, 'value', ${canonical('option_value')})
    FROM pg_db_role_setting CROSS JOIN pg_options_to_table(setconfig)
      LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase
    WHERE option_name = 'synchronous_commit' AND ${canonical('option_value')} NOT IN ('on', 'remote_apply')
    ORDER BY datname, rolname LIMIT 1000) AS defaults`;

export function readCommitSettings(select: Select): Promise<CommitSettingFacts> {
  return select(SQL);
}
