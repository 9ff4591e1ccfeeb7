/** Files written with --no-sync are synced before they are used (S8). The real tools run under a spy. */
import { existsSync, rmSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { RunRequest } from '../../../src/postgres/exec/run.ts';
import { type Node, never, noProgress, PostgresLab, primary, settings } from '../lab.ts';

const scene = vi.hoisted(() => ({ ran: [] as RunRequest[], fails: '', type: 0xef53 }));
vi.mock(import('../../../src/postgres/exec/run.ts'), async (original) => {
  const real = await original();
  const heard = (how: typeof real.run) => (request: RunRequest) => {
    scene.ran.push(request);
    const fails = request.file === 'perl' && request.args[0] === scene.fails;
    return how(fails ? { ...request, file: '/bin/false' } : request);
  };
  return { ...real, run: heard(real.run), runOrThrow: heard(real.runOrThrow) };
});
vi.mock(import('node:os'), async (original) => ({ ...(await original()), release: () => '6.1.0' }));
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  return {
    ...real,
    statfs: async (path: string) => ({ ...(await real.statfs(path)), type: scene.type }),
  };
});

/** The programs that wrote or synced since the last call. */
const writers = (): string[] =>
  scene.ran
    .splice(0)
    .filter(({ args }) => /^(?:--pgdata=|-e,.*syncfs|.*--source-server)/.test(args.join()))
    .map(({ file, args }) => `${basename(file)}${args.includes('--no-sync') ? ' unsynced' : ''}`);

const lab = new PostgresLab();
let source: Node;
let copy: Node;
beforeAll(async () => {
  source = await primary(lab, 'p');
  copy = await lab.node('s');
  await copy.postgres.configure(settings());
});
afterAll(async () => await lab.close());

const clone = () =>
  copy.postgres.clone({ name: 'p', host: '127.0.0.1', port: source.port }, noProgress, never);

test('a bootstrap and a copy are synced whole', async () => {
  await clone();
  expect(writers()).toEqual(['initdb unsynced', 'perl', 'pg_basebackup unsynced', 'perl']);
});

test('a rewind is synced whole', async () => {
  const upstream = { name: 'p', host: '127.0.0.1', port: source.port };
  await copy.postgres.start('standby', upstream, 60_000, noProgress, never);
  await copy.postgres.stop('fast', { becomeStandby: true, timeoutMs: 60_000 });
  await copy.postgres.rewind(upstream, noProgress, never);
  expect(writers()).toEqual(['pg_rewind unsynced', 'perl']);
});

test('a copy that cannot be synced replaces no data', async () => {
  const { ino } = statSync(copy.dataDir);
  scene.fails = '-e';
  await expect(clone()).rejects.toThrow('false');
  expect(statSync(copy.dataDir).ino).toBe(ino);
});

test('a copy that cannot be synced does not count', async () => {
  rmSync(copy.dataDir, { recursive: true });
  scene.fails = '-e';
  await expect(clone()).rejects.toThrow('false');
  expect(existsSync(copy.dataDir)).toBe(false);
});

test.each([
  ['on a file system in user space', { type: 0x65735546 }, {}],
  ['without Perl', { fails: '-v' }, {}],
  ['where the operator wants fsync', {}, { recovery_init_sync_method: 'fsync' }],
])('pg_basebackup syncs by itself %s', async (_where, change, parameters) => {
  rmSync(copy.dataDir, { recursive: true, force: true });
  Object.assign(scene, { type: 0xef53, fails: '', ran: [] }, change);
  await copy.postgres.configure(settings({ parameters }));
  await clone();
  expect(writers()).toEqual(['pg_basebackup']);
});
