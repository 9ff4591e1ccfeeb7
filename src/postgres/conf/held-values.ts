/**
 * The settings that a stopped data directory needs for its slots, replication origins and prepared transactions.
 * `edit-config` refuses lower ones, but cannot see a member that is off, or what is created before the restart.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Places } from '../options.ts';
import { readState, slotsOnDisk } from '../replication/slot-files.ts';
import { isLogical } from '../replication/slot-state.ts';
import { dataVersion } from '../sql/connect.ts';
import { controlledSettings } from './commandline.ts';

type Values = Readonly<Record<string, string>>;

/** An offset in a slot's state file, which is the same in all supported versions. */
const PERSISTENCY_AT = 84;
/** replorigin_checkpoint has a magic number, one entry for each origin, and a checksum. */
const ORIGINS = { frameBytes: 8, entryBytes: 16 };

export async function readHeldValues(places: Places): Promise<Values> {
  const { dataDir } = places;
  const names = await slotsOnDisk(dataDir);
  const states = await Promise.all(names.map((name) => readState(dataDir, name)));
  // PostgreSQL drops the temporary slots at its start.
  const slots = states.filter((state) => state.readUInt32LE(PERSISTENCY_AT) === 0);
  const file = await stat(join(dataDir, 'pg_logical/replorigin_checkpoint')).catch(() => null);
  const version = await dataVersion(places);
  // From version 19 on, a logical slot works with wal_level = replica.
  const needsLogical = version < 19 && slots.some(isLogical);
  // From version 18 on, the origins have a setting of their own.
  const origins =
    file !== null && version < 18
      ? Math.floor((file.size - ORIGINS.frameBytes) / ORIGINS.entryBytes)
      : 0;
  return {
    ...(needsLogical && { wal_level: 'logical' }),
    max_replication_slots: String(Math.max(slots.length, origins)),
    max_prepared_transactions: String((await readdir(join(dataDir, 'pg_twophase'))).length),
  };
}

/** Those of the `held` values that are above the configured ones. */
export function exceeding(held: Values, parameters: Values): Values {
  if (Object.keys(held).length === 0) return held;
  const identity = { listenAddresses: '', port: 0, scope: '' };
  const { file } = controlledSettings(parameters, identity, null);
  return Object.fromEntries(
    Object.entries(held).filter(([name, value]) =>
      name === 'wal_level' ? file[name] !== value : Number(file[name]) < Number(value),
    ),
  );
}
