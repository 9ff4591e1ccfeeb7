/** Reads the operator's settings from PgBouncer's files, writes those of `tenure.pools`, and makes PgBouncer load them. */
import { readFile } from 'node:fs/promises';
import { writeIfChanged } from '../../base/files.ts';
import { hasBehavior, versionIn } from '../../base/program-versions.ts';
import { logCommand } from '../../base/system-commands.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { Machine } from '../settings.ts';
import { OnChange } from '../system/on-change.ts';
import { withPoolFiles } from './config.ts';
import { QUERY_MS, show } from './connection.ts';
import { editInTurn, readSettings } from './ini.ts';
import { installedVersion } from './new-config.ts';
import { readUsage } from './peers.ts';
import { type PoolFacts, poolFiles } from './pool-files.ts';
import { oversized, type Sizes } from './pool-sizes.ts';
import { awaitLogins, reconnect } from './reconnect.ts';
import { UNNAMED } from './usage.ts';
import { parseUsers } from './users.ts';

type Chosen = Pick<PoolFacts, 'settings' | 'logsConnections' | 'databases' | 'absentRoles'>;

export class PoolLoader {
  /** The settings that have no effect on this machine. */
  remarks: readonly string[] = [];
  readonly #machine: Machine;
  readonly #admin: PoolerConnection;
  readonly #reading = new OnChange();
  readonly #writing = new OnChange();
  #facts: PoolFacts | null = null;
  #runs = false;
  #reloadDue = false;

  constructor(machine: Machine, admin: PoolerConnection) {
    this.#machine = machine;
    this.#admin = admin;
  }

  /** Null: PgBouncer is not installed. */
  async readFacts(chosen: Chosen, runs: boolean): Promise<PoolFacts | null> {
    const { pgbouncer, pgbouncerDefaults, pgbouncerPools, pgbouncerUsers } = this.#machine.layout;
    this.#runs = runs;
    await this.#reading.run([chosen, runs], [pgbouncer, pgbouncerUsers], async () => {
      const banner = runs
        ? (await show(this.#admin, 'VERSION'))[0]?.version
        : await installedVersion();
      const version = versionIn(banner ?? '');
      this.#facts = null;
      if (version === null) return;
      const converted = withPoolFiles(this.#machine, await readFile(pgbouncer, 'utf8'));
      const former = await readSettings(pgbouncerPools);
      this.#facts = {
        ...chosen,
        version,
        own: await readSettings(pgbouncer, converted, [pgbouncerDefaults, pgbouncerPools]),
        formerRoles: former.flatMap(({ section, name }) => (section === 'users' ? name : [])),
        listedRoles: [...parseUsers(await readFile(pgbouncerUsers, 'utf8')).keys()],
      };
    });
    return this.#facts;
  }

  /** Does nothing if PgBouncer has these sizes already. */
  load(facts: PoolFacts, sizes: Sizes | undefined): Promise<void> {
    const machine = this.#machine;
    const { pgbouncer, pgbouncerDefaults, pgbouncerPools } = machine.layout;
    const files = poolFiles(machine, facts, sizes);
    this.remarks = files.remarks;
    return this.#writing.run([files, this.#runs], [pgbouncer], async () => {
      const edit = (text: string): string => withPoolFiles(machine, text, facts.logsConnections);
      // PgBouncer does not start without an included file, so pgbouncer.ini comes last.
      for (const write of [
        () => writeIfChanged(pgbouncerDefaults, files.defaults, 0o600),
        () => writeIfChanged(pgbouncerPools, files.pools, 0o600),
        () => editInTurn(pgbouncer, edit),
      ])
        if (await write()) this.#reloadDue = true;
      if (!this.#runs) return;
      if (this.#reloadDue) await this.#reload(facts, sizes);
      if (await this.#hasLoaded(sizes)) return;
      // The previous run of this service may have ended between a write and its reload.
      this.#reloadDue = true;
      throw new Error(`PgBouncer rejects its files; see ${logCommand('tenure-pgbouncer')}`);
    });
  }

  /**
   * When a size is lowered, PgBouncer closes only idle connections. A busy pool that is too large therefore gets a
   * RECONNECT.
   */
  async #reload({ version }: PoolFacts, sizes: Sizes | undefined): Promise<void> {
    const renewsAll = !hasBehavior('keepsConnectionsAtReload', version);
    if (renewsAll) await awaitLogins(this.#admin);
    await this.#admin.query('RELOAD', QUERY_MS);
    this.#reloadDue = false;
    if (renewsAll || sizes === undefined) return;
    await reconnect(
      this.#admin,
      oversized(await readUsage(this.#machine.name, this.#admin), sizes),
    );
  }

  /** Before version 1.25, RELOAD does not report a file that PgBouncer rejects. */
  async #hasLoaded(sizes: Sizes | undefined): Promise<boolean> {
    const loaded = new Map((await show(this.#admin, 'DATABASES')).map((one) => [one.name, one]));
    return [...(sizes?.databases ?? [])].every(
      ([name, { size }]) => name === UNNAMED || loaded.get(name)?.pool_size === String(size),
    );
  }
}
