import { expect, it, vi } from 'vitest';
import { clock } from '../../src/base/clock.ts';
import type { ClusterView, PostgresFacts } from '../../src/core/model/model.ts';
import {
  ConfigurationApplier,
  type ConfigurationOptions,
} from '../../src/ha/apply-configuration.ts';

it('makes up for a reload that PostgreSQL missed while it was starting', async () => {
  const postgres = { needsReload: false, configure: vi.fn(async () => undefined) };
  const applier = new ConfigurationApplier({
    ...{ name: 'db1', clock, postgres, store: {}, jobs: { state: null } },
    policy: { see: () => false, settings: {} },
    status: { snapshot: () => ({}), postgres: null },
    lease: { configure: async () => undefined, facts: () => ({}) },
    ...{ onApplied: () => undefined, hint: () => undefined },
  } as unknown as ConfigurationOptions);
  const cluster = {
    config: {},
    initialize: { kind: 'initialized' },
    leader: null,
    failover: null,
    members: [],
  } as unknown as ClusterView;
  const facts = { dataDirectory: {}, postmaster: {}, control: {}, sql: {} } as PostgresFacts;
  const cycle = (): Promise<void> => applier.update(cluster, facts);

  await cycle();
  await cycle();
  expect(postgres.configure).toHaveBeenCalledTimes(1);
  postgres.needsReload = true;
  await cycle();
  expect(postgres.configure).toHaveBeenCalledTimes(2);
});
