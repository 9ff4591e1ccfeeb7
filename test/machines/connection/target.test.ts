import { expect, it } from 'vitest';
import { targetOf } from '../../../src/ctl/machines/connection/target.ts';
import type { Snapshot } from '../../../src/machines/cluster.ts';
import { DEFAULT_PORTS, layoutOf } from '../../../src/machines/layout.ts';
import type { Machine } from '../../../src/machines/settings.ts';

const [HERE, THERE] = ['10.0.0.1', '10.1.0.1'];

it.each([
  [{}, [HERE, THERE], 5432],
  [{ replicas: true }, [HERE], 5001],
  [{ replicas: true, direct: true }, [HERE, THERE], 5432],
])('with two sites, leads %j to %j on port %d', (options, hosts, port) => {
  const machines = [{ name: 'db1', address: HERE }];
  const site = { leads: true, other: { machines: [{ name: 'west1', address: THERE }] } };
  const cluster = { roles: { superuser: 'postgres' } };
  const machine = { ...machines[0], cluster, layout: layoutOf('/'), ports: DEFAULT_PORTS };
  const view = { members: [], config: { kind: 'absent' } };
  const snapshot = { registry: { machines, site }, view } as unknown as Snapshot;
  expect(targetOf(machine as Machine, snapshot, options, null)).toMatchObject({
    hosts,
    port,
    // The client library finds the replicas of both sites itself.
    servers: { hosts: [HERE, THERE], port: 5432 },
  });
});
