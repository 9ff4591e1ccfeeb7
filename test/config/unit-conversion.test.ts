/** `/config` in the words that every Patroni reads. */
import { expect, it } from 'vitest';
import { plainly } from '../../src/config/index.ts';

it('has numbers where Patroni expects them, and keeps everything else', () => {
  const postgresql = { parameters: { work_mem: '4MB', max_connections: '200' } };
  expect(
    plainly({
      ttl: '1min',
      loop_wait: 10,
      retry_timeout: '10',
      maximum_lag_on_failover: '1MB',
      check_timeline: 'on',
      primary_start_timeout: 'soon',
      member_slots_ttl: '30min',
      toString: '1min',
      postgresql,
    }),
  ).toEqual({
    ttl: 60,
    loop_wait: 10,
    retry_timeout: 10,
    maximum_lag_on_failover: 1_048_576,
    check_timeline: true,
    primary_start_timeout: 'soon',
    member_slots_ttl: '30min',
    toString: '1min',
    postgresql,
  });
});
