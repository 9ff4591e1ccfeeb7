import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { DRIVER_SETTINGS } from '../../../src/ctl/machines/connection/drivers.ts';
import type { Target } from '../../../src/ctl/machines/connection/target.ts';

const TARGET = { user: 'app', hosts: ['10.0.0.11', 'fd00::12'], port: 5000, database: 'shop' };
const text = (more = {}) =>
  DRIVER_SETTINGS.rails.text({ ...TARGET, caFile: '/ca.crt', ...more } as unknown as Target);
const settings = (more = {}) => parse(text(more), { version: '1.1' }).production;

it('limits the wait for each host', () => {
  expect(settings()).toMatchObject({ host: '10.0.0.11,fd00::12', tcp_user_timeout: '10000' });
  expect(settings().connect_timeout).toBe('2');
});

it('turns prepared statements off only for PgBouncer', () => {
  expect(settings({ pooled: true }).prepared_statements).toBe(false);
  expect(settings()).not.toHaveProperty('prepared_statements');
});

it('keeps names as text, for YAML and for the template', () => {
  expect(settings({ user: 'no', database: 'a: #b', caFile: '/a+b &c' })).toMatchObject({
    username: 'no',
    database: 'a: #b',
    sslrootcert: '/a+b &c',
  });
  expect(text({ database: '<%= exit %>' })).toContain('<%%= exit');
});
