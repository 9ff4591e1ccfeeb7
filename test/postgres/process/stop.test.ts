/** How a stop handles obstacles. Real processes stand in for the server, and the clock runs faster. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type Clock, RealClock } from '../../../src/base/clock.ts';
import { identify, isAlive, type ProcessIdentity, readProcess } from '../../../src/base/proc.ts';
import type { PostmasterProcess } from '../../../src/core/model/model.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import {
  removeUnusedStubs,
  type StopRequest,
  stopServer,
} from '../../../src/postgres/process/stop.ts';
import { localTimelines, writeStubs } from '../../../src/postgres/wal/history.ts';

const disk = vi.hoisted(() => ({ write: async (): Promise<void> => undefined }));
vi.mock('../../../src/postgres/conf/files.ts', () => ({
  writeStandbySignal: async () => await disk.write(),
}));

const pgControl = vi.hoisted(() => ({ state: '', read: async (): Promise<void> => undefined }));
vi.mock('../../../src/postgres/wal/controlbytes.ts', async (original) => ({
  ...(await original<object>()),
  readControlBytes: async () => {
    await pgControl.read();
    return {
      state: pgControl.state,
      timeline: 1,
      controlVersion: 1300,
      checkpointLsn: 0x2000028,
      walSegmentSize: 2 ** 24,
    };
  },
}));

const SPEED = 10;
const real = new RealClock();
const clock: Clock = {
  now: () => real.now() * SPEED,
  wall: () => real.wall(),
  wait: async (ms, signal) => await real.wait(ms / SPEED, signal),
  after: (ms, call) => real.after(ms / SPEED, call),
  at: (instant, call) => real.at(instant / SPEED, call),
};

const hanging = async (): Promise<void> => await new Promise(() => undefined);
const readOnly = async (): Promise<void> => {
  throw new Error('EROFS: read-only file system');
};

let dataDir: string;
let children: ChildProcess[];
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'tenure-stop.'));
  children = [];
  disk.write = async () => undefined;
  pgControl.state = 'shut down';
});
afterEach(() => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(dataDir, { recursive: true, force: true });
});

/** A process that ignores some signals. */
async function stubborn(ignored: string): Promise<ProcessIdentity> {
  const child = spawn('sh', ['-c', `trap '' ${ignored}; exec sleep 60`], { stdio: 'ignore' });
  children.push(child);
  const pid = child.pid as number;
  while (readProcess(pid)?.command !== 'sleep') await real.wait(1);
  return identify(pid) as ProcessIdentity;
}

/** Writes pg_control in the state "shut down", or in another given state. */
function shutDown(state = 1): void {
  const bytes = Buffer.alloc(52);
  bytes.writeUInt32LE(state, 16);
  mkdirSync(join(dataDir, 'global'), { recursive: true });
  writeFileSync(join(dataDir, 'global', 'pg_control'), bytes);
}

interface Server {
  readonly look: () => Promise<PostmasterProcess>;
  readonly senders?: readonly ProcessIdentity[];
  /** The rows of pg_stat_replication. */
  readonly rows?: readonly { readonly pid: string; readonly name: string }[];
  readonly processes?: readonly (ProcessIdentity & { readonly parent: number })[];
  readonly killed: string[];
  readonly orphans?: readonly ProcessIdentity[];
}

function alive(identity: ProcessIdentity): () => Promise<PostmasterProcess> {
  return async () =>
    isAlive(identity) ? { kind: 'alive', ...identity, adopted: false } : { kind: 'none' };
}

async function stop(server: Server, request: Partial<StopRequest>): Promise<void> {
  const parts = {
    clock,
    places: { dataDir, wal: join(dataDir, 'pg_wal') },
    configuration: { settings: {} },
    postmaster: { find: server.look, current: () => null },
    instance: {
      learnDirectory: () => undefined,
      processes: () => (server.processes ?? []).filter(isAlive),
      orphans: () => (server.orphans ?? []).filter(isAlive),
      walSenders: () => server.senders ?? [],
      kill: () => server.killed.push('all'),
    },
    suspension: { kill: () => false },
    session: { reset: () => undefined, query: async () => server.rows ?? [] },
    log: () => undefined,
  } as unknown as Parts;
  await stopServer(parts, { mode: 'fast', becomeStandby: false, timeoutMs: 20_000, ...request });
}

