/** Ordering and timeouts of configuration writes, with hung disks and concurrent dry runs. */
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { identify } from '../../../src/base/proc.ts';
import { Configuration } from '../../../src/postgres/conf/configuration.ts';
import { readSetting } from '../../../src/postgres/conf/conftext.ts';
import { applySettings } from '../../../src/postgres/conf/reconfigure.ts';
import { Tools } from '../../../src/postgres/exec/tools.ts';
import { type LocalPostgresOptions, placesOf } from '../../../src/postgres/options.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { NotBegun, type ServerSettings } from '../../../src/postgres/postgres.ts';
import { startServer } from '../../../src/postgres/process/start.ts';
import { setSynchronousNames } from '../../../src/postgres/replication/synchronous.ts';
import { ManualClock } from '../../store/manual-clock.ts';

/** What the running server answers. */
const server = vi.hoisted(() => ({ ask: async (_text: string): Promise<object[]> => [] }));
vi.mock('../../../src/postgres/sql/local-session.ts', () => ({
  ownSession: () => ({
    query: (text: string) => server.ask(text),
    [Symbol.dispose]: () => undefined,
  }),
}));

const upstream = { name: 'n2', host: '127.0.0.1', port: 5432 };
let folder: string;
/** Files whose reads block. */
let hanging: string[];

function hang(path: string): void {
  rmSync(path, { force: true });
  execFileSync('mkfifo', [path]);
  hanging.push(path);
}

/** Unblocks current and later readers, which find an empty file. */
function letGo(): void {
  for (const path of hanging.splice(0)) {
    const writer = openSync(path, 'r+');
    rmSync(path);
    writeFileSync(path, '');
    closeSync(writer);
  }
}

const folders = mkdtempSync(join(tmpdir(), 'tenure-configuration-'));
beforeEach(() => {
  folder = mkdtempSync(join(folders, 'test-'));
  hanging = [];
});
afterEach(letGo);
// A blocked write may complete after its test.
afterAll(() => rmSync(folders, { recursive: true, force: true }));

/** A node whose PostgreSQL does not start with a work_mem of lots. */
function scene() {
  const dataDir = join(folder, 'data');
  const gate = join(folder, 'gate');
  const postgres = join(folder, 'postgres');
  mkdirSync(dataDir, { mode: 0o700 });
  writeFileSync(join(dataDir, 'PG_VERSION'), '15\n');
  writeFileSync(join(dataDir, 'postgresql.conf'), "port = '5432'\n");
  writeFileSync(gate, '');
  const complaint = `x FATAL:  invalid value for parameter "work_mem": "lots"`;
  writeFileSync(
    postgres,
    `#!/bin/sh\ncat ${gate}\n! grep -q "'lots'" ${dataDir}/postgresql.conf.check || { echo '${complaint}' >&2; exit 1; }\n`,
    { mode: 0o755 },
  );
  const clock = new ManualClock();
  const said: string[] = [];
  const options: LocalPostgresOptions = {
    name: 'n1',
    scope: 'test',
    dataDir,
    listen: '127.0.0.1:5432',
    connectAddress: '127.0.0.1:5432',
    pgpassPath: join(folder, 'pgpass'),
    superuser: { username: 'postgres' },
    replication: { username: 'replicator', password: 'secret' },
    clock,
    log: (_level, text) => said.push(text),
  };
  const places = placesOf(options);
  const listen = { addresses: ['127.0.0.1'], port: 5432 };
  const tools = new Tools('', { postgres });
  const configuration = new Configuration(options, places, listen, tools);
  const parts = {
    ...{ options, places, listen, clock, tools, configuration, log: options.log },
    instance: { learnDirectory: () => undefined, orphans: () => [], isServerCommand: () => false },
    session: { reset: () => undefined, connect: async () => Promise.reject(new Error('nobody')) },
    // No such process exists, so nothing is signalled.
    postmaster: {
      find: async () => ({ kind: 'none' }),
      current: () => ({ pid: 1, startTicks: -1 }),
    },
  } as unknown as Parts;
  const conf = (name: string) => readSetting(readFileSync(places.conf, 'utf8'), name);
  return { clock, places, configuration, parts, conf, gate, said };
}

const settings = (more: Partial<ServerSettings>): ServerSettings => ({
  ...{ parameters: {}, pgHba: null, pgIdent: null, recoveryConf: {}, useSlots: true },
  synchronous: true,
  ...more,
});

