/**
 * The keys under `tenure/poolers/`: one for each paused pooler, written before PAUSE and deleted
 * after RESUME, and one under `read-only/` for each pooler whose clients a full disk may have left
 * read-only. They have no lease, because they must outlive their writer.
 */
import { z } from 'zod';
import type { Clock } from '../base/clock.ts';
import { decodeJson } from '../base/json-file.ts';
import { ROUTE_CHECKS } from '../protocol/poolers.ts';
import type { Change, Compare, KeyValueStore, Operation } from '../store/keyvalue.ts';
import type { OriginalSettings } from './changed-settings.ts';
import type { Route } from './discovery.ts';

/** A shorter timeout would count against an etcd endpoint that the HA loop also uses. */
const CALL = { timeoutMs: 10_000 };
const REREAD_MS = 1000;
const REMEMBERED_ROUTES = 1000;

export interface PausePlan extends OriginalSettings {
  readonly routes: readonly Route[];
}

export interface Marker extends PausePlan {
  /** The member that is to resume the pooler. */
  readonly member: string;
  readonly pooler: string;
  /** The host name of the machine, if `pooler` is a loopback address or a socket. */
  readonly machine: string | null;
}

export interface StoredMarker {
  readonly key: string;
  readonly marker: Marker;
  readonly modRevision: number;
  /** When this daemon first saw this revision, monotonic ms. */
  readonly seenAt: number;
}

const schema: z.ZodType<Marker> = z.object({
  member: z.string(),
  pooler: z.string(),
  machine: z.string().nullable(),
  minPoolSize: z.int().nonnegative(),
  loginRetrySeconds: z.number().nonnegative().optional(),
  routes: z.array(
    z.object({ address: z.string(), databases: z.array(z.string()), check: z.enum(ROUTE_CHECKS) }),
  ),
});

export type MarkerStore = Pick<KeyValueStore, 'range' | 'transact' | 'watch'>;

export class Markers {
  readonly #store: MarkerStore;
  readonly #prefix: string;
  readonly #clock: Clock;
  readonly #stored = new Map<string, StoredMarker>();
  readonly #routes = new Set<string>();
  /** The stored keys that this process has written. */
  readonly #written = new Set<string>();
  readonly #readOnlyPrefix: string;
  readonly #readOnly = new Set<string>();
  /** Called when a pooler is marked as read-only. */
  onReadOnly: () => void = () => undefined;
  #onMarker: () => void = () => undefined;

  constructor(store: MarkerStore, prefix: string, clock: Clock) {
    this.#store = store;
    this.#prefix = prefix;
    this.#readOnlyPrefix = `${prefix}read-only/`;
    this.#clock = clock;
  }

  /** Keeps {@link all} current until `signal`. */
  watch(onMarker: () => void, signal: AbortSignal): void {
    this.#onMarker = onMarker;
    let gaps = 0;
    const catchUp = async (gap: number): Promise<void> => {
      while (gap === gaps && !signal.aborted) {
        if (await this.read().catch(() => null)) return;
        await this.#clock.wait(REREAD_MS, signal);
      }
    };
    const watch = this.#store.watch(
      this.#prefix,
      (changes) => {
        for (const change of changes) this.#apply(change);
      },
      () => void catchUp(++gaps),
    );
    signal.addEventListener('abort', () => watch.stop());
  }

  /** The markers as they were last seen, so that a pooler can be resumed while etcd is unreachable. */
  all(): StoredMarker[] {
    return [...this.#stored.values()];
  }

  async read(): Promise<StoredMarker[]> {
    const before = [...this.#stored.keys(), ...this.#readOnly];
    const { kvs } = await this.#store.range(this.#prefix, CALL);
    for (const key of before) if (!kvs.some((kv) => kv.key === key)) this.#drop(key);
    for (const kv of kvs) this.#apply(kv);
    return this.all();
  }

  /** Whether a marker has named this route since the daemon started. */
  hasNamed(pooler: string, route: string): boolean {
    return this.#routes.has(`${pooler} ${route}`);
  }

  hasWritten(key: string): boolean {
    return this.#written.has(key);
  }

  newKey(): string {
    return `${this.#prefix}${crypto.randomUUID()}`;
  }

  /** False: the key is not at `modRevision`, which is 0 for a new one. */
  write(key: string, marker: Marker, modRevision: number): Promise<boolean> {
    for (const old of this.#written) if (!this.#stored.has(old)) this.#written.delete(old);
    this.#written.add(key);
    return this.#transact([{ key, modRevision }], { put: key, value: JSON.stringify(marker) });
  }

  /** Shows that the member is still at work. False: another member has taken over. */
  refresh(key: string, marker: Marker): Promise<boolean> {
    const value = JSON.stringify(marker);
    return this.#transact([{ key, value }], { put: key, value });
  }

  async remove(key: string): Promise<void> {
    await this.#transact([], { delete: key });
    this.#drop(key);
  }

  /** The addresses of the poolers that are marked as read-only. */
  readOnlyPoolers(): string[] {
    return [...this.#readOnly].map((key) => key.slice(this.#readOnlyPrefix.length));
  }

  /** The value is no {@link Marker}, so nobody takes it for a pause. */
  async markReadOnly(address: string): Promise<void> {
    await this.#transact([], { put: this.#readOnlyPrefix + address, value: '{}' });
  }

  unmarkReadOnly(address: string): Promise<void> {
    return this.remove(this.#readOnlyPrefix + address);
  }

  #drop(key: string): void {
    this.#stored.delete(key);
    this.#readOnly.delete(key);
  }

  async #transact(compare: readonly Compare[], operation: Operation): Promise<boolean> {
    const { succeeded, revision } = await this.#store.transact(compare, [operation], [], CALL);
    if (succeeded && 'put' in operation)
      this.#apply({ key: operation.put, value: operation.value, modRevision: revision });
    return succeeded;
  }

  #apply({ key, value, modRevision }: Change): void {
    if (this.#stored.get(key)?.modRevision === modRevision) return;
    if (value !== null && key.startsWith(this.#readOnlyPrefix)) {
      this.#readOnly.add(key);
      this.onReadOnly();
      return;
    }
    const marker = decodeJson(value, schema);
    if (marker === undefined) {
      this.#drop(key);
      return;
    }
    this.#stored.set(key, { key, marker, modRevision, seenAt: this.#clock.now() });
    if (this.#routes.size >= REMEMBERED_ROUTES) this.#routes.clear();
    for (const { address } of marker.routes) this.#routes.add(`${marker.pooler} ${address}`);
    this.#onMarker();
  }
}
