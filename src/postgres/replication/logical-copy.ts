/** Copies logical slots from the primary while the standby is stopped, and tells when a restart would get one. */

import { messageOf } from '../../base/errors.ts';
import type { PostgresFacts, Upstream } from '../../core/model/model.ts';
import { isCopyable, isUsable, type SlotRow } from '../../core/slots/logical-plan.ts';
import { type Parts, readControl } from '../parts.ts';
import { PostgresError, type UpstreamQueryOptions } from '../postgres.ts';
import { DueCopies } from './due-copies.ts';
import { forSlot, primarySlots, QUERY_MS } from './logical-queries.ts';
import {
  installCopy,
  isCopy,
  readState,
  removeCopy,
  replaceState,
  slotsOnDisk,
} from './slot-files.ts';
import { slotFlags, withSynced } from './slot-state.ts';
import { syncObstacle, usableSlots } from './slot-sync.ts';
import { SlotWal, type WalRequest } from './slot-wal.ts';

/** How long fetching WAL may delay a start, and a restart that was made for the copy, ms. */
const START_DELAY_MS = 10_000;
const RESTART_DELAY_MS = 120_000;

const FETCH = `pg_walfile_name(restart_lsn) || ' ' ||
  encode(pg_read_binary_file('pg_replslot/' || slot_name || '/state'), 'hex') AS answer`;

