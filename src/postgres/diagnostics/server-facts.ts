/** The local server's rewind prerequisites, collations, archive state and certificates. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { escapeLiteral } from 'pg';
import { unlessMissing } from '../../base/files.ts';
import { certificateDates } from '../../base/net/certificates.ts';
import { REWIND_FUNCTIONS } from '../../base/rewind-functions.ts';
import type { WalRange } from '../../core/model/archive.ts';
import type {
  ArchiveFacts,
  CertificateDates,
  CollationFacts,
  RewindFacts,
} from '../../protocol/diagnostics.ts';
import type { ArchiveKeeper } from '../archive/keeper.ts';
import { timelineOf } from '../archive/wal-files.ts';
import type { Parts } from '../parts.ts';
import { pgpassProblem } from '../sql/pgpass-place.ts';
import { readHistory } from '../wal/history.ts';
import type { Select } from './query.ts';

const VERSION = "current_setting('server_version_num')::int / 10000 AS version";

const array = (values: readonly string[]): string =>
  `ARRAY[${values.map(escapeLiteral).join(', ')}]::text[]`;

export async function readRewind({ options, tools }: Parts, select: Select): Promise<RewindFacts> {
  const { username, password } = options.rewind ?? options.superuser;
  const { version, ...role } = await select<Omit<RewindFacts, 'installed'> & { version: number }>(`
    SELECT ${VERSION}, r.oid IS NOT NULL AS "roleExists",
      ARRAY(SELECT f FROM unnest(${array(REWIND_FUNCTIONS)}) f
        WHERE has_function_privilege(r.oid, f, 'EXECUTE') IS NOT TRUE) AS "deniedFunctions"
    FROM (SELECT) one LEFT JOIN pg_roles r ON rolname = ${escapeLiteral(username)}`);
  const hasPassword = (options.replication.password ?? password) !== undefined;
  const problem = hasPassword ? await pgpassProblem(options.pgpassPath) : null;
  return {
    ...role,
    ...(problem !== null && { pgpassProblem: problem }),
    installed: tools.missing(['pg_rewind'], version).length === 0,
  };
}

export async function readCollations(select: Select): Promise<CollationFacts> {
  const { version } = await select<{ version: number }>(`SELECT ${VERSION}`);
  const library = (provider: string): string => `pg_collation_actual_version(
    (SELECT min(oid) FROM pg_collation WHERE collprovider = '${provider}' AND collversion IS NOT NULL))`;
  const mismatches = `ARRAY(
    SELECT json_build_object('database', datname, 'recorded', datcollversion, 'actual', actual)
    FROM pg_database, pg_database_collation_actual_version(oid) actual
    WHERE datallowconn AND datcollversion <> actual ORDER BY datname LIMIT 100)`;
  return await select(
    `SELECT ${library('c')} AS libc, ${library('i')} AS icu, ${version < 15 ? 'NULL' : mismatches} AS mismatches`,
  );
}

export async function readArchive(
  { places, configuration }: Parts,
  select: Select,
  keeper: ArchiveKeeper,
): Promise<ArchiveFacts> {
  const { mode, configured, segment, size } = await select<{
    mode: string;
    configured: boolean;
    segment: string | null;
    size: number;
  }>(`
    SELECT current_setting('archive_mode') AS mode,
      concat(current_setting('archive_command'), current_setting('archive_library', true)) <> '' AS configured,
      CASE WHEN NOT pg_is_in_recovery() THEN pg_walfile_name(pg_current_wal_lsn()) END AS segment,
      pg_size_bytes(current_setting('wal_segment_size')) AS size`);
  const history =
    segment === null || mode === 'off'
      ? []
      : (await readHistory(places.wal, timelineOf(segment))).entries;
  const floor = (lsn = 0): number => lsn - (lsn % size);
  const asPrimary = configuration.settings.byRole?.primary.parameters;
  return {
    mode,
    hasCommand: configured || Boolean(asPrimary?.archive_command || asPrimary?.archive_library),
    archived: keeper.archived,
    needed: history.map(
      ({ timeline, switchLsn }, index): WalRange => [
        timeline,
        floor(history[index - 1]?.switchLsn),
        floor(switchLsn),
      ],
    ),
    ...(keeper.backlog() ?? { pending: 0, failed: 0 }),
  };
}

export async function readCertificates(
  { options, places }: Parts,
  select: Select,
): Promise<readonly CertificateDates[]> {
  const server = await select<{ ssl: boolean; cert: string; ca: string }>(`
    SELECT current_setting('ssl')::boolean AS ssl, current_setting('ssl_cert_file') AS cert, current_setting('ssl_ca_file') AS ca`);
  const found: CertificateDates[] = [];
  for (const [setting, file, kind] of [
    ['ssl_cert_file', server.cert, 'own'],
    ['ssl_ca_file', server.ca, 'authority'],
  ] as const)
    if (server.ssl && file !== '')
      found.push(certificateDates(setting, await readFile(resolve(places.dataDir, file)), kind));
  for (const user of ['superuser', 'replication', 'rewind'] as const)
    for (const [key, kind] of [
      ['sslcert', 'own'],
      ['sslrootcert', 'authority'],
    ] as const) {
      const file = options[user]?.[key];
      // libpq does without a missing file; where that matters, the login check fails.
      const pem = file && (await readFile(file).catch(unlessMissing));
      if (pem) found.push(certificateDates(`postgresql.authentication.${user}.${key}`, pem, kind));
    }
  return found;
}
