/** Rolling restarts of three nodes under pgbench through PgBouncer. The tests share one cluster. */
import { copyFileSync, cpSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { binDir, type Cluster, connect, Lab } from '../../../support/lab/index.ts';
import { Ctl, DEADLINE_MS, Load, rolesIn, startSite, tenurectl, until } from '../site.ts';

const ROLLING = ['restart', '--rolling', '--pending', '--force'];
const TEST_MS = 400_000;
let lab: Lab;
let cluster: Cluster;
let bin: string;

beforeAll(async () => {
  lab = Lab.open();
  // The programs look for their libraries beside their own directory.
  for (const name of ['lib', 'share'])
    symlinkSync(join(binDir(), '..', name), join(lab.path('postgresql'), name));
  bin = lab.path('postgresql', 'bin');
  cpSync(binDir(), bin, { recursive: true });
  cluster = await startSite(lab, { config: { postgresql: { bin_dir: bin } } });
}, TEST_MS);
afterAll(() => lab?.close());

const ctl = (...args: string[]) => tenurectl(lab, cluster.node('n1'), ...args);
const onAll = (sql: string) =>
  Promise.all(
    cluster.nodes.map(async (node) => Object.values((await node.query(sql))[0] ?? {})[0]),
  );
const actions = (output: string) => [
  ...new Set(output.match(/^(Restarting|Switching over from) n\d/gm)),
];

async function configure(...settings: string[]): Promise<void> {
  const args = settings.flatMap((setting) => ['-p', setting]);
  expect(await ctl('edit-config', '--force', '--no-check', '--no-wait', ...args)).toMatchObject({
    code: 0,
  });
}

async function startLoad(): Promise<Load> {
  const load = await Load.start(lab, cluster);
  onTestFinished(() => load.stop());
  return load;
}

const roles = () => rolesIn(cluster);

it(
  'raises a limit, and lets a report on a drained standby finish',
  async () => {
    const [primary, first, second] = await roles();
    const load = await startLoad();
    let attempts = 0;
    const reader = await until('a session on the first standby', async () => {
      const client = await connect({
        port: cluster.haproxy.ports.replicas,
        localAddress: `127.1.0.${1 + (attempts++ % 250)}`,
        statementMs: DEADLINE_MS,
      });
      const { rows } = await client.query('SELECT inet_server_port() AS port');
      return rows[0].port === first.postgresPort ? client : void (await client.end());
    });
    await configure('max_connections=120');
    const command = await Ctl.start(lab, second, ROLLING);
    await command.prints(new RegExp(`Draining ${first.name} of reads`));
    await until(
      'HAProxy to notice',
      async () => `${await cluster.haproxy.up('replicas')}` === second.name,
    );
    await reader.query('BEGIN');
    await command.prints(/Waiting for a transaction/);
    expect((await ctl('list')).output).toContain(
      `Rolling restart: Waiting for a transaction on ${first.name}`,
    );
    await reader.query('COMMIT');
    await reader.end();
    const { code, output } = await command.ended();
    expect([code, output]).toEqual([0, expect.stringContaining('Success: no restart is pending')]);
    expect(actions(output)).toEqual([
      `Restarting ${first.name}`,
      `Restarting ${second.name}`,
      `Switching over from ${primary.name}`,
    ]);
    expect(await onAll('SHOW max_connections')).toEqual(['120', '120', '120']);
    expect(await load.finish()).toEqual([]);
  },
  TEST_MS,
);

it(
  'lowers a limit on the primary first',
  async () => {
    const [primary, ...standbys] = await roles();
    const load = await startLoad();
    await configure('max_connections=80');
    const { code, output } = await ctl(...ROLLING);
    expect([code, output]).toEqual([0, expect.stringContaining('Success')]);
    // A standby that has left /sync during the primary's restart goes before the other.
    const [first, ...later] = actions(output);
    expect([first, ...later.sort()]).toEqual(
      [primary, ...standbys].map(({ name }) => `Restarting ${name}`),
    );
    expect(await onAll('SHOW max_connections')).toEqual(['80', '80', '80']);
    expect(await load.finish()).toEqual([]);
  },
  TEST_MS,
);

it(
  'shows replaced binaries, and restarts only one standby with a setting that is broken',
  async () => {
    const [, first] = await roles();
    const install = (write: (path: string) => void) => {
      write(join(bin, 'new'));
      renameSync(join(bin, 'new'), join(bin, 'postgres'));
    };
    const listed = (text: RegExp) =>
      until(
        `list to show ${text}`,
        async () => (await ctl('list')).output.match(text)?.length === 3,
        1000,
      );
    const major = Math.floor(Number((await onAll('SHOW server_version_num'))[0]) / 10_000);
    const script = `#!/bin/sh\necho "postgres (PostgreSQL) ${major}.99"\n`;
    install((path) => writeFileSync(path, script, { mode: 0o755 }));
    await listed(/PostgreSQL [\d.]+ runs, \d+\.99 is installed/g);
    await expect
      .poll(async () => (await ctl('doctor')).output, { timeout: DEADLINE_MS })
      .toContain('settings.outdated-binaries');
    install((path) => copyFileSync(join(binDir(), 'postgres'), path));
    await listed(/replaced since PostgreSQL started: postgres/g);

    const started = 'SELECT pg_postmaster_start_time()::text';
    const others = () => Promise.all(cluster.others(first.name).map((node) => node.query(started)));
    const before = await others();
    await configure('shared_preload_libraries=no_such_library');
    const failed = await ctl(...ROLLING);
    expect([failed.code, actions(failed.output)]).toEqual([1, [`Restarting ${first.name}`]]);
    expect(failed.output).toContain('no_such_library');
    const again = await ctl(...ROLLING, '--timeout', '3');
    expect([again.code, actions(again.output)]).toEqual([1, []]);
    expect(await others()).toEqual(before);

    await configure('shared_preload_libraries=');
    const { code, output } = await ctl(...ROLLING);
    expect([code, output]).toEqual([0, expect.stringContaining('Success')]);
    expect((await ctl('list')).output).not.toMatch(/Outdated|Pending|Rolling/);
  },
  TEST_MS,
);
