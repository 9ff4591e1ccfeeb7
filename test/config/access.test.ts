import { expect, it } from 'vitest';
import { accessFaults, accessList } from '../../src/config/access.ts';
import { dynamicFaults, dynamicWarnings } from '../../src/config/index.ts';

const networks = (value: unknown) => ({ tenure: { client_networks: value } });

it.each([
  [' 10.0.0.0/8, FD00:0::1', ['10.0.0.0/8', 'fd00::1/128']],
  [[], []],
  [null, null],
])('reads the networks %j', (value, expected) => {
  expect(accessList(networks(value), 'client_networks')).toEqual(expected);
});

it.each([
  ...[
    '10.0.0.5/8',
    '10.0.0.0/33',
    '010.0.0.1',
    'office',
    '',
    'fe80::1%eth0',
    '::ffff:10.0.0.1',
    '10.0.0.0/8 trust',
  ].map((text) => ['client_networks', text]),
  ...['a b', 'a\nb', 'a,IP:10.0.0.1', '$HOME', '*', '*.com', 'a..b', '10.0.0.256', 'db:5000'].map(
    (text) => ['dns_names', text],
  ),
])('refuses in %s the entry %j, and names it', (key, text) => {
  expect(dynamicFaults({}, { tenure: { [String(key)]: ['10.0.0.1', text] } }, [])).toEqual([
    expect.stringContaining(`but not ${JSON.stringify(text)}`),
  ]);
});

it('refuses the keys in a hand-written cluster, but neither their removal nor another change', () => {
  expect(accessFaults({}, networks([]), {})).toEqual([expect.stringContaining('tenurectl init')]);
  expect(accessFaults({}, { tenure: { dns_names: 'db' } }, {})).toHaveLength(1);
  expect(accessFaults({}, networks([]), { machineAddresses: ['10.0.0.11'] })).toEqual([]);
  expect(accessFaults(networks([]), { ...networks([]), pause: true }, {})).toEqual([]);
  expect(accessFaults({}, { tenure: { pgbouncer: true } }, {})).toHaveLength(1);
  expect(accessFaults(networks([]), {}, {})).toEqual([]);
});

it('warns only of a change that excludes an address', () => {
  const [wide, narrow] = [networks('10.0.0.0/8'), networks('10.1.0.0/16')];
  expect(dynamicWarnings(wide, narrow)).toEqual([expect.stringContaining('standby clusters')]);
  expect(dynamicWarnings(narrow, wide)).toEqual([]);
});
