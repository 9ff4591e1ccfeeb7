import { expect, it } from 'vitest';
import { addressFrom } from '../../../src/ctl/machines/option-values.ts';

it('takes an IPv6 address in the form in which etcd reports it', () => {
  expect(addressFrom('2001:DB8:0:0::011')).toBe('2001:db8::11');
});

it('refuses a link-local address, which needs the name of an interface', () => {
  expect(() => addressFrom('fe80::11')).toThrow(/--address.*not link-local/);
});