/** Advances the clock until `work` settles. */
async function inTime<T>(clock: ManualClock, work: Promise<T>): Promise<T> {
  let over = false;
  const end = (): void => {
    over = true;
  };
  work.then(end, end);
  while (!over) {
    clock.advance(1000);
    await setImmediate();
  }
  return await work;
}

it('S5: synchronous names take effect while new settings are still being validated', async () => {
  const { places, configuration, parts, conf, gate } = scene();
  configuration.settings = settings({ parameters: { work_mem: '5MB' } });
  await configuration.write({ role: 'primary' });
  hang(gate);
  const parameters = { work_mem: 'lots', log_min_messages: 'info' };
  configuration.settings = settings({ parameters });
  const applied = applySettings(parts);
  await vi.waitFor(() => expect(existsSync(`${places.conf}.check`)).toBe(true), 20_000);
  server.ask = async () => [{ names: conf('synchronous_standby_names'), flushed: '0/10' }];
  await setSynchronousNames(parts, '"n2"', 5000);
  expect(conf('synchronous_standby_names')).toBe('"n2"');
  // An invalid setting would make PostgreSQL reject the names too.
  expect([conf('work_mem'), conf('log_min_messages')]).toEqual(['5MB', null]);
  letGo();
  await applied;
  expect([conf('work_mem'), conf('log_min_messages')]).toEqual(['5MB', 'info']);
  expect(conf('synchronous_standby_names')).toBe('"n2"');
});

it('S5: the first synchronous names need a checkpoint, even after an unrelated reload', async () => {
  const { configuration, parts, conf } = scene();
  configuration.settings = settings({});
  await configuration.write({ role: 'primary' });
  const asked: string[] = [];
  server.ask = async (text) => {
    asked.push(text);
    // The query is answered after the write.
    await vi.waitFor(() => expect(conf('synchronous_standby_names')).toBe('"n2"'), 20_000);
    return [{ names: '"n2"', flushed: '0/10' }];
  };
  await setSynchronousNames(parts, '"n2"', 5000);
  expect(asked).toContain('CHECKPOINT');
  asked.length = 0;
  await setSynchronousNames(parts, '"n2"', 5000);
  expect(asked).not.toContain('CHECKPOINT');
});

it("a hung password file does not block a primary's files", async () => {
  const { clock, configuration, conf } = scene();
  hang(join(folder, 'pgpass'));
  const following = configuration.write({ role: 'standby', upstream }, { validateNow: false });
  await expect(inTime(clock, following)).rejects.toThrow('pgpass: no answer in 5000 ms');
  configuration.standbyNames.set('"n2"');
  await configuration.write({ role: 'primary' }, { validateNow: false });
  expect(conf('synchronous_standby_names')).toBe('"n2"');
});

it('a start times out or is cancelled even behind a hung write', async () => {
  const { clock, places, configuration, parts } = scene();
  writeFileSync(places.standbySignal, '');
  void configuration.queue.next(() => new Promise(() => undefined));
  const start = (signal: AbortSignal): Promise<void> =>
    startServer(parts, {
      ...{ as: 'primary', upstream: null, timeoutMs: 300_000 },
      progress: () => undefined,
      signal,
    });
  await expect(start(AbortSignal.abort())).rejects.toThrow('the start was cancelled');
  await expect(inTime(clock, start(new AbortController().signal))).rejects.toThrow('no answer in');
  expect(existsSync(places.standbySignal), 'S8: still a standby').toBe(true);
});

it('S1: a start that is cancelled at the last moment starts nothing', async () => {
  const { parts } = scene();
  const started = vi.fn();
  parts.postmaster.start = started;
  const abort = new AbortController();
  const start = startServer(parts, {
    ...{ as: 'primary', upstream: null, timeoutMs: 60_000 },
    progress: () => undefined,
    signal: abort.signal,
    prepare: async () => abort.abort(),
  });
  await expect(start).rejects.toThrow('the start was cancelled');
  expect(started).not.toHaveBeenCalled();
});

const self = identify(process.pid) as NonNullable<ReturnType<typeof identify>>;
const startInAMinute = (parts: Parameters<typeof startServer>[0]): Promise<void> =>
  startServer(parts, {
    ...{ as: 'primary', upstream: null, timeoutMs: 60_000 },
    progress: () => undefined,
    signal: new AbortController().signal,
  });

