/**
 * Real daemons and etcd under bad input: REST and keys at once. They must neither end nor report a bug, and
 * once the input ends the cluster is healthy without anybody's help but the right `/config`.
 * `TENURE_FUZZ=10000` for a long run of as many inputs: in batches, each of which ends with that look at its
 * health. Of a batch that fails, the smallest part that fails too is printed.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster, Lab } from '../../support/lab/index.ts';
import { pair, tellOnFailure } from '../daemon/watching.ts';
import { fc, runs, seed } from './draws.ts';

import { type Input, inputs, smallest, survives } from './pouring.ts';

const BATCH = 240;
/** For one batch with the look at its health, ms: it may have to wait for clones and restarts. */
const BATCH_MS = 180_000;
/** For making a batch that fails smaller, ms. */
const SHRINKING_MS = 600_000;

let lab: Lab;
let cluster: Cluster;
let config: unknown;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false });
  config = (await cluster.nodes[0]?.rest('/config'))?.json;
});
afterAll(() => lab.close());

/** Whether these inputs do harm to a cluster that was made for them. */
async function harms(some: readonly Input[]): Promise<boolean> {
  const own = Lab.open();
  try {
    const fresh = await Cluster.start(own, { nodes: 2, haproxy: false });
    return await survives(fresh, config, some).then(
      () => false,
      () => true,
    );
  } finally {
    await own.close();
  }
}

const wanted = runs(BATCH);
const long = wanted > BATCH;

test(`${wanted} requests and keys, with a healthy cluster after every ${BATCH}`, {
  timeout: Math.ceil(wanted / BATCH) * BATCH_MS + SHRINKING_MS,
}, async () => {
  tellOnFailure(cluster.nodes);
  let understood = 0;
  for (let given = 0; given < wanted; given += BATCH) {
    const count = Math.min(BATCH, wanted - given);
    const batch = await fc.sample(inputs, { numRuns: count, seed: seed + given });
    const from = performance.now();
    try {
      const statuses = await survives(cluster, config, batch);
      understood += statuses.get(200) ?? 0;
      if (long) {
        const took = Math.round(performance.now() - from);
        const counts = [...statuses].map(([status, times]) => `${status}: ${times}`).join(', ');
        process.stderr.write(`${given + count} of ${wanted}: ${took} ms; ${counts}\n`);
      }
    } catch (error) {
      const found = error instanceof Error ? error.message : String(error);
      process.stderr.write(`TENURE_FUZZ_SEED=${seed + given} TENURE_FUZZ=${BATCH + 1}: ${found}\n`);
      if (long) {
        const least = await smallest(batch, harms, performance.now() + SHRINKING_MS);
        process.stderr.write(`${least.length} inputs do it:\n${JSON.stringify(least)}\n`);
      }
      throw error;
    }
  }
  expect(understood, 'nothing was understood').toBeGreaterThan(0);
});

test('what was measured meanwhile is in /metrics', async () => {
  const { primary } = await pair(cluster);
  const { text, status } = await primary.rest('/metrics');
  expect(status).toBe(200);
  const value = (pattern: RegExp): number => Number(pattern.exec(text)?.[1]);
  expect(value(/^patroni_primary\{.*\} (\d+)$/m)).toBe(1);
  expect(value(/^tenure_lease_renewal_seconds_count\{.*\} (\d+)$/m)).toBeGreaterThan(3);
  expect(value(/^tenure_lease_remaining_seconds\{.*\} ([\d.]+)$/m)).toBeLessThanOrEqual(5);
  expect(
    value(/^tenure_etcd_requests_total\{.*kind="read",outcome="answered"\} (\d+)$/m),
  ).toBeGreaterThan(3);
  expect(value(/^tenure_tick_seconds_sum\{.*\} ([\d.]+)$/m)).toBeGreaterThan(0);
  expect(value(/^tenure_event_loop_delay_seconds_count\{.*\} (\d+)$/m)).toBeGreaterThan(3);
  expect(value(/^tenure_child_processes_started_total\{.*\} (\d+)$/m)).toBeGreaterThan(0);
  expect(value(/^tenure_guard_state\{.*state="armed"\} (\d)$/m)).toBe(1);
});
