/**
 * Lets this machine's PgBouncer find its clients' passwords, whichever database they name. From version 1.19 on it asks
 * the lookup database. An older one could only ask the client's database, so the roles are copied to its auth_file.
 */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { clock } from '../../base/clock.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import { COPIED_ROLES_QUERY } from '../../postgres/sql/pooler-lookup.ts';
import type { Row } from '../../postgres/sql/session.ts';
import { LOOKUP_DATABASE } from '../../protocol/poolers.ts';
import type { Cluster } from '../cluster.ts';
import { ensureRole, isStandby, localSql } from '../postgres/sql.ts';
import { askStatus } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { OnChange } from '../system/on-change.ts';
import { processesOf } from '../system/processes.ts';
import { PGBOUNCER_ROLE, withCorrections, withLookup } from './config.ts';
import { lookupConnection, pgbouncerConsole, pgbouncerPassword, QUERY_MS } from './connection.ts';
import { copiedRolesProblem } from './copied-roles.ts';
import { editInTurn } from './ini.ts';
import { ALL_CREDENTIALS, createLookup, databasesWithLookup, dropLookup } from './lookup.ts';
import { reloadPgBouncer } from './reload.ts';
import { withRoles } from './users.ts';

const COPY_MS = 200;
const RETRY_MS = 1000;
const CONFIGURE_MS = 10_000;

export interface Service {
  readonly cluster: () => Cluster;
  readonly log: (line: string) => void;
  /** Reports a failure instead of rejecting. */
  readonly attempt: (duty: string, work: () => Promise<void>) => Promise<void>;
  readonly isFinished: () => boolean;
}

async function requireSafeCopy(): Promise<void> {
  const problem = await copiedRolesProblem();
  if (problem !== null) throw new Error(problem);
}

export class PgBouncerLogins {
  /** The databases in which this PgBouncer calls the lookup function. Undefined: possibly all. */
  lookupDatabases: string[] | undefined;
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #console: PoolerConsole;
  readonly #primary: PoolerConnection;
  readonly #onChange = new OnChange();
  #copies = false;
  #isCopySafe = false;
  #checkDue = true;
  #resume: (() => void) | undefined;
  /** True at first, because the previous run may have ended between a write and its reload. */
  #reloadDue = true;

  constructor(machine: Machine, service: Service) {
    this.#machine = machine;
    this.#service = service;
    this.#console = pgbouncerConsole(machine);
    this.#primary = lookupConnection(machine);
  }

  /** Asks for a check of the lookup function and of PgBouncer's settings. Also lets `run` see that it is finished. */
  wake(): void {
    this.#checkDue = true;
    this.#resume?.();
  }

