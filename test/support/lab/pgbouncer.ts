/** PgBouncer for a lab, with the settings of deploy/pgbouncer/pgbouncer.ini. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findProgram } from '../../../src/machines/system/programs.ts';
import { CHECKOUT, type Lab, type LabProcess } from './lab.ts';
import { ACCOUNTS, query } from './postgres.ts';
import { waitFor } from './wait.ts';

const DEPLOYED_CONFIG = join(CHECKOUT, 'deploy', 'pgbouncer', 'pgbouncer.ini');
/** /usr/sbin is not in every user's PATH. */
const PROGRAM = findProgram('pgbouncer') ?? 'pgbouncer';

export const POOLER_ADMIN = { username: 'tenure', password: 'pooler-admin-secret' } as const;

export interface PgBouncerOptions {
  /** Further entries of `[databases]`: name and connection string. */
  readonly databases?: Readonly<Record<string, string>>;
  /** Override the deployed settings. */
  readonly settings?: Readonly<Record<string, string | number>>;
  /** A loopback address. Default: 127.0.0.1. */
  readonly host?: string;
  /** Default: the installed one. */
  readonly program?: string;
  /** Default: a free one. */
  readonly port?: number;
}

export class PgBouncer {
  readonly host: string;
  readonly port: number;
  readonly process: LabProcess;

  private constructor(host: string, port: number, process: LabProcess) {
    this.host = host;
    this.port = port;
    this.process = process;
  }

  /** Routes every database to 127.0.0.1:`serverPort`. Clients log in as `ACCOUNTS.superuser`. */
  static async start(
    lab: Lab,
    serverPort: number,
    options: PgBouncerOptions = {},
  ): Promise<PgBouncer> {
    const { host = '127.0.0.1', port = await lab.port() } = options;
    const folder = lab.path(`pgbouncer-${host}-${port}`);
    const [file, authFile] = [join(folder, 'pgbouncer.ini'), join(folder, 'userlist.txt')];
    const users = [POOLER_ADMIN, ACCOUNTS.superuser];
    writeFileSync(authFile, users.map((one) => `"${one.username}" "${one.password}"\n`).join(''));
    const databases = lines({ '*': `host=127.0.0.1 port=${serverPort}`, ...options.databases });
    const deployed = readFileSync(DEPLOYED_CONFIG, 'utf8').replace(/^\* = .*/m, () => databases);
    // Of two values for a setting, the later one applies.
    const overrides = lines({
      listen_addr: host,
      listen_port: port,
      auth_file: authFile,
      ignore_startup_parameters: 'extra_float_digits,statement_timeout',
      ...options.settings,
    });
    writeFileSync(file, deployed + overrides);
    const running = await lab.spawn([options.program ?? PROGRAM, file], {
      name: 'pgbouncer',
      cwd: folder,
    });
    const pooler = new PgBouncer(host, port, running);
    await waitFor('PgBouncer to answer', 30_000, () => {
      if (!running.isAlive()) throw new Error(`it exited: ${running.tail()}`);
      return pooler.admin('SHOW VERSION');
    });
    return pooler;
  }

  /** An entry for `tenure.poolers`. */
  get adminUrl(): string {
    const { username, password } = POOLER_ADMIN;
    return `postgresql://${username}:${password}@${this.host}:${this.port}/pgbouncer`;
  }

  /** Runs a command on the admin console. */
  admin(command: string): Promise<Record<string, unknown>[]> {
    const { username: user, password } = POOLER_ADMIN;
    const { host, port } = this;
    return query({ host, port, user, password, database: 'pgbouncer' }, command);
  }

  /** The names of the paused databases. */
  async paused(): Promise<string[]> {
    const databases = await this.admin('SHOW DATABASES');
    return databases.filter(({ paused }) => paused === 1).map(({ name }) => String(name));
  }
}

function lines(entries: Readonly<Record<string, string | number>>): string {
  return Object.entries(entries)
    .map(([key, value]) => `${key} = ${value}\n`)
    .join('');
}
