/**
 * Tries a read on a standby with the isolation level that applications would get. The daemon's own sessions override
 * that setting, so their success says nothing about it.
 */
import { messageOf } from '../../base/errors.ts';
import type { FailedReads } from '../../protocol/diagnostics.ts';
import type { Parts } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';
import { sqlState } from '../sql/session.ts';
import type { Select } from './query.ts';

const QUERY_MS = 4000;
const FEATURE_NOT_SUPPORTED = '0A000';

const SQL = `SELECT pg_is_in_recovery() AS standby,
  (SELECT CASE WHEN lower(setting) <> 'serializable' THEN NULL
      WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'alter-system' ELSE 'file' END
    FROM pg_file_settings WHERE lower(name) = 'default_transaction_isolation' AND error IS NULL
    ORDER BY seqno DESC LIMIT 1) AS server,
  ARRAY(SELECT json_build_object('role', rolname, 'database', datname)
    FROM pg_db_role_setting CROSS JOIN pg_options_to_table(setconfig)
      LEFT JOIN pg_roles r ON r.oid = setrole LEFT JOIN pg_database d ON d.oid = setdatabase
    WHERE option_name = 'default_transaction_isolation' AND lower(option_value) = 'serializable'
    ORDER BY datname, rolname LIMIT 100) AS defaults`;

/** Null: this is no standby, or no setting makes its reads fail. */
export async function tryStandbyReads(parts: Parts, select: Select): Promise<FailedReads | null> {
  const { standby, ...found } = await select<Omit<FailedReads, 'error'> & { standby: boolean }>(
    SQL,
  );
  if (!standby || (found.server === null && found.defaults.length === 0)) return null;
  try {
    using session = ownSession(parts, '-c statement_timeout=2000');
    await session.query('BEGIN ISOLATION LEVEL SERIALIZABLE', QUERY_MS);
    await session.query('SELECT 1', QUERY_MS);
    return null;
  } catch (error) {
    if (sqlState(error) !== FEATURE_NOT_SUPPORTED) throw error;
    return { ...found, error: messageOf(error) };
  }
}
