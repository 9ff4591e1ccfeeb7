/**
 * The safety record in `state_dir`: the timelines that this node promoted itself to, and the lease
 * of its leader key. It lies outside the data directory, where pg_rewind would delete it.
 */
import { randomUUID } from 'node:crypto';
import { readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import { type Clock, within } from '../base/clock.ts';
import { CombinedChanges } from '../base/combined-changes.ts';
import { BOOT_ID_FILE, bootId } from '../base/proc.ts';
import { MAX_RECORD_BYTES, RecordFile } from '../base/record-file.ts';
import type { NodeRecord, PromiseRecord } from '../core/model/node-record.ts';
import { SlotsFile } from './slots.ts';
import type { NodeState } from './state.ts';
import { SyncRecordFile } from './sync.ts';

const NODE_FILE = 'node.record';
const SYNC_FILE = 'sync.record';
const SLOTS_FILE = 'slots.json';
const PROMOTIONS_KEPT = 100;
/** Timeout for a write, so that a hung disk does not block the HA loop. */
const WRITE_MS = 5000;

const electedSchema = z
  .object({ timeline: z.number().int().positive(), leader: z.string() })
  .nullish()
  .catch(null);

const nodeSchema: z.ZodType<NodeRecord> = z.object({
  promotedHere: z.array(z.number().int().positive()).catch([]),
  promotedAs: z.record(z.string(), z.string()).optional().catch(undefined),
  promotionAsked: z
    .object({ pid: z.number().int().positive(), startTicks: z.number().int().nonnegative() })
    .nullable()
    .catch(null),
  succeeded: z
    .object({ name: z.string(), checkpointLsn: z.number().nonnegative() })
    .nullish()
    .catch(null),
  owner: electedSchema,
  claim: electedSchema,
  parted: z
    .object({
      timeline: z.number().int().positive(),
      why: z.string(),
      stray: z.literal(true).optional(),
      replayed: z.literal(true).optional(),
    })
    .nullish()
    .catch(null),
  leaseId: z.string().nullable().catch(null),
  nextLeaseId: z.string().nullish().catch(null),
  leaseBoot: z.string().optional().catch(undefined),
  promise: z
    .object({
      leader: z.string(),
      until: z.number(),
      forMs: z.number().nonnegative(),
      boot: z.string(),
    })
    .nullable()
    .catch(null),
});

export class NodeStateFile implements NodeState {
  readonly sync: SyncRecordFile;
  readonly slots: SlotsFile;
  readonly #directory: string;
  readonly #warn: (text: string) => void;
  readonly #clock: Clock;
  readonly #name: string;
  #node: NodeRecord = { promotedHere: [], promotionAsked: null, leaseId: null, promise: null };
  #boot = '';
  readonly #record: RecordFile;
  readonly #changes = new CombinedChanges<NodeRecord>(
    () => this.#node,
    (node) => this.#save(node),
  );

  /**
   * @param name this member's name. It is stored with each promotion, as timeline reservations in etcd
   * carry it.
   */
  constructor(directory: string, warn: (text: string) => void, clock: Clock, name: string) {
    this.#directory = directory;
    this.#name = name;
    this.#clock = clock;
    this.#record = new RecordFile(join(directory, NODE_FILE));
    this.#warn = warn;
    this.slots = new SlotsFile(join(directory, SLOTS_FILE), warn);
    this.sync = new SyncRecordFile(join(directory, SYNC_FILE), clock, warn);
  }

  get node(): NodeRecord {
    return this.#node;
  }

  get boot(): string {
    return this.#boot;
  }

  /** Reads the state of the previous run. A corrupt file is renamed with a warning, and not used. */
  async load(): Promise<NodeRecord> {
    const path = join(this.#directory, NODE_FILE);
    // Without a boot id, every start of the daemon counts as a reboot.
    this.#boot = await readFile(BOOT_ID_FILE, 'utf8').catch(() => randomUUID());
    await Promise.all([this.sync.load(), this.slots.load()]);
    try {
      const text = await this.#record.read();
      if (text !== null) this.#node = this.#withMemberNames(parseRecord(text));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // After an I/O error the file may be intact and hold a failsafe promise, so the start must fail (rule
      // S4).
      if (code !== undefined) throw error;
      this.#warn(`${path} cannot be read (${String(error)}); renaming it to ${NODE_FILE}.broken`);
      await rename(path, `${path}.broken`).catch(() => undefined);
    }
    return this.#node;
  }

  /**
   * Must complete before a promotion begins (rules S1, S6).
   * @throws if the record cannot be written
   */
  async promoting(
    timeline: number,
    postmaster?: NodeRecord['promotionAsked'],
    limitMs?: number,
  ): Promise<void> {
    await this.#change((node) => {
      const { promotedHere, promotionAsked: before } = node;
      const promotionAsked =
        postmaster == null || isDeepStrictEqual(postmaster, before) ? before : postmaster;
      if (promotedHere.at(-1) === timeline && promotionAsked === before) return node;
      const others = promotedHere.filter((known) => known !== timeline);
      const kept = [...others, timeline].slice(-PROMOTIONS_KEPT);
      const { [timeline]: _former, ...promotedAs } = node.promotedAs ?? {};
      return this.#withMemberNames({ ...node, promotedHere: kept, promotedAs, promotionAsked });
    }, limitMs);
  }

  /** Fills in the current member name for promotions that were recorded without one. */
  #withMemberNames(node: NodeRecord): NodeRecord {
    const names = node.promotedHere.map((timeline) => [
      timeline,
      node.promotedAs?.[timeline] ?? this.#name,
    ]);
    return { ...node, promotedAs: Object.fromEntries(names) };
  }

  async promotionNotRequested(timeline: number): Promise<void> {
    await this.#change((node) => ({
      ...node,
      promotedHere: node.promotedHere.filter((known) => known !== timeline),
      promotionAsked: null,
    }));
  }

  async promoted({ pid, startTicks }: NonNullable<NodeRecord['promotionAsked']>): Promise<void> {
    await this.#change((node) => {
      const { promotionAsked: asked } = node;
      const same = asked?.pid === pid && asked.startTicks === startTicks;
      return same ? { ...node, promotionAsked: null } : node;
    });
  }

  /** Records the lease of this node's leader key, so that the next run recognizes the key as its own. */
  async recordLease(leaseId: string | null): Promise<void> {
    const leaseBoot = this.#boot;
    await this.#change((node) =>
      node.leaseId === leaseId && !node.nextLeaseId
        ? node
        : { ...node, leaseId, nextLeaseId: null, leaseBoot },
    );
  }

  recordLeaseMove(from: string | null, to: string): Promise<void> {
    const leaseBoot = this.#boot;
    return this.#change((node) => ({ ...node, leaseId: from, nextLeaseId: to, leaseBoot })).catch(
      (error: unknown) => this.#warn(`could not record the lease in node.record: ${String(error)}`),
    );
  }

  /** A new data directory has no promotions of its own. */
  async forgetPromotions(): Promise<void> {
    this.sync.keep(null);
    await this.#change((node) =>
      node.promotedHere.length === 0 ? node : { ...node, promotedHere: [] },
    );
  }

  async recordSuccessor(by: NonNullable<NodeRecord['succeeded']> | null): Promise<void> {
    await this.#change((node) =>
      isDeepStrictEqual(node.succeeded ?? null, by) ? node : { ...node, succeeded: by },
    );
  }

  async recordTimelineOwner(
    elected: Parameters<NodeState['recordTimelineOwner']>[0],
  ): Promise<void> {
    await this.#change((node) => ({ ...node, ...elected }));
  }

  async recordFailsafePromise(promise: PromiseRecord | null): Promise<void> {
    await this.#changes.make((node) => ({ ...node, promise }));
  }

  /**
   * Applies and writes a change. After a timeout the write continues, and later changes follow it.
   * @throws TimeoutError
   */
  #change(change: (node: NodeRecord) => NodeRecord, limitMs: number = WRITE_MS): Promise<void> {
    const written = this.#changes.make(change);
    return within(
      this.#clock,
      Math.max(WRITE_MS, limitMs),
      join(this.#directory, NODE_FILE),
      written,
    );
  }

  async #save(node: NodeRecord): Promise<void> {
    if (node === this.#node) return;
    const kept = trimToFit(node);
    await this.#record.write(recordText(kept));
    this.#node = kept;
  }
}

const bootSchema = z.object({ boot: z.string().nullable().catch(null) });

function recordText(node: NodeRecord): string {
  return JSON.stringify(node.promotionAsked === null ? node : { ...node, boot: bootId() });
}

/** No promotion is pending after a reboot, although the new postmaster may have the old one's pid and start time. */
function parseRecord(text: string): NodeRecord {
  const stored: unknown = JSON.parse(text);
  const node = nodeSchema.parse(stored);
  const [then, now] = [bootSchema.parse(stored).boot, bootId()];
  const rebooted = then !== null && now !== null && then !== now;
  return rebooted ? { ...node, promotionAsked: null } : node;
}

/**
 * Drops the oldest promotions until the record fits, as each stores a member name that may be long. A
 * record that is too large could not be written, and this node could never be promoted again.
 */
function trimToFit(node: NodeRecord): NodeRecord {
  const { promotedHere, promotedAs } = node;
  const [oldest, ...others] = promotedHere;
  if (others.length === 0 || Buffer.byteLength(recordText(node)) <= MAX_RECORD_BYTES) return node;
  const { [oldest as number]: _name, ...names } = promotedAs ?? {};
  return trimToFit({ ...node, promotedHere: others, promotedAs: names });
}