  async run(): Promise<void> {
    const { attempt, isFinished } = this.#service;
    const { layout } = this.#machine;
    let configureAt = clock.now();
    while (!isFinished()) {
      let pauseMs = RETRY_MS;
      const on = existsSync(layout.pgbouncer) && !existsSync(layout.pgbouncerOff);
      // An attempt that has nothing to do clears its earlier failure.
      if (!on || (this.#checkDue && clock.now() >= configureAt)) {
        this.#checkDue = false;
        await attempt("maintain PgBouncer's lookup function", async () => {
          if (on) await this.#maintainFunction();
        });
        await attempt('configure PgBouncer', async () => {
          if (!on || processesOf(layout, 'pgbouncer').length === 0) {
            [this.#copies, configureAt] = [false, clock.now()];
            return;
          }
          await this.#configure();
          configureAt = clock.now() + CONFIGURE_MS;
        });
        // Roles that are already copied stay, because their removal would lock out every client.
        await attempt("protect the roles in PgBouncer's auth_file", async () => {
          if (!this.#copies || this.#isCopySafe) return;
          await requireSafeCopy();
          this.#isCopySafe = true;
        });
        const isConfigured = clock.now() < configureAt;
        if (on && !isConfigured) this.#checkDue = true;
      }
      await attempt('copy the roles for PgBouncer', async () => {
        if (!this.#copies) return;
        const roles = await this.#primary.query(ALL_CREDENTIALS, QUERY_MS);
        await this.#onChange.run(roles, [layout.pgbouncerUsers], () => this.#copyRoles(roles));
        pauseMs = COPY_MS;
      });
      await clock.wait(pauseMs);
      if (!this.#checkDue && !this.#copies)
        await new Promise<void>((resolve) => {
          this.#resume = resolve;
        });
    }
    this.#console.close();
    this.#primary.close();
  }

  /** On the primary. Restored data, or those of a rollback, may have the function in every database. */
  async #maintainFunction(): Promise<void> {
    const { cluster, log } = this.#service;
    const sql = await localSql(this.#machine);
    if (await isStandby(sql).catch(() => true)) return;
    if ((await sql(`SELECT 1 FROM pg_roles WHERE rolname = '${PGBOUNCER_ROLE}'`)).length === 0) {
      await ensureRole(sql, PGBOUNCER_ROLE, await pgbouncerPassword(this.#machine.layout));
      log(`created the role ${PGBOUNCER_ROLE}`);
    }
    const databases = await databasesWithLookup(sql);
    if (!databases.includes(LOOKUP_DATABASE)) await createLookup(sql);
    // template1 is cleared last. A database that is restored with the function afterwards is left as it is.
    if (!databases.includes('template1')) return;
    const needed = [LOOKUP_DATABASE];
    for (const { address, witness } of (await cluster().read()).registry.machines) {
      if (witness) continue;
      const status = await askStatus(this.#machine, address);
      if (!status.known || status.value.lookupDatabases === undefined) return;
      needed.push(...status.value.lookupDatabases);
    }
    for (const database of databases.filter((one) => !needed.includes(one)))
      await dropLookup(sql, database);
    const left = await databasesWithLookup(sql);
    for (const database of databases.filter((one) => !left.includes(one)))
      log(`dropped the schema ${PGBOUNCER_ROLE} in the database ${database}`);
  }

  /** The running PgBouncer shows which settings its version has, and their values also from included files. */
  async #configure(): Promise<void> {
    const { layout } = this.#machine;
    const before = await this.#console.config();
    const original = await readFile(layout.pgbouncer, 'utf8');
    const corrected = withCorrections(original, before);
    if (corrected !== original)
      await this.#edit(layout.pgbouncer, (now) => withCorrections(now, before));
    const text = withLookup(this.#machine, corrected, before);
    if (text !== corrected) {
      // The former lookup stays in use until the new one works.
      const roles = await this.#primary.query(ALL_CREDENTIALS, QUERY_MS);
      if (text.includes(COPIED_ROLES_QUERY)) {
        await requireSafeCopy();
        await this.#copyRoles(roles);
      }
      await this.#edit(layout.pgbouncer, (now) => withLookup(this.#machine, now, before));
    }
    if (text !== original) this.#service.log(`updated ${layout.pgbouncer}`);
    await this.#reload();
    const settings = await this.#console.config();
    this.#copies = settings.auth_query === COPIED_ROLES_QUERY;
    this.lookupDatabases = await this.#usedDatabases(settings);
  }

  async #usedDatabases({
    auth_query: query,
    auth_dbname: name,
  }: Row): Promise<string[] | undefined> {
    if (!query?.includes(PGBOUNCER_ROLE)) return [];
    if (!name) return undefined;
    const entries = await this.#console.show('DATABASES');
    return [entries.find((one) => one.name === name)?.database ?? name];
  }

  async #copyRoles(roles: readonly Row[]): Promise<void> {
    const file = this.#machine.layout.pgbouncerUsers;
    const secrets = new Map(roles.map((one) => [String(one.username), String(one.password)]));
    await this.#edit(file, (text) => withRoles(text, secrets));
  }

  async #edit(file: string, change: (text: string) => string): Promise<void> {
    if (await editInTurn(file, change)) this.#reloadDue = true;
    await this.#reload();
  }

  async #reload(): Promise<void> {
    if (this.#reloadDue) await reloadPgBouncer(this.#machine, this.#console);
    this.#reloadDue = false;
  }
}
