/** Reads the consoles of the other machines' PgBouncers, which works whichever release of Tenure they run. */
import { clock } from '../../base/clock.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { Entry } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { pgbouncerConsole } from './connection.ts';
import { type PoolerUsage, usageOf } from './usage.ts';

/**
 * The last limits of a PgBouncer that stops answering count for this long. After that, its open connections count as
 * direct ones.
 */
const SILENT_MS = 5000;
/** A slower answer is used in the next step. */
const ANSWER_MS = 500;

export type Peer = Pick<Entry, 'name' | 'address'>;

/** @param limits are taken over instead of being read, unless a client waits, whose database may be paused */
export async function readUsage(
  name: string,
  admin: PoolerConsole,
  limits?: PoolerUsage['limits'],
): Promise<PoolerUsage> {
  const pools = await admin.show('POOLS');
  const usage = limits && { ...usageOf(name, pools, []), limits };
  if (usage?.pools.every(({ waiting }) => waiting === 0)) return usage;
  return usageOf(name, pools, await admin.show('DATABASES'));
}

interface Link {
  readonly admin: PoolerConsole;
  reading?: Promise<void> | undefined;
  last?: { readonly usage: PoolerUsage; readonly at: number };
}

export class PeerPoolers {
  readonly #machine: Machine;
  /** By address. */
  readonly #links = new Map<string, Link>();

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /**
   * Leaves out those that do not answer.
   * @param keepsLimits the limits of the previous read will do
   */
  async read(peers: readonly Peer[], keepsLimits: boolean): Promise<PoolerUsage[]> {
    for (const [address, { admin }] of this.#links)
      if (!peers.some((one) => one.address === address)) {
        admin.close();
        this.#links.delete(address);
      }
    return (await Promise.all(peers.map((peer) => this.#readOne(peer, keepsLimits)))).flat();
  }

  close(): void {
    for (const { admin } of this.#links.values()) admin.close();
  }

  async #readOne({ name, address }: Peer, keepsLimits: boolean): Promise<PoolerUsage[]> {
    const link = this.#links.get(address) ?? { admin: pgbouncerConsole(this.#machine, address) };
    this.#links.set(address, link);
    if (link.reading === undefined) {
      const answered = new AbortController();
      link.reading = readUsage(name, link.admin, keepsLimits ? link.last?.usage.limits : undefined)
        .then((usage) => {
          link.last = { usage, at: clock.now() };
        })
        .catch(() => undefined)
        .finally(() => {
          link.reading = undefined;
          answered.abort();
        });
      await clock.wait(ANSWER_MS, answered.signal);
    }
    return link.last && clock.now() - link.last.at < SILENT_MS ? [link.last.usage] : [];
  }
}
