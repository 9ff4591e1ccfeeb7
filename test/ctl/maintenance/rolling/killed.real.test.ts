/** A rolling restart under load whose command, or whose primary's daemon, is killed at each step. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Cluster, Lab } from '../../../support/lab/index.ts';
import { Ctl, DEADLINE_MS, Load, startSite, tenurectl } from '../site.ts';

const ROLLING = ['restart', '--rolling', '--pending', '--force'];
const TEST_MS = 600_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await startSite(lab);
}, TEST_MS);
afterAll(() => lab?.close());

async function begin(maxConnections: number): Promise<Load> {
  await cluster.healthy(DEADLINE_MS);
  const load = await Load.start(lab, cluster);
  onTestFinished(() => load.stop());
  const args = ['edit-config', '--force', '-p', `max_connections=${maxConnections}`];
  expect(await tenurectl(lab, cluster.node('n1'), ...args)).toMatchObject({ code: 0 });
  return load;
}

async function expectOnAll(maxConnections: number): Promise<void> {
  for (const node of cluster.nodes)
    expect(await node.query('SHOW max_connections')).toEqual([
      { max_connections: `${maxConnections}` },
    ]);
}

it(
  'continues from any member after the command is killed',
  async () => {
    const load = await begin(110);
    const steps = [/^Next is/m, /^Draining/m, /^Restarting/m, /is back$/m, /^Switching over/m];
    for (const [index, step] of steps.entries())
      await (await Ctl.start(lab, cluster.node(`n${(index % 3) + 1}`), ROLLING)).killAt(step);
    const { code, output } = await tenurectl(lab, cluster.node('n3'), ...ROLLING);
    expect([code, output]).toEqual([0, expect.stringMatching(/continuing.*Success/s)]);
    await expectOnAll(110);
    const primary = await cluster.healthy(DEADLINE_MS);
    expect((await primary.rest('/patroni')).json).toMatchObject({ timeline: 2 });
    expect(await load.finish()).toEqual([]);
  },
  TEST_MS,
);

it.each([
  ['draining', /^Draining/m, 120],
  ['restarting a standby', /^Restarting/m, 130],
  ['switching over', /^Switching over/m, 140],
  ['restarting the primary', /^Restarting/m, 90],
])(
  "continues after the primary's daemon is killed while %s",
  async (_name, step, maxConnections) => {
    const load = await begin(maxConnections);
    const primary = await cluster.healthy(DEADLINE_MS);
    const command = await Ctl.start(lab, primary, ROLLING);
    await command.prints(step);
    await primary.kill();
    await command.prints(/does not answer|change of leader|unexpectedly|is the leader/);
    await primary.start();
    let result = await command.ended();
    // The leader may have been replaced, at which the command stops.
    if (result.code !== 0) {
      expect(result.output).toContain('To continue, run');
      await cluster.healthy(DEADLINE_MS);
      result = await tenurectl(lab, primary, ...ROLLING);
    }
    expect([result.code, result.output]).toEqual([0, expect.stringContaining('Success')]);
    await expectOnAll(maxConnections);
    await load.finish();
  },
  TEST_MS,
);
