/**
 * DNS lookups that fall back on a name's last known address, so that an outage of DNS does not cost the lease.
 * At most one is in progress for each name. Node.js resolves names in a few threads, and a lookup can take 20 s (for
 * example for a removed Docker container). Polling such a member would otherwise leave no thread for etcd's names.
 */
import { type LookupAddress, type LookupAllOptions, lookup as systemLookup } from 'node:dns';
import { isIP, type LookupFunction } from 'node:net';
import type { Clock } from '../clock.ts';

/** How long a resolved address is cached. */
const CACHE_MS = 10_000;
/** How long a caller waits for DNS if an address is known. A probe of etcd or of the leader has 500 ms in all. */
const PATIENCE_MS = 100;
/** A lookup that takes longer is reported. */
const SILENCE_MS = 3000;
const MAX_NAMES = 1000;

type LookupCallback = (
  error: NodeJS.ErrnoException | null,
  addresses: readonly LookupAddress[],
) => void;
type Resolver = (
  hostname: string,
  options: LookupAllOptions,
  callback: (error: NodeJS.ErrnoException | null, addresses: LookupAddress[]) => void,
) => void;

interface Name {
  addresses: readonly LookupAddress[];
  /** The lookup in progress. `late`: callers that have an address no longer wait for it. */
  asking: { readonly waiting: LookupCallback[]; late: boolean } | null;
  failing: boolean;
}

/** Tests replace `ask`, the system's resolver. */
export class Names {
  /** Hears when a name stops resolving, and when it resolves again. */
  report: (level: 'warning' | 'info', text: string) => void = () => undefined;
  readonly #ask: Resolver;
  readonly #names = new Map<string, Name>();

  constructor(ask: Resolver = systemLookup) {
    this.#ask = ask;
  }

  /** For the option `lookup` of sockets. */
  readonly lookup: LookupFunction = (hostname, options, callback) => {
    const answer: LookupCallback = (error, addresses) => {
      const [first] = addresses;
      if (error !== null || first === undefined) callback(error, '', 0);
      else if (options.all === true) callback(null, [...addresses]);
      else callback(null, first.address, first.family);
    };
    const name = this.#entry(hostname);
    if (name.asking === null) this.#resolve(hostname, name, answer);
    else if (name.asking.late && name.addresses.length > 0)
      process.nextTick(answer, null, name.addresses);
    else name.asking.waiting.push(answer);
  };

  addressesOf(host: string): Promise<readonly LookupAddress[]> {
    return new Promise((resolve, reject) => {
      this.lookup(host, { all: true }, (error, found) =>
        Array.isArray(found) ? resolve(found) : reject(error),
      );
    });
  }

  known(host: string): string[] {
    if (isIP(host) !== 0) return [host];
    return this.#names.get(host)?.addresses.map(({ address }) => address) ?? [];
  }

  /** Learns the address of a host that may first be needed while DNS is down. */
  prefetch(host: string): void {
    if (isIP(host) === 0 && !this.#names.get(host)?.asking) this.lookup(host, {}, () => undefined);
  }

  #entry(hostname: string): Name {
    const name = this.#names.get(hostname) ?? { addresses: [], asking: null, failing: false };
    this.#names.delete(hostname);
    this.#names.set(hostname, name);
    const [oldest] = this.#names.keys();
    if (this.#names.size > MAX_NAMES && oldest !== undefined) this.#names.delete(oldest);
    return name;
  }

  #resolve(hostname: string, name: Name, first: LookupCallback): void {
    const asking = { waiting: [first], late: false };
    name.asking = asking;
    const answerAll = (error: Error | null): void => {
      const { addresses } = name;
      for (const one of asking.waiting.splice(0))
        one(addresses.length > 0 ? null : error, addresses);
    };
    const patience = setTimeout(() => {
      asking.late = true;
      if (name.addresses.length > 0) answerAll(null);
    }, PATIENCE_MS).unref();
    const silence = setTimeout(() => this.#failed(hostname, name, 'no answer'), SILENCE_MS).unref();
    this.#ask(hostname, { all: true }, (error, found) => {
      clearTimeout(patience);
      clearTimeout(silence);
      name.asking = null;
      if (error === null && found.length > 0) {
        this.#resolved(hostname, name, found);
        return answerAll(null);
      }
      const code = error?.code ?? 'ENOTFOUND';
      this.#failed(hostname, name, code);
      answerAll(Object.assign(new Error(cannotResolve(hostname, code)), { code }));
    });
  }

  #resolved(hostname: string, name: Name, found: readonly LookupAddress[]): void {
    // A container can move to the address of a stopped one, and must not answer in that one's name.
    const taken = name.addresses.length === 0 ? [] : without(found, name.addresses);
    for (const other of this.#names.values()) other.addresses = without(other.addresses, taken);
    name.addresses = found;
    if (name.failing) this.report('info', `DNS resolves ${hostname} again`);
    name.failing = false;
  }

  #failed(hostname: string, name: Name, cause: string): void {
    if (name.failing) return;
    name.failing = true;
    const known = this.known(hostname).join(', ');
    const outcome = known
      ? `using its last known address, ${known}`
      : 'no earlier address is known';
    this.report('warning', `${cannotResolve(hostname, cause)}; ${outcome}`);
  }
}

const cannotResolve = (hostname: string, cause: string): string =>
  `DNS cannot resolve ${hostname} (${cause})`;

function without(all: readonly LookupAddress[], some: readonly LookupAddress[]): LookupAddress[] {
  return all.filter(({ address }) => !some.some((one) => one.address === address));
}

/** Shared by all connections of this process, so that each benefits from what the others have learned. */
export const names = new Names();
export const { lookup } = names;

/** For callers that cannot wait for a lookup. */
export class AddressCache {
  readonly #clock: Clock;
  readonly #names: Names;
  readonly #askedAt = new Map<string, number>();

  constructor(clock: Clock, ask?: Resolver) {
    this.#clock = clock;
    this.#names = ask ? new Names(ask) : names;
  }

  /** Returns the last known addresses, and refreshes old ones in the background. */
  of(name: string): readonly string[] {
    const now = this.#clock.now();
    if (now - (this.#askedAt.get(name) ?? Number.NEGATIVE_INFINITY) >= CACHE_MS) {
      this.#askedAt.set(name, now);
      this.#names.prefetch(name);
    }
    return this.#names.known(name);
  }
}
