/** Reads the operator's settings from PgBouncer's files, writes those of `tenure.pools`, and makes PgBouncer load them. */
import { readFile } from 'node:fs/promises';
import { clock } from '../../base/clock.ts';
import { writeIfChanged } from '../../base/files.ts';
import { hasBehavior, versionIn } from '../../base/program-versions.ts';
import { logCommand } from '../../base/system-commands.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { Machine } from '../settings.ts';
import { OnChange } from '../system/on-change.ts';
import { withPoolFiles } from './config.ts';
import { editInTurn, readSettings } from './ini.ts';
import { installedVersion } from './new-config.ts';
import { readUsage } from './peers.ts';
import { type PoolFacts, poolFiles } from './pool-files.ts';
import { oversized, type Sizes } from './pool-sizes.ts';
import type { QueueSize } from './queue-size.ts';
import { awaitLogins } from './reconnect.ts';
import { reloadPgBouncer } from './reload.ts';
import { UNNAMED } from './usage.ts';
import { parseUsers } from './users.ts';

/** How long a reload waits for a moment without a server login. */
const QUIET_MS = { usual: 1000, queued: 3000, awaited: 15_000 };
const NO_GROWTH = { max_user_connections: '1' };

type Chosen = Pick<
  PoolFacts,
  'settings' | 'logsConnections' | 'databases' | 'absentRoles' | 'isQueued'
>;

export interface Occasion {
  /** `edit-config` is waiting, so the reload cannot be put off. */
  readonly isAwaited: boolean;
  readonly queue: QueueSize | null;
}

export class PoolLoader {
  /** The settings that have no effect on this machine. */
  remarks: readonly string[] = [];
  readonly #machine: Machine;
  readonly #admin: PoolerConsole;
  readonly #reading = new OnChange();
  readonly #writing = new OnChange();
  #facts: PoolFacts | null = null;
  #runs = false;
  #reloadDueSince: number | null = null;
  #checkDue = true;
  readonly #onOversized: (databases: readonly string[]) => void;

  /** @param onOversized gets the databases whose busy pools are larger than their new sizes */
  constructor(
    machine: Machine,
    admin: PoolerConsole,
    onOversized: (databases: readonly string[]) => void,
  ) {
    this.#onOversized = onOversized;
    this.#machine = machine;
    this.#admin = admin;
  }

  /** Null: PgBouncer is not installed. */
  async readFacts(chosen: Chosen, runs: boolean): Promise<PoolFacts | null> {
    const { pgbouncer, pgbouncerDefaults, pgbouncerPools, pgbouncerUsers } = this.#machine.layout;
    this.#runs = runs;
    await this.#reading.run([chosen, runs], [pgbouncer, pgbouncerUsers], async () => {
      const banner = runs ? await this.#admin.version() : await installedVersion();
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

  /**
   * Does nothing if PgBouncer has these sizes already.
   * @returns false if the reload is put off until a later step
   */
  async load(facts: PoolFacts, sizes: Sizes | undefined, occasion: Occasion): Promise<boolean> {
    const machine = this.#machine;
    const { pgbouncer, pgbouncerDefaults, pgbouncerPools } = machine.layout;
    const files = poolFiles(machine, facts, sizes);
    this.remarks = files.remarks;
    await this.#writing.run([files, this.#runs], [pgbouncer], async () => {
      const edit = (text: string): string => withPoolFiles(machine, text, facts.logsConnections);
      this.#checkDue = true;
      // PgBouncer does not start without an included file, so pgbouncer.ini comes last.
      for (const write of [
        () => writeIfChanged(pgbouncerDefaults, files.defaults, 0o600),
        () => writeIfChanged(pgbouncerPools, files.pools, 0o600),
        () => editInTurn(pgbouncer, edit),
      ])
        if (await write()) this.#reloadDueSince ??= clock.now();
    });
    if (!this.#runs) return true;
    if (this.#reloadDueSince !== null && !(await this.#reload(facts, sizes, occasion)))
      return false;
    if (this.#checkDue && !(await this.#hasLoaded(sizes))) {
      // The previous run of this service may have ended between a write and its reload.
      this.#reloadDueSince = clock.now();
      throw new Error(`PgBouncer rejects its files; see ${logCommand('tenure-pgbouncer')}`);
    }
    this.#checkDue = false;
    return true;
  }

  async #reload(
    { version }: PoolFacts,
    sizes: Sizes | undefined,
    occasion: Occasion,
  ): Promise<boolean> {
    const renewsAll = !hasBehavior('keepsConnectionsAtReload', version);
    if (renewsAll && !(await this.#awaitQuietMoment(occasion))) return false;
    await reloadPgBouncer(this.#machine, this.#admin);
    this.#reloadDueSince = null;
    // When a size is lowered, PgBouncer closes only idle connections.
    if (!renewsAll && sizes !== undefined)
      this.#onOversized(oversized(await readUsage(this.#machine.name, this.#admin), sizes));
    return true;
  }

  /**
   * A reload that renews all connections also closes those that are logging in, and their pools then turn clients away.
   * A full login queue always has such connections, because a busy pool asks for the next as soon as it gets one. The
   * pools are therefore kept from opening more, until the queue is empty. In a crowd, that moment never comes.
   * @returns whether to reload now
   */
  async #awaitQuietMoment({ isAwaited, queue }: Occasion): Promise<boolean> {
    const admin = this.#admin;
    if (!queue?.isFull) {
      const isOverdue = clock.now() - (this.#reloadDueSince ?? 0) >= QUIET_MS.awaited;
      const limitMs = isAwaited ? QUIET_MS.awaited : QUIET_MS.usual;
      return (await awaitLogins(admin, limitMs)) || isAwaited || isOverdue;
    }
    if (queue.isCrowded && !isAwaited) return false;
    const usual = await admin.config(Object.keys(NO_GROWTH));
    await admin.set(NO_GROWTH);
    // The reload undoes the setting.
    if ((await awaitLogins(admin, QUIET_MS.queued)) || isAwaited) return true;
    await admin.set(usual);
    return false;
  }

  /** Before version 1.25, RELOAD does not report a file that PgBouncer rejects. */
  async #hasLoaded(sizes: Sizes | undefined): Promise<boolean> {
    const loaded = new Map((await this.#admin.show('DATABASES')).map((one) => [one.name, one]));
    return [...(sizes?.databases ?? [])].every(
      ([name, { size }]) => name === UNNAMED || loaded.get(name)?.pool_size === String(size),
    );
  }
}
