/**
 * DNS lookups, with at most one in progress for each name. Node.js resolves names in a few threads, and a
 * lookup can take 20 s (for example for a removed Docker container). Polling such a member every second
 * would otherwise leave no thread to resolve etcd's names.
 */
import { type LookupAddress, type LookupAllOptions, lookup } from 'node:dns';
import type { LookupFunction } from 'node:net';
import type { Clock } from '../clock.ts';

/** How long a resolved address is cached. */
const CACHE_MS = 10_000;

type LookupCallback = (
  error: NodeJS.ErrnoException | null,
  addresses: readonly LookupAddress[],
) => void;
type Resolver = (
  hostname: string,
  options: LookupAllOptions,
  callback: (error: NodeJS.ErrnoException | null, addresses: LookupAddress[]) => void,
) => void;

/** Returns a `lookup` function for sockets. Tests replace `ask`, the system's resolver. */
export function sharedLookup(ask: Resolver = lookup): LookupFunction {
  const inProgress = new Map<string, LookupCallback[]>();
  return (hostname, options, callback) => {
    const answer: LookupCallback = (error, addresses) => {
      const [first] = addresses;
      if (error !== null || first === undefined) callback(error ?? notFound(hostname), '', 0);
      else if (options.all === true) callback(null, [...addresses]);
      else callback(null, first.address, first.family);
    };
    const family = options.family ?? 0;
    const key = `${family} ${hostname}`;
    const waiting = inProgress.get(key);
    if (waiting) {
      waiting.push(answer);
      return;
    }
    const all = [answer];
    inProgress.set(key, all);
    ask(hostname, { family, all: true }, (error, addresses) => {
      inProgress.delete(key);
      for (const one of all) one(error, addresses ?? []);
    });
  };
}

function notFound(hostname: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`no address is known for ${hostname}`), { code: 'ENOTFOUND' });
}

/** Caches resolved addresses for callers that cannot wait for a lookup. */
export class AddressCache {
  readonly #clock: Clock;
  readonly #lookup: LookupFunction;
  readonly #names = new Map<string, { addresses: readonly string[]; readonly askedAt: number }>();

  constructor(clock: Clock, ask: Resolver = lookup) {
    this.#clock = clock;
    this.#lookup = sharedLookup(ask);
  }

  /** Returns the cached addresses, and refreshes old ones in the background. A failed lookup keeps them. */
  of(name: string): readonly string[] {
    const before = this.#names.get(name);
    const now = this.#clock.now();
    if (before !== undefined && now - before.askedAt < CACHE_MS) return before.addresses;
    const entry = { addresses: before?.addresses ?? [], askedAt: now };
    this.#names.set(name, entry);
    this.#lookup(name, { all: true }, (error, found) => {
      if (error === null && Array.isArray(found))
        entry.addresses = found.map(({ address }) => address);
    });
    return entry.addresses;
  }
}
