/** The clock and the evidence of a site's clone, with real files. The servers and etcd are given. */
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import type { ClusterView } from '../../src/core/model/cluster.ts';
import { type Context, ORDER_MS, SiteCopier } from '../../src/daemon/site-copy.ts';
import { findKeptData } from '../../src/daemon/site-copy-folder.ts';
import type { ExclusiveWork } from '../../src/ha/loop.ts';
import { Tools } from '../../src/postgres/exec/tools.ts';
import { Markers } from '../../src/postgres/provision/markers.ts';
import { crc32c } from '../../src/postgres/wal/controlbytes.ts';
import * as given from '../core/observations.ts';

const TOOLS = ['postgres', 'pg_controldata', 'pg_waldump', 'pg_basebackup', 'pg_rewind'];
const ignore = (): void => undefined;

async function member() {
  const root = mkdtempSync(join(tmpdir(), 'tenure-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [dataDir, stateDir, binDir] = [join(root, 'data'), join(root, 'state'), join(root, 'bin')];
  for (const folder of [join(dataDir, 'global'), stateDir, binDir])
    mkdirSync(folder, { recursive: true });
  for (const tool of TOOLS)
    writeFileSync(join(binDir, tool), '#!/bin/sh\necho "(PostgreSQL) 17.1"\n', { mode: 0o755 });
  const control = Buffer.alloc(52);
  control.writeBigUInt64LE(7n);
  writeFileSync(join(dataDir, 'global', 'pg_control'), control);
  writeFileSync(join(dataDir, 'PG_VERSION'), '17\n');
  const copy = { id: 'a', system: '7', version: 17, binDir, members: ['n1', 'n2'] };
  const state = {
    now: 0,
    primary: { systemIdentifier: '7', inRecovery: false },
    onAsk: ignore,
    view: given.leaderless({
      initialize: { kind: 'initialized', systemIdentifier: '7', modRevision: 50 },
      config: { kind: 'valid', values: { standby_cluster: { host: 'shop' } }, modRevision: 3 },
      members: [given.member('n1', { state: 'stopped' })],
      otherSite: { scope: 'shop', copy },
    }) as ClusterView,
  };
  const nothing = async (): Promise<void> => undefined;
  const dropStatus = vi.fn(nothing);
  const context = {
    name: 'n1',
    closed: AbortSignal.abort(),
    parts: {
      places: { dataDir, stateDir },
      options: {},
      configuration: { settings: {} },
      clock: Object.assign(new RealClock(), { now: () => state.now }),
      log: () => undefined,
      markers: new Markers(stateDir),
      tools: new Tools(binDir),
      upstreams: {
        ask: async () => {
          state.onAsk();
          return state.primary;
        },
      },
    },
    settings: () =>
      given.settings({ standbyCluster: true, remoteServers: [{ host: 'shop', port: 5432 }] }),
    store: { read: async () => state.view, dropStatus },
    postgres: { stop: nothing },
    nodeState: { recordSuccessor: nothing, recordTimelineOwner: nothing },
    endJob: nothing,
    wakeLoop: () => undefined,
    hasJob: () => false,
    keepDiscardedWal: async () => undefined,
    holdStopped: () => undefined,
  } as unknown as Context;
  const copier = await SiteCopier.load(context, join(stateDir, 'site-copy.json'));
  const see = () => copier.see(state.view, given.stopped('shut down in recovery'), 0);
  const work = async (): Promise<ExclusiveWork> => {
    for (;;) {
      const found = await see();
      if (found !== null) return found;
    }
  };
  const isInPlace = (): boolean => existsSync(join(dataDir, 'PG_VERSION'));
  return { state, see, work, isInPlace, dropStatus, dataDir };
}

type State = Awaited<ReturnType<typeof member>>['state'];

it.each<[string, (state: State) => unknown]>([
  ['the primary has been demoted', (state) => Object.assign(state.primary, { inRecovery: true })],
  [
    'the primary has other data',
    (state) => Object.assign(state.primary, { systemIdentifier: '8' }),
  ],
  ['the order has expired', (state) => Object.assign(state, { now: ORDER_MS })],
  [
    'the site was promoted',
    (state) => Object.assign(state.view, { config: given.cluster().config }),
  ],
])('leaves the data in place if %s since the checks', async (_what, change) => {
  const { state, work, isInPlace } = await member();
  const replace = await work();
  change(state);
  expect([await replace(ignore), isInPlace()]).toEqual([false, true]);
});

it('keeps one of its two copies if the data directory can be read only at the second attempt', async () => {
  const { state, work, dataDir } = await member();
  const [kept, version] = [`${dataDir}.rejoin-site`, join(dataDir, 'PG_VERSION')];
  // A pg_control of PostgreSQL 17 that can be read: the system identifier, the format's version and the checksum.
  const control = Buffer.alloc(292);
  control.writeBigUInt64LE(7n);
  control.writeUInt32LE(1700, 8);
  control.writeUInt32LE(crc32c(control.subarray(0, 288)), 288);
  writeFileSync(join(dataDir, 'global', 'pg_control'), control);
  cpSync(dataDir, kept, { recursive: true });
  const replace = await work();
  renameSync(version, `${version}.away`);
  state.onAsk = () => renameSync(`${version}.away`, version);
  expect([await replace(ignore), existsSync(join(kept, 'PG_VERSION'))]).toEqual([true, true]);
});

it('puts the data back when the order expires an hour after the last clone', async () => {
  const { state, see, work, isInPlace } = await member();
  expect([await (await work())(ignore), isInPlace()]).toEqual([true, false]);
  const idle = state.view;
  state.view = { ...idle, members: [given.member('n1', { state: 'creating replica' })] };
  state.now = ORDER_MS - 1;
  await see();
  state.view = idle;
  state.now += ORDER_MS - 1;
  expect(await see()).toBeNull();
  state.now += 1;
  expect([await (await work())(ignore), isInPlace()]).toEqual([true, true]);
});

it("removes the former leader's /status, but not that of a later one", async () => {
  const { state, work, dropStatus } = await member();
  const before = state.view;
  state.view = { ...before, elected: { name: 'n2', leaseId: 'l', modRevision: 60 } };
  await work();
  expect(dropStatus).not.toHaveBeenCalled();
  state.view = before;
  await work();
  expect(dropStatus).toHaveBeenCalled();
});

it('finds the former data for the diagnostics once they have been moved aside', async () => {
  const { work, dataDir } = await member();
  const kept = () => findKeptData(new RealClock(), dataDir);
  expect(await kept()).toBeUndefined();
  await (await work())(ignore);
  expect(await kept()).toMatch(/data\.rejoin-site$/);
});
