/**
 * Applies `tenure.pools` to this machine's PgBouncer. It has a loop of its own, because no key in etcd shows a new
 * database or a waiting client.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { clock } from '../../base/clock.ts';
import { writeIfChanged } from '../../base/files.ts';
import { valueAt } from '../../base/objects.ts';
import { hasBehavior, versionIn } from '../../base/program-versions.ts';
import { logCommand } from '../../base/system-commands.ts';
import { pollUntil } from '../../base/wait.ts';
import { withoutNulls } from '../../config/merge.ts';
import { isPlainName, poolsSchema } from '../../config/schema/pools.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { Row } from '../../postgres/sql/session.ts';
import type { MachineHealth, PoolShortage } from '../../protocol/machine-services.ts';
import type { Snapshot } from '../cluster.ts';
import { identifier, literal } from '../postgres/sql.ts';
import type { Machine } from '../settings.ts';
import { OnChange } from '../system/on-change.ts';
import { processesOf } from '../system/processes.ts';
import { nextTick } from '../system/tick.ts';
import { type BusyPools, busyPools, hasClients, isFull } from './busy-pools.ts';
import { withPoolFiles } from './config.ts';
import { isPgBouncerOn, lookupConnection, pgbouncerConsole } from './connection.ts';
import { editInTurn, readSettings } from './ini.ts';
import type { Service } from './logins.ts';
import { installedVersion } from './new-config.ts';
import { type PoolFacts, type PoolFiles, poolFiles } from './pool-files.ts';
import { type Server, shareOf } from './pool-sizes.ts';
import { parseUsers } from './users.ts';

const QUERY_MS = 5000;
const LOGINS_WAIT = { limitMs: 15_000, everyMs: 50 };

const catalogQuery = (
  roles: readonly string[],
): string => `SELECT current_setting('max_connections') AS most,
  (SELECT json_agg(name) FROM unnest(ARRAY[${roles.map(literal)}]::text[]) name
    WHERE to_regrole(quote_ident(name)) IS NULL)::text AS absent,
  current_setting('superuser_reserved_connections')::int + coalesce(current_setting('reserved_connections', true)::int, 0) AS reserved,
  (SELECT json_agg(datname ORDER BY datname) FROM pg_database WHERE datallowconn AND NOT datistemplate)::text AS databases`;

type Observed = Pick<PoolFacts, 'settings' | 'share' | 'databases' | 'absentRoles' | 'busy'>;
type Catalog = Server & Pick<Observed, 'databases' | 'absentRoles'>;

export class PgBouncerPools {
  /** For `edit-config`. */
  remarks: string[] = [];
  /** For the health checks. Undefined: PgBouncer is off. */
  health: MachineHealth['pools'];
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #console: PoolerConnection;
  readonly #primary: PoolerConnection;
  readonly #onChange = new OnChange();
  /** Null: `/config` has not been read yet. */
  #cluster: { readonly pools: unknown; readonly machines: number } | null = null;
  #followed: string | null = null;
  #catalog: Catalog | null = null;
  #busy: BusyPools = new Map();
  #reloadDue = false;
  #last: Promise<void> = Promise.resolve();

  constructor(machine: Machine, service: Service) {
    this.#machine = machine;
    this.#service = service;
    this.#console = pgbouncerConsole(machine);
    this.#primary = lookupConnection(machine);
  }

  /** Returns when a change of the pools' settings has been tried, because `edit-config` waits for the round. */
  async follow({ view: { config }, registry }: Snapshot): Promise<void> {
    if (config.kind !== 'valid') return;
    const pools = valueAt(withoutNulls(config.values), ['tenure', 'pools']);
    this.#cluster = { pools, machines: registry.machines.filter((one) => !one.witness).length };
    const state = JSON.stringify([pools, isPgBouncerOn(this.#machine.layout)]);
    // The first round must not wait for a primary.
    if (state !== (this.#followed ?? state)) await this.#inTurn();
    this.#followed = state;
  }

  async run(): Promise<void> {
    while (!this.#service.isFinished()) {
      await this.#inTurn();
      await nextTick(this.#busy.size > 0 ? 1 : 2);
    }
    this.#console.close();
    this.#primary.close();
  }

  #inTurn(): Promise<void> {
    this.#last = this.#last.then(() =>
      this.#service.attempt('apply tenure.pools', () => this.#step()),
    );
    return this.#last;
  }

  async #step(): Promise<void> {
    const { layout } = this.#machine;
    if (this.#cluster === null) return;
    const { pools: written = {}, machines } = this.#cluster;
    const isSet = JSON.stringify(written) !== '{}';
    const isOn = isPgBouncerOn(layout);
    if (!isOn || !(isSet || existsSync(layout.pgbouncerPools))) {
      [this.remarks, this.health] = [[], isOn ? { isShared: false } : undefined];
      return;
    }
    const settings = isSet ? poolsSchema.safeParse(written).data : undefined;
    if (isSet && settings === undefined)
      throw new Error('it is invalid, so the pools stay as they are; see tenurectl show-config');
    const shown = await this.#show('POOLS').catch((error: unknown) => {
      // duty.ts reports a PgBouncer that does not run. Its files may be the cause, as after a downgrade.
      if (processesOf(layout, 'pgbouncer').length > 0) throw error;
    });
    const [pools, runs] = [shown ?? [], shown !== undefined];
    const entries = pools.some(isFull) ? await this.#show('DATABASES') : [];
    const paused = entries.flatMap(({ name, paused }) => (paused === '1' ? (name ?? '') : []));
    this.#busy = busyPools(this.#busy, pools, paused, clock.now());
    const catalog = await this.#readCatalog(pools, Object.keys(settings?.roles ?? {}));
    const observed: Observed = {
      settings,
      share: shareOf(catalog, machines, settings?.direct_connections),
      databases: catalog.databases,
      absentRoles: catalog.absentRoles ?? [],
      busy: [...this.#busy.values()].map(({ database, role, held }) => ({ database, role, held })),
    };
    const files = [layout.pgbouncer, layout.pgbouncerUsers];
    await this.#onChange.run([observed, runs], files, () => this.#apply(observed, runs));
  }

  /** While there is no primary, the last answer holds. */
  async #readCatalog(pools: readonly Row[], roles: readonly string[]): Promise<Catalog> {
    try {
      const [row] = await this.#primary.query(catalogQuery(roles), QUERY_MS);
      // PgBouncer disconnects the clients of an entry that is removed, also if the database has just been created again.
      const inUse = (this.#catalog?.databases ?? []).filter((name) =>
        pools.some((pool) => pool.database === name && hasClients(pool)),
      );
      const databases = [...new Set<string>([...JSON.parse(row?.databases ?? '[]'), ...inUse])];
      this.#catalog = {
        maxConnections: Number(row?.most),
        reserved: Number(row?.reserved),
        databases: databases.sort(),
        absentRoles: JSON.parse(row?.absent ?? '[]'),
      };
    } catch (error) {
      if (this.#catalog === null) throw error;
    }
    return this.#catalog;
  }

  async #apply(observed: Observed, runs: boolean): Promise<void> {
    const machine = this.#machine;
    const { pgbouncer, pgbouncerDefaults, pgbouncerPools, pgbouncerUsers } = machine.layout;
    const banner = runs ? (await this.#show('VERSION'))[0]?.version : await installedVersion();
    const version = versionIn(banner ?? '');
    if (version === null) return;
    const converted = withPoolFiles(machine, await readFile(pgbouncer, 'utf8'));
    const former = await readSettings(pgbouncerPools);
    const files = poolFiles(machine, {
      ...observed,
      version,
      own: await readSettings(pgbouncer, converted, [pgbouncerDefaults, pgbouncerPools]),
      formerRoles: former.flatMap(({ section, name }) => (section === 'users' ? name : [])),
      listedRoles: [...parseUsers(await readFile(pgbouncerUsers, 'utf8')).keys()],
    });
    // PgBouncer does not start without an included file, so pgbouncer.ini comes last.
    for (const write of [
      () => writeIfChanged(pgbouncerDefaults, files.defaults, 0o600),
      () => writeIfChanged(pgbouncerPools, files.pools, 0o600),
      () => editInTurn(pgbouncer, (text) => withPoolFiles(machine, text)),
    ])
      if (await write()) this.#reloadDue = true;
    this.health = { isShared: observed.settings !== undefined, shortage: files.shortage };
    this.remarks = [...files.remarks, ...(files.shortage ? [shortageText(files.shortage)] : [])];
    if (!runs) return;
    if (this.#reloadDue) await this.#reload(files, version);
    // Before version 1.25, RELOAD does not report a file that PgBouncer rejects.
    const loaded = new Map((await this.#show('DATABASES')).map((one) => [one.name, one.pool_size]));
    for (const [name, { size }] of files.sizes)
      if (isPlainName(name) && loaded.get(name) !== String(size))
        throw new Error(`PgBouncer rejects its files; see ${logCommand('tenure-pgbouncer')}`);
  }

  /**
   * PgBouncer shrinks a pool only by its idle connections, so a busy one must renew them all. Before version 1.24, the
   * reload does that. Either way a server login in progress fails, after which its pool can reject clients.
   */
  async #reload({ sizes }: PoolFiles, version: string): Promise<void> {
    const pools = await pollUntil(
      clock,
      LOGINS_WAIT,
      () => this.#show('POOLS'),
      (all) => all.every((pool) => pool.sv_login === '0'),
    );
    if (hasBehavior('keepsConnectionsAtReload', version))
      for (const [name, own] of Map.groupBy(pools, ({ database }) => database ?? '')) {
        const size = sizes.get(name)?.size ?? Number.POSITIVE_INFINITY;
        const isLarger = (pool: Row): boolean =>
          Number(pool.sv_active) + Number(pool.sv_idle) + Number(pool.sv_used) > size;
        if (own.some((pool) => pool.pool_mode !== 'session' && isLarger(pool)))
          await this.#console.query(`RECONNECT ${identifier(name)}`, QUERY_MS);
      }
    await this.#console.query('RELOAD', QUERY_MS);
    this.#reloadDue = false;
  }

  #show(what: 'DATABASES' | 'POOLS' | 'VERSION'): Promise<Row[]> {
    const show = (): Promise<Row[]> => this.#console.query(`SHOW ${what}`, QUERY_MS);
    // After a restart of PgBouncer, the first attempt finds the connection closed.
    return show().catch(show);
  }
}

const shortageText = ({ needed, share }: PoolShortage): string =>
  `the pools need ${needed} server connections on each machine, and max_connections leaves ${share}; see tenurectl doctor`;
