/** Copies logical slots from the primary while the standby is stopped, and tells when a restart would get one. */

import { readdir } from 'node:fs/promises';
import { messageOf } from '../../base/errors.ts';
import type { PostgresFacts, Upstream } from '../../core/model/model.ts';
import { isCopyable, isUsable } from '../../core/slots/logical-plan.ts';
import { type Parts, readControl } from '../parts.ts';
import { PostgresError, type UpstreamQueryOptions } from '../postgres.ts';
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

/** Between two restarts for one slot: four times as long each time, up to a day, ms. */
const FIRST_BACKOFF_MS = 60_000;
const LONGEST_BACKOFF_MS = 86_400_000;

const FETCH = `pg_walfile_name(restart_lsn) || ' ' ||
  encode(pg_read_binary_file('pg_replslot/' || slot_name || '/state'), 'hex') AS answer`;

export class SlotCopier {
  /** The last known primary. A cascading standby starts with another upstream. */
  primary: Upstream | null = null;
  readonly #parts: Parts;
  /** Slots that a trial has shown to be copyable. */
  readonly #ready = new Map<string, { readonly primary: Upstream; readonly since: number }>();
  readonly #backoff = new Map<string, { readonly ms: number; readonly until: number }>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  get copyable(): PostgresFacts['copyableSlots'] {
    const [first] = this.#ready.values();
    return first && { names: [...this.#ready.keys()], since: first.since };
  }

  /**
   * Runs all checks of a copy, to avoid a useless restart.
   * @throws if the slot cannot be copied now
   */
  async prepare(name: string, primary: Upstream, how: UpstreamQueryOptions): Promise<void> {
    const now = this.#parts.clock.now();
    try {
      const backoff = this.#backoff.get(name);
      if (backoff !== undefined && now < backoff.until)
        throw new PostgresError(
          `this standby was restarted for it less than ${backoff.ms / 60_000} min ago`,
        );
      // A slot that is present needs the restart only for #assignKeeper.
      if (!(await slotsOnDisk(this.#parts.places.dataDir)).includes(name))
        await this.#fetch(name, primary, how);
      this.#ready.set(name, { primary, since: this.#ready.get(name)?.since ?? now });
    } catch (error) {
      this.cancel(name);
      throw error;
    }
  }

  cancel(name: string): void {
    this.#ready.delete(name);
  }

  /** Forgets the slots that are no longer configured. */
  retain(names: readonly string[]): void {
    for (const map of [this.#ready, this.#backoff])
      for (const name of map.keys()) if (!names.includes(name)) map.delete(name);
  }

  /** Never rejects: the standby starts without the slots that cannot be copied. */
  async beforeStandbyStart(upstream: Upstream | null, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts;
    const [planned] = this.#ready.values();
    for (const name of this.#ready.keys()) {
      const last = this.#backoff.get(name);
      const ms = last ? Math.min(4 * last.ms, LONGEST_BACKOFF_MS) : FIRST_BACKOFF_MS;
      this.#backoff.set(name, { ms, until: clock.now() + ms });
    }
    this.#ready.clear();
    const how = { keepMs: QUERY_MS, waitForLogin: planned !== undefined, signal };
    try {
      if (this.#setting('wal_level') !== 'logical') return await this.#removeCopies();
      await this.#prepareSettings();
      await this.#assignKeeper(upstream);
      const mayCascade = this.#parts.configuration.settings.failoverCopies === 'daemon';
      const primary = planned?.primary ?? (mayCascade ? this.primary : null);
      if (upstream !== null) await this.#copyMissing(primary ?? upstream, how);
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
   * A synced slot retains WAL for ever if the worker cannot log in. The worker would also drop a permanent slot that
   * the new primary lacks, although it may be the last one.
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

  async #copyMissing(primary: Upstream, how: UpstreamQueryOptions): Promise<void> {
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
        const state = await this.#fetch(slot.name, primary, how);
        const synced = slot.failover && failoverCopies === 'postgres';
        const obstacle = synced ? await syncObstacle(this.#parts, [primary]) : null;
        if (obstacle !== null) throw new PostgresError(obstacle);
        await installCopy(places.dataDir, slot.name, withSynced(state, synced));
        log('info', `copied logical slot ${slot.name} from ${primary.name}`);
      } catch (error) {
        log('warning', `could not copy logical slot ${slot.name}: ${messageOf(error)}`);
      }
    }
  }

  /** The slot's state file. @throws PostgresError PostgreSQL could not start with it, or not use it */
  async #fetch(name: string, primary: Upstream, how: UpstreamQueryOptions): Promise<Buffer> {
    const { places, upstreams } = this.#parts;
    if (this.#setting('wal_level') !== 'logical')
      throw new PostgresError('wal_level is not logical in the dynamic configuration');
    const present = await slotsOnDisk(places.dataDir);
    if (present.length >= Number(this.#setting('max_replication_slots')))
      throw new PostgresError('all replication slots are in use; raise max_replication_slots');
    const answer = await upstreams.select(primary, forSlot(name, FETCH), QUERY_MS, how);
    const [segment, state] = answer?.split(' ') ?? [];
    if (!segment || !state) throw new PostgresError(`${primary.name} no longer has the slot`);
    const segments = (await readdir(places.wal)).filter((file) => /^[0-9A-F]{24}$/.test(file));
    // The first eight digits are the timeline.
    if (!segments.some((file) => file.slice(8) <= segment.slice(8)))
      throw new PostgresError(
        'the slot needs older WAL than this standby has; it is copied once its consumer catches up',
      );
    return Buffer.from(state, 'hex');
  }
}
