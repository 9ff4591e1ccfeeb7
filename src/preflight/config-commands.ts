/** The options of `tenure` that validate or generate a configuration (C-6.9). */

import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { RealClock } from '../base/clock.ts';
import { become, isRoot, withAccountHint } from '../base/users/account.ts';
import { withPinned } from '../base/users/path-control.ts';
import {
  type Config,
  ConfigError,
  configOf,
  type Loaded,
  postgresOptions,
  printConfig,
  readTls,
  restOptions,
  sampleConfig,
  securityWarnings,
} from '../config/index.ts';
import { prepareOwner } from '../config/owner.ts';
import { hostPort } from '../core/model/address.ts';
import { autostartWarnings } from '../postgres/conf/start-conf.ts';
import { Tools } from '../postgres/exec/tools.ts';
import { parseListen, placesOf } from '../postgres/options.ts';
import { PostgresError } from '../postgres/postgres.ts';
import { takeInventory } from '../postgres/probe/inventory.ts';
import { dataVersion } from '../postgres/sql/connect.ts';
import { readUsers } from '../postgres/sql/encryption.ts';
import { withUsablePgpass } from '../postgres/sql/pgpass-place.ts';
import { ownCertificateWarnings } from './own-certificate.ts';
import { folderWarnings, sharedWarnings } from './preflight.ts';

export interface ValidateOptions {
  readonly print: boolean;
  /** A daemon may run here already. */
  readonly ignorePorts: boolean;
}

/** The validation runs the programs that the configuration names. */
export function leaveRoot(path: string | undefined): void {
  const owner = prepareOwner([path], [], process.env);
  if (owner !== null) become(owner);
}

/** Validates a loaded configuration and its certificates. A requirement that this machine lacks is a warning. */
export async function validate(
  path: string | undefined,
  { config, warnings }: Loaded,
  { print, ignorePorts }: ValidateOptions,
): Promise<number> {
  let found: readonly string[];
  try {
    const tls = readTls(config);
    found = [...warnings, ...tls.warnings, ...(await ownCertificateWarnings(config, tls))];
    readUsers(postgresOptions(config));
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof PostgresError)) throw error;
    process.stderr.write(`tenure: ${withAccountHint(error.message)}\n`);
    return 1;
  }
  found = [
    ...found,
    ...securityWarnings(config),
    ...(await sharedWarnings(config)),
    ...(await folderWarnings(config)),
    ...(await machineWarnings(config, ignorePorts)),
  ];
  for (const warning of new Set(found)) process.stderr.write(`warning: ${warning}\n`);
  process.stdout.write(
    print ? printConfig(path, process.env, found) : 'the configuration is valid\n',
  );
  return 0;
}

async function machineWarnings(config: Config, ignorePorts: boolean): Promise<readonly string[]> {
  const options = postgresOptions(config);
  const places = placesOf({ ...options, clock: new RealClock(), log: () => undefined });
  const version = await dataVersion(places).catch(() => null);
  const tools = new Tools(options.binDir, options.binNames, options.stateDir);
  const warnings = tools.missing(
    ['postgres', 'pg_controldata', 'pg_waldump', 'pg_basebackup', 'initdb'],
    version,
  );
  warnings.push(...(await autostartWarnings(places.configDir)));
  withUsablePgpass(options, (text) => warnings.push(text));
  if (ignorePorts) return warnings;
  const rest = restOptions(config).listen;
  const postgres = parseListen(options.listen);
  const addresses: (readonly [string, string, number])[] = [
    ['restapi.listen', rest.host, rest.port],
    ...postgres.addresses.map((host) => ['postgresql.listen', host, postgres.port] as const),
  ];
  for (const [key, host, port] of addresses) {
    const why = await whyNotFree(host === '*' ? '' : host, port);
    if (why !== null)
      warnings.push(`${key}: ${hostPort(host, port)}: ${why} (-i skips this check)`);
  }
  return warnings;
}

/** Null: the address can be bound. */
function whyNotFree(host: string, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) =>
      resolve(error.code === 'EADDRINUSE' ? 'in use' : error.message),
    );
    server.listen({ ...(host !== '' && { host }), port }, () => server.close(() => resolve(null)));
  });
}

/** @throws Error the file is there already, or cannot be written */
export function writeSample(path: string | undefined): number {
  return hand(sampleConfig(), path);
}

/** @throws PostgresError the server cannot be reached; Error as above */
export async function writeConfigOf(
  path: string | undefined,
  dsn: string | undefined,
): Promise<number> {
  const server = await takeInventory(new RealClock(), dsn);
  if (server.settings.wal_level === 'minimal')
    process.stderr.write(
      'warning: wal_level is minimal, so Tenure cannot start this server once it is stopped; start Tenure while it runs, or first restart it with wal_level = replica\n',
    );
  return hand(configOf(server), path);
}

/** The file is private because it will hold passwords. An existing file is never overwritten. */
function hand(text: string, path: string | undefined): number {
  const write = (file: string): void => writeFileSync(file, text, { mode: 0o600, flag: 'wx' });
  try {
    if (path === undefined) process.stdout.write(text);
    else if (isRoot()) withPinned(dirname(path), (folder) => write(join(folder, basename(path))));
    else write(path);
    return 0;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    throw new Error(`${path} already exists; choose another file name`);
  }
}
