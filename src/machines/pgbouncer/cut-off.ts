/**
 * Stops PgBouncer on a machine that is cut off from its cluster. Drivers try their next address if a port is closed, but
 * not after a login that succeeded or was refused, so a running PgBouncer would keep its clients from the other machines.
 */
import { clock } from '../../base/clock.ts';
import { createEmpty, removeIfThere } from '../../base/files.ts';
import { readServersOf } from '../haproxy/read-servers.ts';
import { askHaproxy } from '../haproxy/socket.ts';
import { type Machine, readMachine } from '../settings.ts';
import { nextTick } from '../system/tick.ts';
import { isPgBouncerOn, pgbouncerConsole, show } from './connection.ts';
import type { Service } from './logins.ts';
import { stopPgBouncer } from './restart.ts';

/** Longer than an election in etcd and a takeover together. */
export const CUT_OFF_MS = 10_000;

/** Null stands for a program that gave no answer. */
export interface Reach {
  readonly etcd: boolean;
  /** Whether a primary passes HAProxy's check. */
  readonly primary: boolean | null;
  /** How many queries PgBouncer has completed since its start. */
  readonly queries: number | null;
}

/** Measures how long the machine has reached neither etcd nor a primary, while PgBouncer served nobody. Pure. */
export class CutOffTimer {
  #since: { readonly at: number; readonly queries: number } | null = null;

  isCutOff({ etcd, primary, queries }: Reach, now: number): boolean {
    if (etcd || primary !== false || queries === null) this.#since = null;
    // Reads from the machine's own standby, and sessions that were already open, may still work.
    else if (this.#since?.queries !== queries) this.#since = { at: now, queries };
    return this.#since !== null && now - this.#since.at >= CUT_OFF_MS;
  }
}

export class CutOffWatch {
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #reachesEtcd: () => boolean;
  readonly #timer = new CutOffTimer();
  #hasStopped = false;

  constructor(machine: Machine, service: Service, reachesEtcd: () => boolean) {
    this.#machine = machine;
    this.#service = service;
    this.#reachesEtcd = reachesEtcd;
  }

  async run(): Promise<void> {
    const { attempt, isFinished } = this.#service;
    for (; !isFinished(); await nextTick())
      await attempt('stop PgBouncer while the machine is cut off', () => this.#step());
  }

  async #step(): Promise<void> {
    const { layout } = this.#machine;
    const etcd = this.#reachesEtcd();
    // Once etcd answers, duty.ts starts PgBouncer again, unless it was turned off meanwhile.
    if (etcd) this.#hasStopped = false;
    const primary = etcd ? null : await this.#reachesPrimary();
    if (this.#hasStopped && primary) {
      await removeIfThere(layout.pgbouncerOff);
      this.#hasStopped = false;
      this.#service.log('turned PgBouncer on, because the primary answers again');
    }
    const queries = primary === false && isPgBouncerOn(layout) ? await this.#queries() : null;
    if (!this.#timer.isCutOff({ etcd, primary, queries }, clock.now())) return;
    // duty.ts would not start a PgBouncer that the operator has set up by hand.
    if (!(await readMachine(layout)).cluster.pgbouncer) return;
    await createEmpty(layout.pgbouncerOff, 0o600);
    this.#hasStopped = true;
    this.#service.log(
      'turned PgBouncer off until this machine reaches etcd or a primary, so that its clients try another machine',
    );
    await stopPgBouncer(layout);
  }

  async #reachesPrimary(): Promise<boolean | null> {
    const asked = askHaproxy(this.#machine.layout, ['show stat leader -1 -1'], /^(# |leader,)/);
    const lines = await asked.catch(() => null);
    return lines && readServersOf(lines, clock.now()).usable.length > 0;
  }

  async #queries(): Promise<number | null> {
    const admin = pgbouncerConsole(this.#machine);
    const rows = await show(admin, 'STATS').catch(() => null);
    admin.close();
    // The console counts these very commands.
    const served = rows?.filter(({ database }) => database !== 'pgbouncer');
    return served?.reduce((sum, row) => sum + Number(row.total_query_count), 0) ?? null;
  }
}