test('a disk that hangs during a stop blocks one read, and leaves the other threads free', async () => {
  shutDown();
  const control = join(dataDir, 'global', 'pg_control');
  rmSync(control);
  execFileSync('mkfifo', [control]);
  try {
    const server = await stubborn('INT');
    const request = { timeoutMs: 20_000 };
    await expect(stop({ look: alive(server), killed: [] }, request)).rejects.toThrow(
      'did not stop',
    );
    await clock.wait(1000);
    const other = readFile(join(dataDir, 'of-another-disk'), 'utf8').catch(() => 'gone');
    expect(await Promise.race([other, real.wait(5000)])).toBe('gone');
  } finally {
    // Lets the blocked read reach the end of the file.
    const writer = openSync(control, 'r+');
    rmSync(control);
    closeSync(writer);
  }
});

test('walsenders are left alone while they are held, and ended then', async () => {
  shutDown();
  const postmaster = await stubborn('INT');
  const sender = await stubborn('');
  let held = true;
  const server = { look: alive(postmaster), senders: [sender], killed: [] };
  const stopping = stop(server, { holdSenders: () => held });
  await clock.wait(5000);
  expect([postmaster, sender].map(isAlive)).toEqual([true, true]);
  held = false;
  await clock.wait(1000);
  expect([postmaster, sender].map(isAlive)).toEqual([true, false]);
  await stopping;
});

test('before the shutdown checkpoint walsenders get a few seconds, and those of candidates more (F4)', async () => {
  shutDown(6);
  const postmaster = await stubborn('INT');
  const [heir, other] = [await stubborn(''), await stubborn('')];
  const rows = [
    { pid: String(heir.pid), name: 'n2' },
    { pid: String(other.pid), name: 'subscriber' },
  ];
  const server = { look: alive(postmaster), senders: [heir, other], rows, killed: [] };
  const stopping = stop(server, { failoverCandidates: ['n2'] });
  const late = expect(stopping).rejects.toThrow('did not stop');
  await clock.wait(4000);
  expect([heir, other].map(isAlive)).toEqual([true, true]);
  while (isAlive(other)) await clock.wait(100);
  expect(isAlive(heir)).toBe(true);
  await late;
  expect([postmaster, heir].map(isAlive)).toEqual([true, false]);
});

test('held walsenders do not prevent the timeout', async () => {
  shutDown();
  const postmaster = await stubborn('INT');
  const stopping = stop({ look: alive(postmaster), killed: [] }, { holdSenders: () => true });
  await expect(stopping).rejects.toThrow('did not stop in 20000 ms');
  expect(isAlive(postmaster)).toBe(true);
});

test('a postmaster that is shut down and waits for something else gets SIGQUIT', async () => {
  shutDown();
  const postmaster = await stubborn('INT');
  const begun = clock.now();
  await stop({ look: alive(postmaster), killed: [] }, {});
  expect(isAlive(postmaster)).toBe(false);
  expect(clock.now() - begun).toBeGreaterThan(3000);
});

test('a postmaster without a shutdown checkpoint gets no SIGQUIT', async () => {
  const postmaster = await stubborn('INT');
  const stopping = stop({ look: alive(postmaster), killed: [] }, { timeoutMs: 6000 });
  await expect(stopping).rejects.toThrow('did not stop');
  expect(isAlive(postmaster)).toBe(true);
});

test('a postmaster gets no SIGQUIT if the first read of pg_control was wrong', async () => {
  shutDown();
  const postmaster = await stubborn('INT');
  const stopping = stop({ look: alive(postmaster), killed: [] }, { timeoutMs: 6000 });
  const late = expect(stopping).rejects.toThrow('did not stop');
  await clock.wait(1000);
  shutDown(6);
  await late;
  expect(isAlive(postmaster)).toBe(true);
});

test.each([
  ['hangs', hanging],
  ['is read-only', readOnly],
])('fast: a disk that %s keeps the signal from being sent (S8)', async (_what, write) => {
  disk.write = write;
  const postmaster = await stubborn('');
  const stopping = stop({ look: alive(postmaster), killed: [] }, { becomeStandby: true });
  await expect(stopping).rejects.toMatchObject({
    name: 'NotBegun',
    message: expect.stringContaining('cannot write standby.signal'),
  });
  expect(isAlive(postmaster)).toBe(true);
});

test.each([
  ['hangs', hanging],
  ['is read-only', readOnly],
])('immediate: a disk that %s does not prevent the stop', async (_what, write) => {
  disk.write = write;
  const postmaster = await stubborn('INT');
  await stop({ look: alive(postmaster), killed: [] }, { mode: 'immediate', becomeStandby: true });
  expect(isAlive(postmaster)).toBe(false);
});

