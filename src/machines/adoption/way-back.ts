/** Tries what the former daemon needs on this machine, before a rollback stops the new one. Changes nothing. */

import { constants } from 'node:fs';
import { isIP } from 'node:net';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Tree } from '../../base/objects.ts';
import { mayAccess } from '../../base/users/account.ts';
import { sharedBackup } from '../../config/cluster-backup.ts';
import { postgresOptions } from '../../config/component-options.ts';
import type { Config } from '../../config/config.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import { parameterOf, sharedPostgresqlKeys } from '../../config/shared-keys.ts';
import { sqlState } from '../../postgres/sql/session.ts';
import { replicationSession } from '../../postgres/sql/upstream.ts';
import { localSql } from '../postgres/sql.ts';
import { machineRequest, noBody } from '../protocol.ts';
import { daemonConfig } from '../recovery/local-server.ts';
import { Refusal } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { isOwnAddress } from '../system/network.ts';
import { readFormerRecord } from './files.ts';
import { FormerDaemon } from './former.ts';

export const wayBackSchema = z.object({
  /** Each with its remedy. */
  problems: z.array(z.string()),
  /** The running server has `archive_mode`. Null: it does not answer. */
  archives: z.boolean().nullable(),
  /** The former daemon's file, or one of PostgreSQL's that no daemon writes, sets up an archive. */
  hasFormerArchive: z.boolean(),
});

export type WayBack = z.infer<typeof wayBackSchema>;

const ARCHIVE = `SELECT current_setting('archive_mode') <> 'off', EXISTS (SELECT FROM pg_file_settings
  WHERE lower(name) IN ('archive_command', 'archive_library') AND setting <> '' AND sourcefile <> current_setting('config_file'))`;
/** A missing role or a wrong password, a role without LOGIN, and one without REPLICATION. */
const REFUSED = ['28P01', '28000', '42501'];

/** @param tree a daemon's file, or a dynamic configuration */
export function setsUpArchive(tree: Tree): boolean {
  const sets = ([key, value]: [string, unknown]): boolean =>
    /^archive_(mode|command|library)$/.test(parameterOf(key) ?? '') &&
    value !== '' &&
    (!key.endsWith('_mode') || parseBoolean(value) !== false);
  return sharedBackup(tree) !== undefined || Object.entries(sharedPostgresqlKeys(tree)).some(sets);
}

export async function inspectWayBack(machine: Machine): Promise<WayBack> {
  const record = await readFormerRecord(machine.layout);
  if (record === null) throw new Refusal('no adoption is open on this machine');
  const [row] = await localSql(machine)
    .then((sql) => sql(ARCHIVE))
    .catch(() => []);
  const archives = row === undefined ? null : row[0] === true;
  let former: FormerDaemon;
  try {
    former = new FormerDaemon(record);
  } catch (error) {
    const problems = [`the former configuration cannot be used (${messageOf(error)}); restore it`];
    return { problems, archives, hasFormerArchive: true };
  }
  const place = record.file ?? `the variables of ${record.unit}`;
  const problems = [
    ...(record.ctl.startsWith('/') && !mayAccess(record.ctl, constants.X_OK)
      ? [`${record.ctl} is missing; install ${record.product} again`]
      : []),
    ...(await outdatedPlaces(former.config, daemonConfig(machine.layout))).map(
      (why) => `${why}; correct ${place}`,
    ),
    ...(await refusedLogins(former, machine)).map(
      (why) =>
        `the former daemon could not log in (${why}); restore that role, or correct ${place}`,
    ),
  ];
  return { problems, archives, hasFormerArchive: row?.[1] === true || setsUpArchive(former.tree) };
}

async function outdatedPlaces({ postgresql, restapi }: Config, now: Config): Promise<string[]> {
  const { data_dir: dataDir, connect_address: own } = now.postgresql;
  const problems = postgresql.data_dir === dataDir ? [] : [`the data directory is now ${dataDir}`];
  // A connect address may be a translated one, which no interface has.
  const moved =
    postgresql.connect_address.host !== own.host ? [postgresql.connect_address.host] : [];
  for (const host of new Set([...moved, ...restapi.listen.hosts].filter((one) => isIP(one) !== 0)))
    if (!(await isOwnAddress(host)))
      problems.push(`this machine no longer has the address ${host}`);
  return problems;
}

/** A rollback restores pg_hba.conf, so the refusals of the present rules do not count. */
async function refusedLogins(former: FormerDaemon, { name, address }: Machine): Promise<string[]> {
  const options = postgresOptions(former.config);
  const target = { name, host: address, port: former.config.postgresql.listen.port };
  const session = replicationSession({ ...options, clock }, target);
  const replication = await session.connect().then(
    () => '',
    (error: unknown) => (REFUSED.includes(sqlState(error) ?? '') ? messageOf(error) : ''),
  );
  session.close();
  const superuser = await former
    .sql()
    .then((sql) => sql('SELECT 1'))
    .then(() => '', messageOf);
  return [replication, /password|role "/.test(superuser) ? superuser : ''].filter(
    (why) => why !== '' && !why.includes('pg_hba.conf'),
  );
}

export const WAY_BACK = machineRequest('/way-back', noBody, wayBackSchema, 15_000);
