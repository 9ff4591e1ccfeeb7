import { expect, it } from 'vitest';
import { outageLines } from '../../../../src/ctl/maintenance/upgrade/plan.ts';

it('announces the outage of a large schema, and only of that', () => {
  expect([...outageLines({ schema: { databases: 500, tables: 50_000 } })]).toEqual([
    'Writes may stop for about 10 min, because pg_upgrade recreates 50000 tables in 500 databases.',
  ]);
  expect([...outageLines({ schema: { databases: 3, tables: 200 } })]).toEqual([]);
});