test('immediate: the signal is sent before anything is written', async () => {
  const postmaster = await stubborn('INT');
  let order = '';
  disk.write = async () => {
    while (isAlive(postmaster)) await real.wait(1);
    order = 'signal first';
  };
  await stop({ look: alive(postmaster), killed: [] }, { mode: 'immediate', becomeStandby: true });
  expect(order).toBe('signal first');
  expect(existsSync(dataDir)).toBe(true);
});

test.each([
  ['cannot be read', async () => ({ kind: 'unknown', why: 'EIO' }) as const],
  ['is on a disk that hangs', async () => await new Promise<never>(() => undefined)],
])(
  'immediate: a pid file that %s: what is known of the instance is killed',
  async (_what, look) => {
    const killed: string[] = [];
    await stop({ look, killed }, { mode: 'immediate' });
    expect(killed.length).toBeGreaterThan(0);
    await expect(stop({ look, killed: [] }, { mode: 'fast' })).rejects.toThrow('cannot determine');
  },
);

test('immediate: a process that survives SIGKILL is an error', async () => {
  const postmaster = await stubborn('QUIT');
  const killed: string[] = [];
  const stopping = stop({ look: alive(postmaster), killed }, { mode: 'immediate', timeoutMs: 500 });
  await expect(stopping).rejects.toThrow('not exited after SIGKILL');
  expect(killed).toEqual(['all']);
});

test.each<[string, PostmasterProcess, number[]]>([
  ['go with the daemon: a Patroni could not start the server', { kind: 'none' }, []],
  ['stay with a server that may still be promoted (S6)', { kind: 'unknown', why: 'x' }, [2, 3]],
])('timelines that were reserved in vain %s', async (_what, found, left) => {
  shutDown(2);
  const places = { dataDir, wal: join(dataDir, 'pg_wal') };
  mkdirSync(places.wal);
  await writeStubs(places, 1, 0x5000, 4);
  const postmaster = { find: async () => found };
  await removeUnusedStubs({ clock, places, postmaster, log: () => undefined } as unknown as Parts);
  expect(await localTimelines(places.wal)).toEqual(left);
});

test('an archive_command that writes may finish its file', async () => {
  shutDown();
  const postmaster = await stubborn('INT');
  const script = "trap '' TERM; exec -a 'postgres: archiver' cat";
  const [archiver, command] = [
    spawn('bash', ['-c', script]),
    spawn('cat', { stdio: ['pipe', 'ignore', 'ignore'] }),
  ];
  children.push(archiver, command);
  const [archiverPid, commandPid] = [archiver.pid as number, command.pid as number];
  while (readProcess(archiverPid)?.command !== 'cat') await real.wait(1);
  const processes = [
    { ...(identify(archiverPid) as ProcessIdentity), parent: postmaster.pid },
    { ...(identify(commandPid) as ProcessIdentity), parent: archiverPid },
  ];
  const feed = () => new Promise((resolve) => command.stdin.write(Buffer.alloc(2 ** 20), resolve));
  await feed();
  const stopping = stop({ look: alive(postmaster), processes, killed: [] }, {});
  for (let second = 0; second < 15; second += 1) await Promise.all([feed(), clock.wait(1000)]);
  expect(isAlive(postmaster)).toBe(true);
  await stopping;
}, 30_000);

test.each([
  ['is slow', () => clock.wait(4000)],
  ['fails once', readOnly],
])('the shutdown LSN is reported when reading pg_control %s', async (_what, first) => {
  shutDown();
  pgControl.read = vi
    .fn(async (): Promise<void> => undefined)
    .mockImplementationOnce(async () => void (await first()));
  const postmaster = await stubborn('INT');
  const whileAlive: boolean[] = [];
  const onShutDown = () => whileAlive.push(isAlive(postmaster));
  await stop({ look: alive(postmaster), killed: [] }, { onShutDown });
  expect(whileAlive).toEqual([first !== readOnly]);
});

test.each([
  ['shut down', [{ timeline: 1, lsn: 0x20000a0 }]],
  ['in production', []],
])('after the exit, a slow pg_control with the state %s decides', async (state, expected) => {
  // Without the file, every quick read of the state fails as if it had timed out.
  Object.assign(pgControl, { state, read: () => clock.wait(4000) });
  const reported: unknown[] = [];
  const onShutDown = (end: unknown) => reported.push(end);
  await stop({ look: alive(await stubborn('')), killed: [] }, { onShutDown });
  expect(reported).toEqual(expected);
});
