/** A walreceiver that stays with its former upstream. The race cannot be reproduced on a real server in a test. */
import { expect, it } from 'vitest';
import { isStaleReceiver } from '../../../src/postgres/replication/receiver.ts';

const upstream = { name: 'n2', host: 'db2', port: 5432 };
const receiver = {
  ...{ pid: '7', status: 'streaming', host: 'db1', port: '5432' },
  conninfo: "user=replicator passfile='/var/lib/p g' host=db2 port=5432 application_name=n3",
};

it('detects a walreceiver that has the new conninfo but streams from another server', () => {
  expect(isStaleReceiver(receiver, upstream)).toBe(true);
  expect(isStaleReceiver({ ...receiver, host: 'db2', port: '5433' }, upstream)).toBe(true);
});

it.each([
  ['it is there', { host: 'db2' }],
  ['it connects', { status: 'starting', host: null, port: null }],
  ['another conninfo is in force', { conninfo: 'host=db1 port=5432' }],
  ['it may not be seen', { conninfo: null }],
])('detects nothing where %s', (_, change) => {
  expect(isStaleReceiver({ ...receiver, ...change }, upstream)).toBe(false);
});
