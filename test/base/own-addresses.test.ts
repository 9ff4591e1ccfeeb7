import type { NetworkInterfaceInfo } from 'node:os';
import { expect, it } from 'vitest';
import { isTemporary, ownAddresses } from '../../src/base/net/own-addresses.ts';

const common = { netmask: '', mac: '', cidr: null, internal: false };
const ipv4 = (address: string): NetworkInterfaceInfo => ({ ...common, family: 'IPv4', address });
const ipv6 = (address: string, scopeid = 0): NetworkInterfaceInfo => ({
  ...common,
  family: 'IPv6',
  address,
  scopeid,
});
const LOOPBACK = [ipv4('127.0.0.1'), ipv6('::1')].map((one) => ({ ...one, internal: true }));

it.each([
  [[ipv4('192.0.2.11'), ipv6('2001:db8::11')], ['192.0.2.11']],
  [[ipv6('fe80::1', 2), ipv6('2001:db8::11')], ['2001:db8::11']],
  [[ipv6('fe80::1', 2)], []],
])('finds the address of machine %#', (all, wanted) => {
  expect(ownAddresses([...LOOPBACK, ...all])).toEqual(wanted);
});

it('recognizes a temporary address', () => {
  const table = `20010db8000000000000000000000011 02 40 00 80     eth0
20010db80000000000a100b200c300d4 02 40 00 01     eth0
`;
  const addresses = ['2001:db8::11', '2001:db8::a1:b2:c3:d4', '2001:db8::12', '192.0.2.11'];
  expect(addresses.filter((one) => isTemporary(one, table))).toEqual(['2001:db8::a1:b2:c3:d4']);
});
