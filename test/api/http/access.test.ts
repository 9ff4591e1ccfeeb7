/** `restapi.allowlist_include_members` where members are known by name, as in containers. */
import { expect, test } from 'vitest';
import { denied } from '../../../src/api/http/access.ts';
import { AddressCache } from '../../../src/base/net/dns.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { member, view } from '../snapshots.ts';

test('members are let in by the addresses of their names, as last heard', () => {
  const clock = new ManualClock();
  let found: string | null = '10.0.0.2';
  let asked = 0;
  const heard = new AddressCache(clock, (_name, _options, answer) => {
    asked += 1;
    if (found === null) answer(new Error('no answer'), []);
    else answer(null, [{ address: found, family: 4 }]);
  });
  const access = {
    credentials: null,
    allowlist: [],
    includeMembers: true,
    addressesOf: (host: string) => heard.of(host),
    clientCertificates: false,
  };
  const cluster = view({ members: [member('n2', { apiUrl: 'http://node2:8008/patroni' })] });
  const status = (address: string): number | undefined =>
    denied(access, { address, authorization: undefined, certified: false }, cluster)?.status;
  expect([status('10.0.0.2'), status('10.0.0.3')]).toEqual([undefined, 403]);
  expect(asked).toBe(1);
  found = null;
  clock.advance(10_000);
  expect(status('10.0.0.2')).toBeUndefined();
  found = '10.0.0.3';
  clock.advance(10_000);
  expect([status('10.0.0.2'), status('10.0.0.3')]).toEqual([403, undefined]);
  expect(asked).toBe(3);
});
