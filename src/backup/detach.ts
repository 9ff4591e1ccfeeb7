/** Removes from a restored copy whatever would make it act as its source. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere, writeAtomically } from '../base/files.ts';
import type { Config } from '../config/config.ts';
import { CACHE_FILE } from '../config/dynamic.ts';
import { effectiveSettings } from '../config/effective.ts';
import { isRecoverySetting, parseSettingLine, readSetting } from '../postgres/conf/conftext.ts';
import type { Connect } from './isolated-server.ts';
import { QUERY_MS } from './recover.ts';

const OF_THE_SOURCE =
  /^(archive_(mode|command|library)|data_directory|(hba|ident|external_pid)_file|stats_temp_directory|synchronous_standby_names|synchronized_standby_slots)$/;

/** Includes go too: they may lead to the source's files. */
export function withoutSourceSettings(text: string): string {
  const isKept = (line: string): boolean => {
    const name = parseSettingLine(line)?.name;
    if (name === undefined) return /^\s*(#|$)/.test(line);
    return !OF_THE_SOURCE.test(name) && !isRecoverySetting(name);
  };
  return text.split('\n').filter(isKept).join('\n');
}

/** @throws Error the new configuration has the source's archive_command */
export async function detachFiles(config: Config, dataDir: string): Promise<void> {
  const { config_base_name: name } = config.postgresql;
  const take = async (file: string): Promise<string> => {
    // A member with a separate config_dir keeps only copies in its data directory.
    const [path, copy] = [join(dataDir, file), join(dataDir, `${file}.backup`)];
    const text = (await readIfThere(copy)) ?? '';
    const current = await readIfThere(path);
    await rm(path, { force: true });
    await rm(copy, { force: true });
    return current ?? text;
  };
  const main = await take(`${name}.conf`);
  const base = await take(`${name}.base.conf`);
  const auto = await take('postgresql.auto.conf');
  const { parameters, byRole } = effectiveSettings(config, null, {
    allMembersRunTenure: true,
  }).server;
  const command = byRole?.primary.parameters.archive_command ?? parameters.archive_command;
  if (
    command &&
    [main, base, auto].some((text) => readSetting(text, 'archive_command') === command)
  )
    throw new Error(
      "the new cluster has the source's archive_command and would write to its archive; remove or change it",
    );
  await writeAtomically(
    join(dataDir, `${name}.base.conf.backup`),
    withoutSourceSettings(base),
    0o600,
  );
  await writeAtomically(join(dataDir, 'postgresql.auto.conf'), withoutSourceSettings(auto), 0o600);
  // The daemon would take the source's dynamic configuration from it.
  await rm(join(dataDir, CACHE_FILE), { force: true });
}

/** Without its slot name, dropping a subscription cannot drop the source's slot on the publisher. Returns a line for each. */
export async function detachSubscriptions(connect: Connect, database: string): Promise<string[]> {
  const sql = `SELECT datname, quote_ident(subname) AS name, subslotname AS slot
    FROM pg_subscription JOIN pg_database ON pg_database.oid = subdbid ORDER BY 1, 2`;
  const rows = await connect(database, (session) => session.query(sql, QUERY_MS));
  for (const { datname, name } of rows)
    await connect(String(datname), async (session) => {
      await session.query(`ALTER SUBSCRIPTION ${name} DISABLE`, QUERY_MS);
      await session.query(`ALTER SUBSCRIPTION ${name} SET (slot_name = NONE)`, QUERY_MS);
    });
  return rows.map(
    ({ datname, name, slot }) =>
      `Subscription ${name} in database ${datname} is disabled; its slot was ${slot ?? 'NONE'}.`,
  );
}
