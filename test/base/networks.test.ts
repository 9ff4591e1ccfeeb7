import { BlockList, isIPv6 } from 'node:net';
import { expect, it } from 'vitest';
import { ALL_NETWORKS, covers, subtract } from '../../src/base/net/networks.ts';

/** Node.js's own arithmetic. */
function includes(networks: readonly string[], address: string): boolean {
  const family = isIPv6(address) ? 'ipv6' : 'ipv4';
  const list = new BlockList();
  for (const [base = '', bits] of networks.map((one) => one.split('/')))
    if (isIPv6(base) === isIPv6(address)) list.addSubnet(base, Number(bits), family);
  return list.check(address, family);
}

it('puts each address into either a list or its complement', () => {
  const list = [
    '10.1.0.0/16',
    '10.1.2.0/24',
    '10.3.0.7/32',
    '255.255.255.254/31',
    'fd00:1::/33',
    '::1/128',
  ];
  const rest = subtract(ALL_NETWORKS, list);
  const edges = `0.0.0.0 10.0.255.255 10.1.0.0 10.1.255.255 10.2.0.0 10.3.0.6 10.3.0.7 10.3.0.8 255.255.255.253
    255.255.255.255 :: ::1 ::2 fd00:0:ffff:: fd00:1:: fd00:1:7fff:ffff::1 fd00:1:8000:: ffff::`;
  for (const address of edges.split(/\s+/)) {
    expect(includes(rest, address), address).toBe(!includes(list, address));
    expect(covers(list, address), address).toBe(includes(list, address));
  }
});

it('keeps the two families apart, and joins halves', () => {
  expect(subtract(ALL_NETWORKS, ['::/0'])).toEqual(['0.0.0.0/0']);
  expect(covers(['10.0.0.0/9', '10.128.0.0/9'], '10.0.0.0/8')).toBe(true);
  expect(covers(ALL_NETWORKS, 'samenet')).toBe(false);
});
