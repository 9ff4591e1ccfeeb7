/** The addresses at which other machines can reach this one. */

import { readFileSync } from 'node:fs';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { orElse } from '../errors.ts';
import { ipv6Groups } from './networks.ts';

/** IFA_F_TEMPORARY, in the fifth column of /proc/net/if_inet6. */
const TEMPORARY = 0x01;

/** Empty if the kernel has no IPv6. */
function readIpv6Table(): string {
  return orElse(() => readFileSync('/proc/net/if_inet6', 'utf8'), '');
}

/** With privacy extensions (RFC 8981), outgoing connections use an address that the kernel replaces every day. */
export function isTemporary(address: string, table = readIpv6Table()): boolean {
  if (!address.includes(':') || address.includes('%')) return false;
  const digits = ipv6Groups(address)
    .map((group) => group.padStart(4, '0'))
    .join('');
  const row = table.split('\n').find((line) => line.startsWith(digits));
  return (Number.parseInt(row?.split(/\s+/)[4] ?? '0', 16) & TEMPORARY) !== 0;
}

/** The IPv4 addresses or, on a machine without one, the IPv6 addresses that are neither link-local nor temporary. */
export function ownAddresses(
  all: readonly NetworkInterfaceInfo[] = Object.values(networkInterfaces()).flatMap(
    (list) => list ?? [],
  ),
): string[] {
  const external = all.filter(({ internal }) => !internal);
  const ipv4 = external.filter(({ family }) => family === 'IPv4');
  const ipv6 = external.filter(({ address, scopeid }) => scopeid === 0 && !isTemporary(address));
  return (ipv4.length > 0 ? ipv4 : ipv6).map(({ address }) => address);
}