export class SlotCopier {
  /** The last known primary. A cascading standby starts with another upstream. */
  primary: Upstream | null = null;
  readonly #parts: Parts;
  readonly #wal: SlotWal;
  /** Counts the starts of the standby. {@link prepare} gives up when this changes under it. */
  #starts = 0;
  /** The slots that {@link prepare} has found to be copyable. */
  readonly #due: DueCopies;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#wal = new SlotWal(parts);
    this.#due = new DueCopies(parts.clock);
  }

  get copyable(): PostgresFacts['copyableSlots'] {
    return this.#due.copyable;
  }

  /**
   * Runs all checks of a copy, to avoid a useless restart, and fetches its WAL while the standby still serves.
   * @param source the primary's slot; null: the slot is present, and needs the restart only for #assignKeeper
   * @throws if the slot cannot be copied now
   */
  async prepare(
    name: string,
    source: SlotRow | null,
    primary: Upstream,
    how: UpstreamQueryOptions,
  ): Promise<void> {
    const starts = this.#starts;
    // Nothing may be written into pg_wal after PostgreSQL has stopped, because a clone or a rewind may be using it.
    const check = async (): Promise<void> => {
      how.signal?.throwIfAborted();
      if (starts !== this.#starts || (await this.#isStopped()))
        throw new PostgresError('PostgreSQL was stopped');
    };
    try {
      const why = this.#due.whyNotYet(name, source?.twoPhase);
      if (why !== null) throw new PostgresError(why);
      if (source !== null) await this.#fetch(source, { primary, how, check });
      this.#due.add(name, primary, source?.twoPhase);
    } catch (error) {
      this.cancel(name);
      throw error;
    }
  }

  cancel(name: string): void {
    this.#due.cancel(name);
  }

  /** No copy is due, so WAL that was fetched for one is not needed. Never rejects. */
  async discardWal(): Promise<void> {
    await this.#wal.discard();
  }

  /** Forgets the slots that are no longer configured. */
  retain(names: readonly string[]): void {
    this.#due.retain(names);
  }

  /** Never rejects: the standby starts without the slots that cannot be copied. */
  async beforeStandbyStart(upstream: Upstream | null, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts;
    const planned = this.#due.start();
    this.#starts += 1;
    const deadline = clock.now() + (planned ? RESTART_DELAY_MS : START_DELAY_MS);
    const check = async (): Promise<void> => {
      signal.throwIfAborted();
      if (clock.now() >= deadline)
        throw new PostgresError('the rest of its WAL is fetched while the standby runs');
    };
    const how = { keepMs: QUERY_MS, waitForLogin: planned !== null, signal };
    try {
      if (this.#setting('wal_level') !== 'logical') return await this.#removeCopies();
      await this.#prepareSettings();
      await this.#assignKeeper(upstream);
      const mayCascade = this.#parts.configuration.settings.failoverCopies === 'daemon';
      const primary = planned ?? (mayCascade ? this.primary : null);
      if (upstream !== null) await this.#copyMissing({ primary: primary ?? upstream, how, check });
    } catch (error) {
      log(planned ? 'warning' : 'info', `could not copy logical slots: ${messageOf(error)}`);
    }
  }

  /** The value that the setting will have at the next start. */
  #setting(name: string): string | undefined {
    return this.#parts.configuration.controlled().file[name]?.toLowerCase();
  }

  async #isStopped(): Promise<boolean> {
    return (await this.#parts.postmaster.find()).kind === 'none';
  }

  /** PostgreSQL does not start with a logical slot and a lower wal_level. */
  async #removeCopies(): Promise<void> {
    const { places, log } = this.#parts;
    for (const name of await slotsOnDisk(places.dataDir)) {
      if (!(await isCopy(places.dataDir, name)) || !(await this.#isStopped())) continue;
      await removeCopy(places.dataDir, name);
      log('warning', `dropped logical slot ${name}: wal_level is no longer logical`);
    }
  }

  /** Until its first HA cycle, the standby would otherwise run with the primary's settings, or those for former tags. */
  async #prepareSettings(): Promise<void> {
    const { configuration } = this.#parts;
    const { failoverCopies } = configuration.settings;
    const before = await configuration.failoverSettings();
    if (before === null || !(await this.#isStopped())) return;
    configuration.failover = {
      ...before,
      synchronize: failoverCopies === 'postgres',
      feedback: before.feedback || failoverCopies !== undefined,
      standbySlots: [],
    };
  }

  /**
   * Sets `synced` on the failover slots that PostgreSQL's worker is to maintain, such as a former primary's, and clears
   * it on the others, which the daemon can then advance or drop.
   */
  async #assignKeeper(upstream: Upstream | null): Promise<void> {
    const { places, configuration } = this.#parts;
    const { failoverCopies, useSlots } = configuration.settings;
    const usersChoice = await configuration.userSyncsSlots();
    if (!useSlots || usersChoice === false || (usersChoice && !failoverCopies)) return;
    for (const name of await slotsOnDisk(places.dataDir)) {
      const state = await readState(places.dataDir, name);
      const flags = slotFlags(state);
      if (flags === null) continue;
      const synced = flags.failover && failoverCopies === 'postgres';
      if (synced === flags.synced || !(await this.#isStopped())) continue;
      if (synced && upstream !== null && !(await this.#canSynchronize(name, upstream))) continue;
      await replaceState(places.dataDir, name, withSynced(state, synced));
    }
  }

  /**
   * Whether the slot may be handed to PostgreSQL's synchronization worker. If that worker cannot log in, the slot
   * retains WAL for ever. The worker also drops a slot that the new primary lacks, even if it is the last copy of a
   * permanent slot.
   */
  async #canSynchronize(name: string, primary: Upstream): Promise<boolean> {
    const permanent = this.#parts.configuration.settings.copiedSlots?.some(
      (slot) => slot.name === name,
    );
    const [obstacle, slots] = await Promise.all([
      syncObstacle(this.#parts, [primary]),
      permanent ? usableSlots(this.#parts, primary) : null,
    ]);
    return obstacle === null && slots?.includes(name) !== false;
  }

  async #copyMissing(request: WalRequest): Promise<void> {
    const { primary, how } = request;
    const { places, configuration, log } = this.#parts;
    const { copiedSlots = [], failoverCopies } = configuration.settings;
    const present = await slotsOnDisk(places.dataDir);
    const missing = copiedSlots.filter(({ name }) => !present.includes(name));
    const hasFailoverSlots = failoverCopies && configuration.failover;
    if ((missing.length === 0 && !hasFailoverSlots) || !(await this.#isStopped())) return;
    const { systemIdentifier } = await readControl(this.#parts, places.dataDir, QUERY_MS);
    const source = await primarySlots(this.#parts, primary, systemIdentifier, how);
    const wanted = source?.slots.filter((row) =>
      row.failover
        ? isUsable(row) && !present.includes(row.name)
        : missing.some((slot) => slot.name === row.name && isCopyable(row, slot)),
    );
    for (const slot of wanted ?? []) {
      try {
        const { state, segments } = await this.#fetch(slot, request);
        await this.#wal.install(segments);
        await installCopy(places.dataDir, slot.name, state);
        log('info', `copied logical slot ${slot.name} from ${primary.name}`);
      } catch (error) {
        log('warning', `could not copy logical slot ${slot.name}: ${messageOf(error)}`);
      }
    }
  }

  /**
   * Fetches the slot's state file, and the older WAL that the copy needs.
   * @throws PostgresError PostgreSQL could not start with the copy, or could not use it
   */
  async #fetch(
    { name, failover }: SlotRow,
    request: WalRequest,
  ): Promise<{ readonly state: Buffer; readonly segments: readonly string[] }> {
    const { places, upstreams, configuration } = this.#parts;
    const { primary, how } = request;
    if (this.#setting('wal_level') !== 'logical')
      throw new PostgresError('wal_level is not logical in the dynamic configuration');
    // A temporary copy ends with the restart.
    const present = (await slotsOnDisk(places.dataDir)).filter((other) => other !== name);
    if (present.length >= Number(this.#setting('max_replication_slots')))
      throw new PostgresError('all replication slots are in use; raise max_replication_slots');
    const synced = failover && configuration.settings.failoverCopies === 'postgres';
    const obstacle = synced ? await syncObstacle(this.#parts, [primary]) : null;
    if (obstacle !== null) throw new PostgresError(obstacle);
    const answer = await upstreams.select(primary, forSlot(name, FETCH), QUERY_MS, how);
    const [segment, state] = answer?.split(' ') ?? [];
    if (!segment || !state) throw new PostgresError(`${primary.name} no longer has the slot`);
    const segments = await this.#wal.fetch(segment, request);
    return { state: withSynced(Buffer.from(state, 'hex'), synced), segments };
  }
}
