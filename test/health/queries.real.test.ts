/** The catalogs differ between the major versions, so the ledger runs this on each of them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, expect, it } from 'vitest';
import { CHECKOUT, Cluster, Lab } from '../support/lab/index.ts';

const lab = Lab.open();
afterAll(() => lab.close());

it('every check completes, and PostgreSQL understands all of its queries', async () => {
  const cluster = await Cluster.start(lab, { nodes: 2, haproxy: false });
  const doctor = ['-c', cluster.node('n1').configFile, 'doctor', '-f', 'json'];
  const unchecked = async () => {
    const { stdout } = await execa(join(CHECKOUT, 'bin/tenurectl'), doctor, { reject: false });
    // Before PostgreSQL 15, databases have no collation version to check.
    return JSON.parse(stdout).unchecked.filter((one: { permanent?: true }) => !one.permanent);
  };
  await expect.poll(unchecked, { timeout: 60_000, interval: 1000 }).toEqual([]);
  const logs = cluster.nodes.map(({ log }) => readFileSync(log, 'utf8')).join('\n');
  expect(logs).not.toMatch(/ERROR: +(column|function|relation|syntax|unrecognized) /);
});