it('a start times out if the disk hangs once PostgreSQL runs', async () => {
  const { clock, places, parts } = scene();
  const started = vi.fn(() => {
    hang(places.postmasterPid);
    return { identity: self, exited: new Promise<never>(() => undefined) };
  });
  parts.postmaster.start = started;
  const start = startInAMinute(parts);
  await vi.waitFor(() => expect(started).toHaveBeenCalled(), 20_000);
  await expect(inTime(clock, start)).rejects.toThrow('is still starting');
});

it("a start reports why the daemon's login is rejected", async () => {
  const { clock, parts } = scene();
  const started = vi.fn(() => ({ identity: self, exited: new Promise<never>(() => undefined) }));
  parts.postmaster.start = started;
  const why = 'no pg_hba.conf entry for host "127.0.0.1"';
  parts.session.connect = () => Promise.reject(Object.assign(new Error(why), { code: '28000' }));
  const start = startInAMinute(parts);
  await vi.waitFor(() => expect(started).toHaveBeenCalled(), 20_000);
  await expect(inTime(clock, start)).rejects.toThrow(
    `PostgreSQL still rejects the daemon's login after 60000 ms: ${why}`,
  );
});

describe('a start beside a server that an operator starts at the same moment', () => {
  const begun = { kind: 'alive', pid: process.pid, startTicks: 1, adopted: true } as const;
  /** @param looks how many checks find no server yet */
  const start = (parts: Parts, looks: number): Promise<void> => {
    const look = vi.spyOn(parts.postmaster, 'find').mockResolvedValue(begun);
    for (let each = 0; each < looks; each++) look.mockResolvedValueOnce({ kind: 'none' });
    return startServer(parts, {
      ...{ as: 'primary', upstream: null, timeoutMs: 300_000 },
      progress: () => undefined,
      signal: new AbortController().signal,
    });
  };

  it('leaves its postmaster.pid alone', async () => {
    const { places, parts } = scene();
    writeFileSync(places.postmasterPid, `${process.pid}\n`);
    await expect(start(parts, 1)).rejects.toThrow(NotBegun);
    expect(existsSync(places.postmasterPid)).toBe(true);
  });

  it('does not count as failed if PostgreSQL detects the other server first', async () => {
    const { parts } = scene();
    const ended = Promise.resolve({ code: 1, signal: null });
    const identity = { pid: process.pid, startTicks: -1 };
    parts.postmaster.start = () => ({ identity, exited: ended });
    // One check at the beginning, and one during the search for orphaned processes.
    await expect(start(parts, 2)).rejects.toThrow(NotBegun);
  });
});

describe('a setting that the file has already', () => {
  const lots = settings({ parameters: { work_mem: 'lots', log_min_messages: 'info' } });
  const inForce = "work_mem = 'lots'\nlog_min_messages = 'info'\n";

  it('is validated after a clone, whose source may support more settings', async () => {
    const { places, configuration, conf } = scene();
    configuration.settings = lots;
    writeFileSync(places.conf, inForce);
    await configuration.restoreCopies();
    await configuration.write({ role: 'standby', upstream: null });
    expect([conf('work_mem'), conf('log_min_messages')]).toEqual([null, 'info']);
  });

  it('is validated after a failed start, as after an upgrade', async () => {
    const { places, configuration, parts, conf } = scene();
    configuration.settings = lots;
    writeFileSync(places.conf, inForce);
    const identity = { pid: process.pid, startTicks: -1 };
    const exited = Promise.resolve({ code: 1, signal: null });
    parts.postmaster.start = () => ({ identity, exited });
    const start = (): Promise<void> =>
      startServer(parts, {
        ...{ as: 'primary', upstream: null, timeoutMs: 300_000 },
        progress: () => undefined,
        signal: new AbortController().signal,
      });
    await expect(start()).rejects.toThrow('PostgreSQL exited during startup');
    await expect(start()).rejects.toThrow('PostgreSQL exited during startup');
    expect([conf('work_mem'), conf('log_min_messages')]).toEqual([null, 'info']);
  });
});

it('an omitted setting returns at a reload once PostgreSQL accepts it', async () => {
  const { configuration, parts, conf } = scene();
  const wanted = settings({ parameters: { work_mem: 'lots' } });
  configuration.settings = wanted;
  await configuration.write({ role: 'primary' });
  expect(conf('work_mem')).toBeNull();
  writeFileSync(join(folder, 'postgres'), '#!/bin/sh\n', { mode: 0o755 });
  configuration.forgetValidation();
  configuration.settings = structuredClone(wanted);
  await applySettings(parts);
  expect(conf('work_mem')).toBe('lots');
});

