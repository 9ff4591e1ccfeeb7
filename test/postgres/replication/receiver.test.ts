/** A walreceiver that stays with its former upstream: PostgreSQL does that in a moment that no test can hold. */
import { expect, it } from 'vitest';
import { staysBehind } from '../../../src/postgres/replication/receiver.ts';

const upstream = { name: 'n2', host: 'db2', port: 5432 };
const receiver = {
  ...{ pid: '7', status: 'streaming', host: 'db1', port: '5432' },
  conninfo: "user=replicator passfile='/var/lib/p g' host=db2 port=5432 application_name=n3",
};

it('is one that was told of the new upstream, and streams from another server', () => {
  expect(staysBehind(receiver, upstream)).toBe(true);
  expect(staysBehind({ ...receiver, host: 'db2', port: '5433' }, upstream)).toBe(true);
});

it.each([
  ['it is there', { host: 'db2' }],
  ['it connects', { status: 'starting', host: null, port: null }],
  ['somebody else says where it streams from', { conninfo: 'host=db1 port=5432' }],
  ['it may not be seen', { conninfo: null }],
])('is none where %s', (_, change) => {
  expect(staysBehind({ ...receiver, ...change }, upstream)).toBe(false);
});
