/** Interrupted clones and rewinds (S7, S8, field D48). */
import { type ChildProcess, spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { allProcesses, processArguments } from '../../../src/base/proc.ts';
import { NotBegun } from '../../../src/postgres/postgres.ts';
import { Markers, type WorkMarker } from '../../../src/postgres/provision/markers.ts';
import {
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  streaming,
  until,
} from '../lab.ts';

const lab = new PostgresLab();
let a: Node;
beforeAll(async () => {
  a = await primary(lab, 'a');
});
afterAll(async () => await lab.close());

/** Another daemon for the same server, whose clones are slow enough to interrupt. */
function slow(node: Node): Node {
  return lab.restarted({
    ...node,
    options: { ...node.options, basebackup: [{ 'max-rate': '2M' }] },
  });
}

const look = async (of: Node) => await of.postgres.observe({ searchWalEnd: false });
const leftovers = (node: Node): string[] =>
  readdirSync(`${node.dataDir}.tenure`).filter((name) => /^(?:clone|old)\./.test(name));

/** Runs a daemon in its own process and kills it when its work reports `phase`. */
async function killedAgent(node: Node, work: 'clone' | 'rewind', phase: RegExp): Promise<void> {
  const { clock: _clock, log: _log, ...options } = node.options;
  const script = new URL('./crashing-agent.ts', import.meta.url).pathname;
  const child: ChildProcess = spawn(
    process.execPath,
    [script, JSON.stringify(options), work, JSON.stringify(a.upstream)],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  let said = '';
  await new Promise<void>((resolve, reject) => {
    child.stdout?.on('data', (chunk: Buffer) => {
      said += chunk.toString();
      if (phase.test(said)) child.kill('SIGKILL');
    });
    child.once('exit', (_code, signal) => {
      if (signal === 'SIGKILL') resolve();
      else reject(new Error(`the agent ended by itself: ${said}`));
    });
  });
}

function toolsAtWork(node: Node): number {
  return allProcesses().filter(
    ({ command, pid }) =>
      command === 'pg_basebackup' &&
      processArguments(pid).some((text) => text.includes(node.dataDir)),
  ).length;
}

test('a cancelled clone leaves the old directory as it was, and nothing else', async () => {
  const b = await standby(lab, 'b', a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  const before = await look(b);
  const control = new AbortController();
  const cloning = slow(b).postgres.clone(
    a.upstream,
    (phase) => {
      if (phase.startsWith('copying')) control.abort();
    },
    control.signal,
  );
  await expect(cloning).rejects.toThrow('cancelled');
  expect(toolsAtWork(b)).toBe(0);
  expect(leftovers(b)).toEqual([]);
  const after = await look(b);
  expect(after).toMatchObject({ interrupted: null, incarnation: before.incarnation });
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
});

test('after a crash while cloning beside the data, the next daemon kills the tool and keeps the old directory', async () => {
  const b = await standby(lab, 'c', a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  await killedAgent(slow(b), 'clone', /copying: /);
  expect(toolsAtWork(b)).toBeGreaterThan(0);
  const next = lab.restarted(b);
  const facts = await look(next);
  expect(toolsAtWork(b)).toBe(0);
  expect(facts).toMatchObject({ interrupted: null, dataDirectory: { kind: 'cluster' } });
  await until('the unfinished copy is removed', () => leftovers(b).length === 0);
  await next.postgres.configure(settings());
  await next.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(next);
});

test('after a crash while cloning in place, the directory is marked as incomplete', async () => {
  const b = await standby(lab, 'd', a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  // An external directory forces a clone in place.
  mkdirSync(join(lab.folder, 'wal'));
  renameSync(join(b.dataDir, 'pg_wal'), join(lab.folder, 'wal', 'pg_wal'));
  symlinkSync(join(lab.folder, 'wal', 'pg_wal'), join(b.dataDir, 'pg_wal'));
  await killedAgent(slow(b), 'clone', /copying: /);
  const next = lab.restarted(b);
  expect((await look(next)).interrupted).toBe('clone');
  expect(toolsAtWork(b)).toBe(0);
  await next.postgres.configure(settings());
  const start = next.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await expect(start).rejects.toThrow(/clone started at .* and never finished/);
  await next.postgres.clone(a.upstream, noProgress, never);
  expect((await look(next)).interrupted).toBeNull();
  await next.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(next);
});

test('the same daemon retries a swap that failed', async () => {
  const b = await standby(lab, 'late', a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  // This file cannot be replaced, as on a full disk.
  const file = `${b.dataDir}.tenure/incarnation`;
  rmSync(file);
  mkdirSync(file);
  await expect(b.postgres.clone(a.upstream, noProgress, never)).rejects.toThrow('EISDIR');
  rmSync(file, { recursive: true });
  await look(b);
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
  await until('what was replaced is removed', () => leftovers(b).length === 0);
});

test('after a crash during a rewind, the directory is not started but cloned (D48)', async () => {
  const b = await standby(lab, 'e', a);
  await b.postgres.promote(7, 10_000, granted);
  await lab.ask(b, 'CREATE TABLE lost AS SELECT generate_series(1, 10000) x');
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  await killedAgent(b, 'rewind', /pg_rewind/);
  const next = lab.restarted(b);
  expect((await look(next)).interrupted).toBe('rewind');
  await next.postgres.configure(settings());
  const start = next.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await expect(start).rejects.toThrow('never finished');
  await expect(next.postgres.rewind(a.upstream, noProgress)).rejects.toThrow('never finished');
  await next.postgres.clone(a.upstream, noProgress, never);
  await next.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(next);
});

test('a rewind that changed nothing leaves no marker, and a standby', async () => {
  const b = await standby(lab, 'f', a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  const nobody = { name: 'nobody', host: '127.0.0.1', port: 1 };
  const rewind = b.postgres.rewind(nobody, noProgress);
  await expect(rewind).rejects.toThrow(/pg_rewind failed with exit code 1: .*onnection/);
  await expect(rewind).rejects.toBeInstanceOf(NotBegun);
  expect(await look(b)).toMatchObject({ interrupted: null, standbySignal: true });
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
});

test('a copy that fails is tried again at once', async () => {
  const b = await lab.node('g', { basebackup: { 'max-rate': '20M' } });
  await b.postgres.configure(settings());
  let killed = false;
  await b.postgres.clone(
    a.upstream,
    (phase) => {
      if (killed || !phase.startsWith('copying: ')) return;
      for (const { command, pid } of allProcesses()) {
        const ours = processArguments(pid).some((text) => text.includes(b.dataDir));
        if (command !== 'pg_basebackup' || !ours) continue;
        process.kill(pid, 'SIGKILL');
        killed = true;
      }
    },
    never,
  );
  expect(killed).toBe(true);
  expect(b.said.some((line) => line.includes('retrying the clone'))).toBe(true);
  expect(existsSync(join(b.dataDir, 'standby.signal'))).toBe(true);
});

test("a clone never replaces another cluster's data directory", async () => {
  const other = await primary(lab, 'other');
  await other.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  const clone = other.postgres.clone(a.upstream, noProgress, never);
  await expect(clone).rejects.toThrow('system identifier');
  const rewind = other.postgres.rewind(a.upstream, noProgress);
  await expect(rewind).rejects.toThrow('different systems');
  await other.postgres.start('primary', null, 20_000, noProgress, never);
  expect((await look(other)).ready).toBe('accepting');
});

test('a clone replaces the remains of a bootstrap, even after a failed clone', async () => {
  const b = await primary(lab, 'i');
  await b.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  const markers = new Markers(`${b.dataDir}.tenure`);
  await markers.begin({
    kind: 'bootstrap',
    startedAt: '2026-07-01T00:00:00.000Z',
    from: null,
    folder: null,
    swapping: false,
    incarnation: null,
    replaces: null,
  });
  const control = new AbortController();
  const cancelled = slow(b).postgres.clone(
    a.upstream,
    (phase) => {
      if (phase.startsWith('copying')) control.abort();
    },
    control.signal,
  );
  await expect(cancelled).rejects.toThrow('cancelled');
  expect((await look(b)).interrupted).toBe('bootstrap');
  await killedAgent(slow(b), 'clone', /copying: /);
  const next = lab.restarted(b);
  expect((await look(next)).interrupted).toBe('bootstrap');
  await next.postgres.configure(settings());
  await next.postgres.clone(a.upstream, noProgress, never);
  expect((await look(next)).interrupted).toBeNull();
  await next.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(next);
});

test('a clone replaces the whole directory and gets a new incarnation', async () => {
  const b = await standby(lab, 'h', a);
  const before = await look(b);
  await expect(b.postgres.clone(a.upstream, noProgress, never)).rejects.toThrow(
    'is running in the data directory',
  );
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  await b.postgres.clone(a.upstream, noProgress, never);
  const after = await look(b);
  expect(after.incarnation).not.toBe(before.incarnation);
  expect(after).toMatchObject({ interrupted: null, standbySignal: true });
  expect(leftovers(b)).toEqual([]);
  const pgpass = readFileSync(b.options.pgpassPath, 'utf8');
  expect(pgpass).toBe(`127.0.0.1:${a.port}:*:replicator:rep'l\\:\\\\secret`);
});

test('work that ends while an observation reads its marker does not count as interrupted', async () => {
  const read = vi.spyOn(Markers.prototype, 'read');
  onTestFinished(() => read.mockRestore());
  const slowly = Promise.withResolvers<WorkMarker>();
  read.mockReturnValueOnce(slowly.promise);
  const earlier = look(a);
  await vi.waitFor(() => expect(read).toHaveBeenCalled());
  const later = look(a);
  const none = { from: null, folder: null, incarnation: null, replaces: null };
  slowly.resolve({ kind: 'bootstrap', startedAt: '', swapping: false, ...none });
  await earlier;
  expect((await later).interrupted).toBeNull();
});