it('an invalid setting name does not invalidate the whole file', async () => {
  const { configuration, conf, places } = scene();
  const wrong = {
    ...{ 'log-min-messages': 'info', 'log min messages': 'info', 'a.b.c': '1' },
    ...{ include_dir: 'conf.d', data_directory: '/srv/another' },
  };
  configuration.settings = settings({
    parameters: { ...wrong, log_min_messages: 'info', 'pgaudit.log': 'ddl' },
    recoveryConf: { ...wrong, restore_command: 'true' },
    byRole: {
      primary: { parameters: wrong, pgHba: null, pgIdent: null },
      replica: { parameters: wrong, pgHba: null, pgIdent: null },
    },
  });
  await configuration.write({ role: 'standby', upstream: null });
  const text = readFileSync(places.conf, 'utf8');
  for (const name of Object.keys(wrong)) expect(text).not.toContain(name);
  expect(['log_min_messages', 'pgaudit.log', 'restore_command'].map(conf)).toEqual([
    ...['info', 'ddl', expect.stringContaining("'true'")],
  ]);
});

it('S7: overrides a data_directory that came from another machine', async () => {
  const { configuration, conf, places } = scene();
  configuration.settings = settings({});
  const written = async (named: string) => {
    writeFileSync(places.baseConf, named && `data_directory = '${named}'\n`);
    await configuration.write({ role: 'primary' });
    return conf('data_directory');
  };
  // An equivalent path with different text would cause a pending restart.
  for (const same of ['', `${places.dataDir}/`]) expect(await written(same)).toBeNull();
  expect(await written('/var/lib/postgresql/15/main')).toBe(places.dataDir);
});

it('logs ALTER SYSTEM overrides, but not commands, which may contain credentials', async () => {
  const { configuration, places, said } = scene();
  const archive = (key: string): string => `AWS_SECRET_ACCESS_KEY=${key} wal-g wal-push %p`;
  const auto = `work_mem = '9MB'\narchive_command = '${archive('old')}'\n`;
  writeFileSync(join(places.dataDir, 'postgresql.auto.conf'), auto);
  const parameters = { work_mem: '5MB', archive_command: archive('new') };
  configuration.settings = settings({ parameters });
  await configuration.write({ role: 'primary' });
  expect(said.filter((text) => text.includes('overrides'))).toEqual([
    expect.stringContaining("work_mem: '9MB' in postgresql.auto.conf overrides '5MB'"),
    expect.stringContaining('archive_command: the value in postgresql.auto.conf overrides'),
  ]);
  expect(said.join()).not.toContain('AWS_SECRET_ACCESS_KEY');
});

it('S7: does not start beside a starting or stopping server whose processes are invisible', async () => {
  const { places, parts } = scene();
  // Containers that share files have the same low pids.
  writeFileSync(places.postmasterPid, '1\n');
  const answer = Object.assign(new Error('the database system is starting up'), { code: '57P03' });
  parts.session.connect = async () => Promise.reject(answer);
  const started = vi.fn(() => {
    throw new Error('started');
  });
  parts.postmaster.start = started;
  const start = startServer(parts, {
    ...{ as: 'primary', upstream: null, timeoutMs: 300_000 },
    progress: () => undefined,
    signal: new AbortController().signal,
  });
  await expect(start).rejects.toThrow('not visible to the daemon');
  expect([existsSync(places.postmasterPid), started.mock.calls.length]).toEqual([true, 0]);
});

it("writes pg_hba rules, including a role's, when hba_file names the default file", async () => {
  const { places, configuration, conf } = scene();
  const parameters = { hba_file: places.hba };
  const own = { parameters, pgHba: ['local all all md5'], pgIdent: null };
  const byRole = { primary: own, replica: { ...own, pgHba: null } };
  configuration.settings = settings({ parameters, pgHba: ['local all all peer'], byRole });
  await configuration.write({ role: 'standby', upstream: null }, { validateNow: false });
  expect(readFileSync(places.hba, 'utf8')).toContain('local all all peer');
  await configuration.write({ role: 'primary' }, { validateNow: false });
  expect(readFileSync(places.hba, 'utf8')).toContain('local all all md5');
  expect([conf('hba_file'), configuration.hba]).toEqual([places.hba, places.hba]);
});
