/** Only one daemon runs per node (field D3): a healthy previous one stays, and any other is killed. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { identify, isAlive, type ProcessIdentity, readProcess } from '../../src/base/proc.ts';
import { recordDaemon, replacePreviousDaemon } from '../../src/daemon/previous-daemon.ts';
import { waitFor } from '../support/lab/wait.ts';

const API = 'http://127.0.0.1:8008/patroni';
const clock = new RealClock();
let folder: string;
let other: ChildProcess;
let daemon: ProcessIdentity;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-earlier.'));
  other = spawn('sleep', ['600'], { stdio: 'ignore' });
  daemon = await waitFor('a process', 5000, () => identify(other.pid ?? 0) ?? undefined);
});
afterEach(() => {
  other.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

const record = (text: string): void => writeFileSync(join(folder, 'daemon.json'), text);
const recordOf = (change: object = {}): void =>
  record(
    JSON.stringify({ pid: daemon.pid, startTicks: daemon.startTicks, apiUrl: API, ...change }),
  );
const look = async (answers: boolean): Promise<string> =>
  (await replacePreviousDaemon(folder, clock, { liveness: async (url) => answers && url === API }))
    .kind;

describe('the previous daemon', () => {
  it('keeps its place while it answers', async () => {
    recordOf();
    expect(await look(true)).toBe('healthy');
    expect(isAlive(daemon)).toBe(true);
  });

  it('is killed when it does not answer', async () => {
    recordOf();
    expect(await look(false)).toBe('ended');
    expect(isAlive(daemon)).toBe(false);
  });

  it('is killed when it is frozen, although its port accepts connections', async () => {
    recordOf();
    other.kill('SIGSTOP');
    await waitFor('it to be stopped', 5000, () => readProcess(daemon.pid)?.state === 'T');
    expect(await look(true)).toBe('ended');
    expect(isAlive(daemon)).toBe(false);
  });

  it('is not taken for another process that has its pid now', async () => {
    recordOf({ startTicks: daemon.startTicks + 1 });
    expect(await look(false)).toBe('none');
    expect(isAlive(daemon)).toBe(true);
  });

  it.each(['', '{}', '{"pid":0}', 'null'])('is not found when the record is %j', async (text) => {
    record(text);
    expect(await look(false)).toBe('none');
  });

  it('is not found without a record, and is never this process', async () => {
    expect(await look(false)).toBe('none');
    await recordDaemon(folder, API);
    expect(JSON.parse(readFileSync(join(folder, 'daemon.json'), 'utf8'))).toEqual({
      ...identify(process.pid),
      apiUrl: API,
    });
    expect(await look(false)).toBe('none');
  });
});
