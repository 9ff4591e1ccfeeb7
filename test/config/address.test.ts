import { expect, it } from 'vitest';
import { listenAddress } from '../../src/config/schema/address.ts';

it('reads an IPv6 address in brackets at any place of a list', () => {
  expect(listenAddress().parse('[fd00::11],127.0.0.1,[::1]:5432')).toEqual({
    hosts: ['fd00::11', '127.0.0.1', '::1'],
    port: 5432,
  });
});
