import { expect, it } from 'vitest';
import { DRIVERS, type Driver } from '../../../src/ctl/machines/arguments.ts';
import { DRIVER_SETTINGS } from '../../../src/ctl/machines/connection/drivers.ts';
import type { Target } from '../../../src/ctl/machines/connection/target.ts';

const hosts = ['10.0.0.11', 'fd00::12'];
const TARGET: Target = {
  ...{ hosts, fallback: [], single: '10.0.0.11', port: 5000, servers: { hosts, port: 5432 } },
  ...{ direct: false, replicas: false, user: 'app', database: 'shop', caFile: '/ca.crt' },
};
const text = (driver: Driver, more: Partial<Target> = {}) =>
  DRIVER_SETTINGS[driver].text({ ...TARGET, ...more });
const obstacle = (driver: Driver, more: Partial<Target>) =>
  DRIVER_SETTINGS[driver].obstacle?.({ ...TARGET, ...more });

it.each(DRIVERS.filter((one) => one !== 'tenure-client'))(
  '%s makes reads read-only, except through PgBouncer, which refuses the option',
  (driver) => {
    const isReadOnly = (more: Partial<Target>) =>
      text(driver, more).includes('default_transaction_read_only');
    expect([{ replicas: true }, { replicas: true, pooled: true }, {}].map(isReadOnly)).toEqual([
      true,
      false,
      false,
    ]);
  },
);

it('gives a plain URL one host and only the parameters of TLS', () => {
  expect(text('url')).toBe(
    'postgresql://app@10.0.0.11:5000/shop?sslmode=verify-full&sslrootcert=/ca.crt',
  );
});

it('refuses a plain URL for a route on which the driver must choose', () => {
  expect(obstacle('url', { direct: true })).toContain('name one server with --host');
  expect(obstacle('url', { direct: true, bothSites: true })).toContain('the proxy of one site');
  expect(obstacle('url', { direct: true, hosts: ['10.0.0.11'] })).toBeNull();
});

it('keeps pg_dump away from PgBouncer, from the port for reads, and from every limit on a statement', () => {
  expect(obstacle('pg_dump', { pooled: true })).toContain('leave out --pgbouncer');
  expect(obstacle('pg_dump', { replicas: true })).toContain('add --direct');
  expect(obstacle('pg_dump', { replicas: true, direct: true })).toBeNull();
  expect(text('pg_dump')).not.toContain('tcp_user_timeout');
});
