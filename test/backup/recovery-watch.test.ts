/** When the primary publishes a fault of the archive. It is on timeline 4, and its own archiver is idle. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { readCatalog } from '../../src/backup/catalog.ts';
import { withMissingBackups } from '../../src/backup/missing-backups.ts';
import { readArchiver } from '../../src/backup/primary-archiver.ts';
import { RecoveryWatch, type WatchOptions } from '../../src/backup/recovery-watch.ts';
import type { Gap } from '../../src/backup/restore-window.ts';
import { dueJob } from '../../src/backup/schedule.ts';
import { initialState } from '../../src/backup/state.ts';
import { surveyArchive } from '../../src/backup/survey.ts';
import { readSystemIdentifier } from '../../src/postgres/wal/controlbytes.ts';
import { segmentName } from '../../src/postgres/wal/wal-math.ts';
import { SCHEDULE } from './fixtures.ts';

vi.mock('../../src/backup/catalog.ts', { spy: true });
vi.mock('../../src/backup/missing-backups.ts', { spy: true });
vi.mock('../../src/backup/primary-archiver.ts', { spy: true });
vi.mock('../../src/backup/survey.ts', { spy: true });
vi.mock('../../src/postgres/wal/controlbytes.ts', { spy: true });

const SIZE = 2 ** 24;
const NO_HISTORY = new Error("unable to open missing file '00000004.history' for read");

const gap = (timeline: number, from = 1, isDamaged = false): Gap[] => [
  {
    first: segmentName(timeline, from * SIZE, SIZE),
    last: segmentName(timeline, 200 * SIZE, SIZE),
    isDamaged,
  },
];

type Repository = (seconds: number) => Gap[] | Error;

async function firstState(repository: Repository, backups: object[] = []) {
  const dataDir = mkdtempSync(join(tmpdir(), 'tenure-watch-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  mkdirSync(join(dataDir, 'pg_wal/archive_status'), { recursive: true });
  let seconds = 0;
  vi.mocked(readArchiver).mockResolvedValue({ timeline: 4, segment: null } as never);
  vi.mocked(readSystemIdentifier).mockResolvedValue('1');
  vi.mocked(readCatalog).mockResolvedValue({
    systemIdentifier: 1,
    backups,
    archive: null,
  } as never);
  vi.mocked(withMissingBackups).mockImplementation(async (_task, _tool, catalog) => catalog);
  vi.mocked(surveyArchive).mockImplementation(async () => {
    const gaps = repository(seconds);
    if (gaps instanceof Error) throw gaps;
    return { gaps, windows: [], reach: new Map(), segments: new Map(), isComplete: false };
  });
  const stop = new AbortController();
  let state = { recovery: { faults: [] as { kind: string }[] } };
  const options = {
    clock: {
      now: () => seconds * 1000,
      wall: () => new Date(0),
      wait: async () => {
        if (!stop.signal.aborted && ++seconds > 700) stop.abort();
      },
    },
    log: () => {},
    key: {
      update: async (change: (before: typeof state) => typeof state) => {
        state = change(state);
        stop.abort();
      },
    },
    config: () => ({ postgresql: { data_dir: dataDir } }),
    tool: async () => ({}),
    snapshot: () => ({
      name: 'n1',
      role: 'primary',
      state: 'running',
      cluster: { leader: { name: 'n1' } },
    }),
    status: () => state,
  };
  await new RecoveryWatch(options as unknown as WatchOptions, stop.signal).run();
  return { state, seconds };
}

async function firstReport(repository: Repository): Promise<string> {
  const { state, seconds } = await firstState(repository);
  return `${state.recovery.faults[0]?.kind ?? 'no fault'} after ${seconds} s`;
}

it('asks for a backup after those of another history, even if the state does not know them yet', async () => {
  const left = { label: 'F', at: 5000, hasPageErrors: false, damage: null };
  const { state } = await firstState(() => [], [left]);
  const inspected = { ...initialState(0), ...(state as object), newest: left };
  expect(dueJob(inspected, { ...SCHEDULE, full: 0, incremental: 0, verify: 0 }, 6000)).toBe('full');
});

it.each<[string, string, Repository]>([
  ['a gap that the former primary fills', 'no fault after 15 s', (s) => (s < 2 ? gap(3) : [])],
  ['a backlog that shrinks', 'no fault after 90 s', (s) => (s < 90 ? gap(3, s) : [])],
  ['a gap that stays', 'wal-gap after 45 s', () => gap(3)],
  ['a gap in its own timeline', 'wal-gap after 0 s', () => gap(4)],
  ['a damaged file', 'wal-gap after 0 s', () => gap(3, 1, true)],
  ['a late history file', 'no fault after 15 s', (s) => (s < 2 ? NO_HISTORY : [])],
  ['a lost history file', 'unreadable after 45 s', () => NO_HISTORY],
  ['another error', 'unreadable after 0 s', () => new Error('permission denied')],
])('%s: %s', async (_name, expected, repository) => {
  expect(await firstReport(repository)).toBe(expected);
});
