/** Inodes, pids and start times are reused: nothing is signalled on their account alone. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import {
  directoryKey,
  identify,
  isAlive,
  type ProcessIdentity,
  readProcess,
  signalProcess,
} from '../../src/base/proc.ts';
import { RecordFile } from '../../src/base/record-file.ts';
import { isNewerThan } from '../../src/base/replaced-files.ts';
import { replacePreviousDaemon } from '../../src/daemon/previous-daemon.ts';
import { GuardLink } from '../../src/fence/guard-link.ts';
import { findGuards } from '../../src/fence/guard-start.ts';
import { GuardSupervisor } from '../../src/fence/guard-supervisor.ts';
import type { Parts } from '../../src/postgres/parts.ts';
import { Instance } from '../../src/postgres/process/instance.ts';
import { killLeftoverTools } from '../../src/postgres/process/wait-for-exit.ts';
import { NodeStateFile } from '../../src/state/node-state.ts';
import { openFiles } from '../support/descriptors.ts';
import { waitFor } from '../support/lab/wait.ts';
import { DEADLINE_MS, GuardScene } from './guard-scene.ts';

vi.mock('../../src/base/replaced-files.ts', { spy: true });

vi.setConfig({ testTimeout: 60_000 });

const LATER_MS = 600_000;
const ignore = (): void => undefined;
let scene: GuardScene;
beforeEach(() => {
  scene = new GuardScene();
});
afterEach(() => scene.close());

it('a guard holds the data directory open until it is disarmed', async () => {
  const guard = await scene.guard();
  await scene.told(guard, scene.arming(LATER_MS));
  await scene.told(guard, 'ask');
  expect(openFiles(guard.identity.pid)).toContain(scene.ward.dataDir);
  await scene.told(guard, 'disarm');
  expect(openFiles(guard.identity.pid)).not.toContain(scene.ward.dataDir);
});

it('a guard spares a server whose directory has the inode that the daemon remembers', async () => {
  const other = join(scene.folder, 'other');
  mkdirSync(other);
  const stranger = await scene.server(other);
  const guard = await scene.guard();
  await scene.told(guard, `arm 0 ${directoryKey(other)}`);
  expect(await scene.told(guard, 'ask')).toBe('fired 0');
  expect(isAlive(stranger)).toBe(true);
});

it('a guard that is armed after the data directory was deleted still kills its server', async () => {
  const server = await scene.server();
  const order = scene.arming(0);
  rmSync(scene.ward.dataDir, { recursive: true });
  await scene.told(await scene.guard(), order);
  await scene.gone([server]);
});

it('a guard that runs a replaced file is replaced, and its deadline stays', async () => {
  const { ward, clock } = scene;
  const program = join(import.meta.dirname, '../../bin/tenure-guard');
  vi.mocked(isNewerThan).mockResolvedValueOnce(true);
  const args = [program, join(ward.stateDir, 'guard.lock'), ward.dataDir, 'postgres'];
  const child = spawn('perl', args, { cwd: ward.stateDir });
  await once(child.stdout, 'data');
  const old = new GuardLink(identify(child.pid as number) as ProcessIdentity);
  const order = scene.arming(LATER_MS);
  await scene.told(old, order);
  old.close();
  const keeper = new GuardSupervisor({ clock, target: ward, log: ignore, onKill: ignore });
  try {
    await keeper.open();
    await scene.gone([old.identity]);
    await keeper.ready(DEADLINE_MS);
  } finally {
    keeper.close(false);
  }
  const successor = new GuardLink(findGuards(ward)[0] as ProcessIdentity);
  onTestFinished(() => successor.close());
  successor.send('1 ask');
  const { state, fireAt } = await waitFor('an answer', DEADLINE_MS, () => successor.answers()[0]);
  expect(state).toBe('armed');
  expect(Math.abs(fireAt - Number(order.split(' ')[1]))).toBeLessThan(1000);
});

it.each<[string, (folder: string) => void]>([
  ['its boot id', (folder) => writeFileSync(join(folder, 'daemon.boot'), 'another\n')],
  ['its age', (folder) => utimesSync(join(folder, 'daemon.json'), 1, 1)],
])('a daemon record from before a reboot, by %s, names no process', async (_how, date) => {
  const { stateDir } = scene.ward;
  const stranger = await scene.server();
  writeFileSync(join(stateDir, 'daemon.json'), JSON.stringify({ ...stranger, apiUrl: '' }));
  date(stateDir);
  const earlier = await replacePreviousDaemon(stateDir, scene.clock, {
    liveness: async () => false,
  });
  expect(earlier).toEqual({ kind: 'none' });
  expect(isAlive(stranger)).toBe(true);
});

it('a promotion is pending after a restart of the daemon, but not after a reboot', async () => {
  const journal = (): NodeStateFile =>
    new NodeStateFile(scene.ward.stateDir, ignore, scene.clock, 'n1');
  const postmaster = { pid: 700, startTicks: 900 };
  await journal().promoting(2, postmaster);
  expect((await journal().load()).promotionAsked).toEqual(postmaster);
  const file = new RecordFile(join(scene.ward.stateDir, 'node.record'));
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  await file.write(((await file.read()) ?? '').replaceAll(boot, 'another'));
  expect(await journal().load()).toMatchObject({ promotionAsked: null, promotedHere: [2] });
});

it('a server that is started in a former data directory is no orphan of this node', async () => {
  const { dataDir } = scene.ward;
  const instance = new Instance(['postgres'], () => new Set());
  instance.learnDirectory(dataDir);
  renameSync(dataDir, `${dataDir}.old`);
  instance.learnDirectory(dataDir);
  await scene.server(`${dataDir}.old`);
  expect(instance.orphans(null)).toEqual([]);
});

it("a stray tool is killed without the operator's shell that started it", async () => {
  const tool = join(scene.folder, 'pg_basebackup');
  copyFileSync('/bin/bash', tool);
  const child = spawn('bash', [], { detached: true });
  const shell = identify(child.pid as number) as ProcessIdentity;
  onTestFinished(() => void signalProcess(shell, 'SIGKILL'));
  child.stdin.write(`${tool} -c 'sleep 60; :' ${scene.ward.dataDir}\n`);
  const [running] = await scene.childrenOf(shell, 1);
  await scene.childrenOf(running as ProcessIdentity, 1);
  const parts = { places: scene.ward, clock: scene.clock, tools: { nameOf: String } };
  expect(await killLeftoverTools(parts as unknown as Parts, DEADLINE_MS)).toBe(2);
  expect(readProcess(shell.pid)?.command).toBe('bash');
});
