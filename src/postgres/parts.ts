/** The objects that all operations on the local server share. LocalPostgres creates them once. */

import { type Clock, TimeoutError, within } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import { OLDEST_VERSION } from '../base/program-versions.ts';
import { DEFAULT_STALL_MS } from '../base/progress.ts';
import type { Configuration } from './conf/configuration.ts';
import { run, runOrThrow } from './exec/run.ts';
import { parseVersion, refuseOld, type ToolName, type Tools, tooOld } from './exec/tools.ts';
import type { Listen, LocalPostgresOptions, Places } from './options.ts';
import { PostgresError, type Timeouts } from './postgres.ts';
import type { Instance } from './process/instance.ts';
import type { Postmaster } from './process/postmaster.ts';
import type { Suspension } from './process/suspension.ts';
import type { Markers } from './provision/markers.ts';
import { dataVersion } from './sql/connect.ts';
import type { Session } from './sql/session.ts';
import type { Upstreams } from './sql/upstream-pool.ts';
import { readControlBytes } from './wal/controlbytes.ts';
import { type ControlData, parseControlData } from './wal/controlfile.ts';

export interface Parts {
  readonly options: LocalPostgresOptions;
  readonly places: Places;
  readonly listen: Listen;
  readonly clock: Clock;
  readonly log: Log;
  readonly tools: Tools;
  readonly markers: Markers;
  readonly instance: Instance;
  readonly postmaster: Postmaster;
  readonly suspension: Suspension;
  readonly session: Session;
  readonly configuration: Configuration;
  readonly upstreams: Upstreams;
}

/** Timeout for `postgres --version`, ms. */
const VERSION_MS = 5000;

/** Database that sessions and tools connect to. */
export function databaseOf(options: LocalPostgresOptions): string {
  return options.database ?? 'postgres';
}

/** `pg_ctl_timeout: 0` means "do not wait for a start", but reading a file on a busy machine still takes time. */
const MIN_CTL_TIMEOUT_MS = 10_000;

/** The limit for short operations, ms. */
export function ctlTimeout(options: LocalPostgresOptions): number {
  return Math.max(MIN_CTL_TIMEOUT_MS, options.ctlTimeoutMs ?? 60_000);
}

/** The operator's limits for long work, with the default of `tenure.stall_timeout`. */
export function timeoutsOf({
  configuration,
}: Pick<Parts, 'configuration'>): Timeouts & { readonly stallMs: number } {
  const { timeouts } = configuration.settings;
  return { ...timeouts, stallMs: timeouts?.stallMs ?? DEFAULT_STALL_MS };
}

/**
 * Finds a tool for the data directory's version. @throws PostgresError no data directory, unsupported version, or no
 * tool
 */
export async function toolFor(parts: Parts, tool: ToolName): Promise<string> {
  const version = await dataVersion(parts.places);
  refuseOld(version);
  return parts.tools.find(tool, version);
}

/**
 * Explains why the installed programs cannot use a data directory of this major version, or returns null if they can.
 */
export async function wrongVersion(parts: Parts, version: number): Promise<string | null> {
  const { tools, places, clock } = parts;
  const file = tools.find('postgres', version);
  if (version < OLDEST_VERSION) return tooOld(version);
  const { stdout } = await run({ file, args: ['--version'], clock, timeoutMs: VERSION_MS });
  const ours = parseVersion(stdout);
  if (ours === null || ours === version) return null;
  return `${places.dataDir} was initialized by PostgreSQL ${version}, but ${file} is PostgreSQL ${ours}; set postgresql.bin_dir to the programs of version ${version}, or upgrade the data directory to ${ours} with pg_upgrade`;
}

/**
 * Reads pg_control of a data directory. Falls back to pg_controldata if the file has a newer format or a wrong
 * checksum, as during a write. @throws PostgresError
 */
export async function readControl(
  parts: Parts,
  dataDir = parts.places.dataDir,
  timeoutMs = ctlTimeout(parts.options),
): Promise<ControlData> {
  const { clock, places, tools } = parts;
  const read = readControlBytes(dataDir);
  const control = await within(clock, timeoutMs, 'pg_control', read).catch((error: unknown) => {
    // pg_controldata would hang on the same disk.
    if (error instanceof TimeoutError) throw new PostgresError(error.message, { cause: error });
    return null;
  });
  if (control !== null) return control;
  const version = await dataVersion({ ...places, dataDir });
  const { stdout, stderr } = await runOrThrow({
    file: tools.find('pg_controldata', version),
    args: ['-D', dataDir],
    clock,
    timeoutMs,
  });
  // pg_controldata only warns, and then prints whatever the bytes say, such as another system identifier.
  if (/calculated CRC checksum does not match/i.test(stdout + stderr))
    throw new PostgresError('pg_control has a wrong checksum');
  return parseControlData(stdout);
}
