/** Sets of IP addresses, written as lists of networks in CIDR notation. IPv4 and IPv6 are disjoint, as in pg_hba.conf. */
import { isIP } from 'node:net';
import { excludeCidr, mergeCidr, normalizeCidr, parseCidr } from 'cidr-tools';

export const ALL_NETWORKS: readonly string[] = ['0.0.0.0/0', '::/0'];
export const IPV4_MAPPED = '::ffff:0:0/96';

/** A dual-stack socket reports an IPv4 client with an IPv4-mapped IPv6 address. */
export const unmapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, '');

/** `isNetwork` decides what is valid. Unlike cidr-tools, it refuses a zone such as `%eth0`. */
const CHECKED = { validate: false };

function isNetwork(text: string): boolean {
  const [, address = '', length = '0'] = /^([\da-f.:]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  const family = isIP(address);
  return family !== 0 && Number(length) <= (family === 4 ? 32 : 128);
}

/** The eight groups of an IPv6 address, without leading zeros. */
export function ipv6Groups(address: string): string[] {
  return normalizeCidr(address, { ...CHECKED, compress: false, hexify: true }).split(':');
}

/** The usual spelling of a network or a single address, without bits to the right of the mask. Null: it is neither. */
export function networkOf(text: string): string | null {
  return mergeCidr([text].filter(isNetwork), CHECKED)[0] ?? null;
}

export function hasHostBits(text: string): boolean {
  if (!isNetwork(text)) return false;
  const { ip, start } = parseCidr(text, CHECKED);
  return parseCidr(ip, CHECKED).start !== start;
}

/** The addresses of `networks` that are not in `others`, merged and sorted. Text that is no network stands for no address. */
export function subtract(networks: readonly string[], others: readonly string[]): string[] {
  return excludeCidr(networks.filter(isNetwork), others.filter(isNetwork), CHECKED);
}

/** Whether `inner` is an address or a network that lies entirely within `networks`. */
export function covers(networks: readonly string[], inner: string): boolean {
  return isNetwork(inner) && subtract([inner], networks).length === 0;
}
