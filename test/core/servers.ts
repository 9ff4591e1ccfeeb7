/** Every state of the local PostgreSQL that a rule distinguishes. */
import type { PostgresFacts } from '../../src/core/model/model.ts';
import * as given from './observations.ts';

export const servers: readonly PostgresFacts[] = [
  given.running(given.primarySql(), { diskPendingSince: given.NOW - 60_000 }),
  given.running(given.primarySql()),
  given.running(given.standbySql()),
  given.running(given.standbySql('n1', { walReceiver: null, timeline: null })),
  given.running(given.standbySql('n1', { walReceiver: null })),
  given.running(given.standbySql('n1', { replayPaused: true }), {
    replayNeeds: { max_connections: 61 },
  }),
  given.running(given.primarySql(), {
    sql: given.unknown('57P03'),
    ready: 'rejecting',
    standbySignal: false,
  }),
  given.running(given.standbySql(), {
    sql: given.unknown('timeout'),
    ready: 'no answer',
    silent: 'timeout',
  }),
  given.running(given.standbySql(), {
    postmaster: { kind: 'unknown', why: 'EIO' },
    sql: given.unknown('EIO'),
  }),
  given.stopped('in production'),
  given.stopped('in production', { orphans: 3 }),
  given.stopped('in production', { walEnd: given.known({ timeline: 1, lsn: 10 }) }),
  given.stopped('shut down', { standbySignal: true }),
  given.stopped('in archive recovery', { standbySignal: true }),
  given.stopped('in production', { interrupted: 'clone' }),
  given.stopped('in production', { interrupted: 'rewind' }),
  given.stopped('in production', { interrupted: 'bootstrap' }),
  given.stopped('shut down', { control: given.unknown('EIO') }),
  given.stopped('shut down', { control: given.known(given.control({ systemIdentifier: '1' })) }),
  given.stopped('shut down', {
    dataDirectory: { kind: 'foreign', why: 'photos' },
    control: given.unknown('none'),
  }),
  given.stopped('shut down', { dataDirectory: { kind: 'unreadable', why: 'EACCES' } }),
  given.emptyDirectory(),
  given.running(given.primarySql(), { dataDirectory: { kind: 'empty' } }),
  given.emptyDirectory({ orphans: 2 }),
];
