/** Sets of IP addresses, written as lists of networks in CIDR notation. IPv4 and IPv6 are disjoint, as in pg_hba.conf. */
import { isIP } from 'node:net';

export const ALL_NETWORKS: readonly string[] = ['0.0.0.0/0', '::/0'];
export const IPV4_MAPPED = '::ffff:0:0/96';

/** A dual-stack socket reports an IPv4 client with an IPv4-mapped IPv6 address. */
export const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, '');

interface Network {
  readonly width: number;
  /** The leading bits that its addresses share, as zeros and ones. */
  readonly prefix: string;
}

const shortest = (ipv6: string): string => new URL(`http://[${ipv6}]`).hostname.slice(1, -1);

/** The eight groups of an IPv6 address, without leading zeros. */
export function ipv6Groups(address: string): string[] {
  const [head = [], tail = []] = shortest(address)
    .split('::')
    .map((part) => part.split(':').filter((group) => group !== ''));
  return [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail];
}

function parse(text: string): (Network & { readonly hasHostBits: boolean }) | null {
  const [, address = '', length] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  if (isIP(address) === 0) return null;
  const parts =
    isIP(address) === 4
      ? address.split('.').map((part) => Number(part).toString(2).padStart(8, '0'))
      : ipv6Groups(address).map((part) => Number.parseInt(part, 16).toString(2).padStart(16, '0'));
  const bits = parts.join('');
  const end = Number(length ?? bits.length);
  if (end > bits.length) return null;
  return { width: bits.length, prefix: bits.slice(0, end), hasHostBits: bits.includes('1', end) };
}

function format({ width, prefix }: Network): string {
  const parts = prefix.padEnd(width, '0').match(width === 32 ? /.{8}/g : /.{16}/g) ?? [];
  const numbers = parts.map((part) => Number.parseInt(part, 2));
  const address =
    width === 32 ? numbers.join('.') : shortest(numbers.map((one) => one.toString(16)).join(':'));
  return `${address}/${prefix.length}`;
}

/** The usual spelling of a network or a single address, without bits to the right of the mask. Null: it is neither. */
export function networkOf(text: string): string | null {
  const network = parse(text);
  return network && format(network);
}

export function hasHostBits(text: string): boolean {
  return parse(text)?.hasHostBits === true;
}

const contains = (outer: Network, inner: Network): boolean =>
  outer.width === inner.width && inner.prefix.startsWith(outer.prefix);

function remainder(network: Network, holes: readonly Network[]): Network[] {
  if (holes.some((hole) => contains(hole, network))) return [];
  const inside = holes.filter((hole) => contains(network, hole));
  if (inside.length === 0) return [network];
  return ['0', '1'].flatMap((bit) =>
    remainder({ ...network, prefix: network.prefix + bit }, inside),
  );
}

/** The addresses of `networks` that are not in `others`. Text that is no network stands for no address. */
export function subtract(networks: readonly string[], others: readonly string[]): string[] {
  const parsed = (list: readonly string[]): Network[] => list.flatMap((one) => parse(one) ?? []);
  const holes = parsed(others);
  return parsed(networks)
    .flatMap((network) => remainder(network, holes))
    .map(format);
}

/** Whether `inner` is an address or a network that lies entirely within `networks`. */
export function covers(networks: readonly string[], inner: string): boolean {
  return parse(inner) !== null && subtract([inner], networks).length === 0;
}
