import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { endianness, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, describe, expect, test } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import type { Places } from '../../../src/postgres/options.ts';
import { type ControlData, parseControlData } from '../../../src/postgres/wal/controlfile.ts';
import {
  formatHistory,
  parseHistory,
  readHistory,
  removeStubs,
  writeStubs,
} from '../../../src/postgres/wal/history.ts';
import { findWalEnd, lastRecord } from '../../../src/postgres/wal/wal-end.ts';
import {
  recordEnd,
  segmentName,
  shutdownCheckpointEnd,
} from '../../../src/postgres/wal/wal-math.ts';
import { fc } from '../../e2e/fuzz/draws.ts';

const SEGMENT = 16 * 1024 * 1024;
const PAGE = 8192;

describe('positions', () => {
  const checkpointEnd = (checkpointLsn: number, controlVersion = 1800): number =>
    shutdownCheckpointEnd({ controlVersion, checkpointLsn, walSegmentSize: SEGMENT });

  test('the checkpoint of PostgreSQL 19 is longer', () => {
    expect(checkpointEnd(0x3000028, 1905)).toBe(0x3000028 + 128);
  });

  test('a record within its page', () => {
    expect(checkpointEnd(0x3000028)).toBe(0x3000028 + 120);
  });

  test('a record that fills its page ends where the next page begins', () => {
    expect(checkpointEnd(2 * PAGE - 120)).toBe(2 * PAGE);
  });

  test('a record that crosses a page has its header in it, a longer one at a segment', () => {
    expect(checkpointEnd(2 * PAGE - 112)).toBe(2 * PAGE - 112 + 120 + 24);
    expect(checkpointEnd(SEGMENT - 112)).toBe(SEGMENT - 112 + 120 + 40);
  });

  /** Byte by byte: skip headers, take the record's bytes, round up. */
  function slowEnd(start: number, length: number): number {
    let position = start;
    for (let left = Math.ceil(length / 8) * 8; left > 0; left--) {
      if (position % PAGE === 0) position += position % SEGMENT === 0 ? 40 : 24;
      position++;
    }
    return position;
  }

  test('any record ends where counting its bytes ends', async () => {
    const start = fc
      .tuple(fc.integer({ min: 0, max: 4095 }), fc.integer({ min: 5, max: 1023 }))
      .map(([page, slot]) => page * PAGE + slot * 8);
    await fc.assert(
      fc.property(start, fc.integer({ min: 24, max: 40_000 }), (from, length) => {
        expect(recordEnd(from, length, SEGMENT)).toBe(slowEnd(from, length));
      }),
    );
  });

  test('names of segments', () => {
    expect(segmentName(1, 0x3000028, SEGMENT)).toBe('000000010000000000000003');
    expect(segmentName(26, 0x1_ff00_0000, SEGMENT)).toBe('0000001A00000001000000FF');
    expect(segmentName(1, 0x1_4000_0000, 1024 * 1024 * 1024)).toBe('000000010000000100000001');
  });

  test('the last record of pg_waldump', () => {
    const text =
      'rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/03000028, prev 0/02000100, desc: X\n' +
      'rmgr: Heap        len (rec/tot):     54/  8150, tx:        731, lsn: 0/030000A0, prev 0/03000028, desc: Y\n';
    expect(lastRecord(text)).toEqual({ lsn: 0x30000a0, length: 8150 });
    expect(lastRecord('')).toBeNull();
  });
});

describe('histories', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-history.'));
  const places = { dataDir: folder, wal: folder };
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  beforeEach(() => {
    for (const name of readdirSync(folder)) rmSync(join(folder, name));
  });
  const real = (timeline: number, text: string): void =>
    writeFileSync(
      join(folder, `${timeline.toString(16).toUpperCase().padStart(8, '0')}.history`),
      text,
    );
  const names = (): string[] => readdirSync(folder).sort();

  test('are read as PostgreSQL writes them', () => {
    expect(parseHistory('1\t0/3000060\tno recovery target specified\n\n2\t1/A0\tx\n')).toEqual([
      { timeline: 1, switchLsn: 0x3000060, reason: 'no recovery target specified' },
      { timeline: 2, switchLsn: 0x1_0000_00a0, reason: 'x' },
    ]);
    expect(parseHistory('# comment\n1 0/0\n')).toEqual([{ timeline: 1, switchLsn: 0, reason: '' }]);
  });

  test('are refused if invalid', () => {
    expect(() => parseHistory('one\t0/0\tx')).toThrow('invalid line');
    expect(() => parseHistory('2\t0/1\tx\n1\t0/2\ty')).toThrow('goes back');
  });

  test('any ancestry comes back', async () => {
    const entry = fc.record({
      timeline: fc.integer({ min: 1, max: 1000 }),
      switchLsn: fc.maxSafeNat(),
      reason: fc.constantFrom('no recovery target specified', ''),
    });
    const ancestry = fc.uniqueArray(entry, { selector: ({ timeline }) => timeline });
    await fc.assert(
      fc.property(ancestry, (entries) => {
        entries.sort((a, b) => a.timeline - b.timeline);
        expect(parseHistory(formatHistory(entries))).toEqual(entries);
      }),
    );
  });

  test('the first timeline has none; another that is missing is an error', async () => {
    expect(await readHistory(folder, 1)).toEqual({ entries: [], writtenAt: null });
    await expect(readHistory(folder, 2)).rejects.toThrow('00000002.history');
  });

  test('stubs fill the numbers below the reservation, with the ancestry of the current timeline (S6)', async () => {
    real(3, '1\t0/1000\tx\n');
    expect(await writeStubs(places, 3, 0x5000, 6)).toEqual([2, 4, 5]);
    expect(names()).toEqual([2, 3, 4, 5].map((number) => `0000000${number}.history`));
    expect((await readHistory(folder, 5)).entries).toMatchObject([
      { timeline: 1, switchLsn: 0x1000 },
      { timeline: 3, switchLsn: 0x4fff },
    ]);
    expect((await readHistory(folder, 2)).entries).toMatchObject([{ timeline: 1, switchLsn: 1 }]);
  });

  test("a missing ancestor's history is written as it was", async () => {
    real(3, '1\t0/1000\tx\n\n2\t0/2000\ty\n');
    expect(await writeStubs(places, 3, 0x5000, 4)).toEqual([2]);
    expect((await readHistory(folder, 2)).entries).toEqual([
      { timeline: 1, switchLsn: 0x1000, reason: 'x' },
    ]);
  });

  test('no stub is needed for the next number, and no file is overwritten', async () => {
    expect(await writeStubs(places, 1, 0x5000, 2)).toEqual([]);
    real(2, 'kept');
    expect(await writeStubs(places, 1, 0x5000, 4)).toEqual([3]);
    expect(readFileSync(join(folder, '00000002.history'), 'utf8')).toBe('kept');
  });

  test('a reservation that is taken or too low is refused', async () => {
    await expect(writeStubs(places, 3, 0, 3)).rejects.toThrow('already on 3');
    real(5, '1\t0/1000\tx\n');
    await expect(writeStubs(places, 1, 0, 5)).rejects.toThrow('00000005.history');
  });

  test('a reservation that is too far ahead is refused before anything is written', async () => {
    const far = writeStubs(places, 1, 0x5000, 2_000_000_000);
    await expect(far).rejects.toThrow('more than 1000 timelines');
    await expect(writeStubs(places, 1, 0x5000, 1003)).rejects.toThrow('more than 1000');
    expect(names()).toEqual([]);
    expect(await writeStubs(places, 1, 0x5000, 1002)).toHaveLength(1000);
    expect(names()).toHaveLength(1000);
  });

  test('a cluster of many timelines can still be promoted, with the nearest histories', async () => {
    real(500_000_000, '1\t0/1000\tx\n');
    const written = await writeStubs(places, 500_000_000, 0x5000, 500_000_002);
    expect(written).toHaveLength(1001);
    expect([written[0], written.at(-1)]).toEqual([499_999_000, 500_000_001]);
  });

  test('stubs of a promotion that never happened go; those below a real history stay (D51)', async () => {
    await writeStubs(places, 1, 0x5000, 4);
    expect(await removeStubs(folder, 1)).toEqual([2, 3]);
    expect(names()).toEqual([]);
    await writeStubs(places, 1, 0x5000, 4);
    real(4, '1\t0/5000\tpromoted\n');
    expect(await removeStubs(folder, 1)).toEqual([]);
    rmSync(join(folder, '00000003.history'));
    expect(await removeStubs(folder, 1)).toEqual([2]);
    expect(names()).toEqual(['00000004.history']);
  });
});

test('pg_controldata', () => {
  const text = `pg_control version number:            1300
Database system identifier:           7412345678901234567
Database cluster state:               shut down in recovery
Latest checkpoint location:           1/3000060
Latest checkpoint's REDO location:    1/3000028
Latest checkpoint's TimeLineID:       3
Minimum recovery ending location:     1/3000110
Min recovery ending loc's timeline:   4
Backup start location:                1/2000028
wal_log_hints setting:                on
max_connections setting:              60
max_worker_processes setting:         8
max_wal_senders setting:              10
max_prepared_xacts setting:           0
max_locks_per_xact setting:           64
Bytes per WAL segment:                16777216
Data page checksum version:           0
`;
  expect(parseControlData(text)).toEqual({
    systemIdentifier: '7412345678901234567',
    state: 'shut down in recovery',
    timeline: 3,
    checkpointLsn: 0x1_0300_0060,
    redoLsn: 0x1_0300_0028,
    minRecoveryEndLsn: 0x1_0300_0110,
    minRecoveryEndTimeline: 4,
    dataChecksums: false,
    walLogHints: true,
    required: {
      max_connections: 60,
      max_worker_processes: 8,
      max_wal_senders: 10,
      max_prepared_transactions: 0,
      max_locks_per_transaction: 64,
    },
    controlVersion: 1300,
    walSegmentSize: SEGMENT,
    backupStartLsn: 0x1_0200_0028,
  });
  expect(parseControlData(text.replace('shut down in recovery', 'asleep')).state).toBe(
    'unrecognized',
  );
  expect(() => parseControlData('')).toThrow('pg_controldata lacks');
});

describe('the end of the WAL after a crash', () => {
  const SMALL = 1024 * 1024;
  const folder = mkdtempSync(join(tmpdir(), 'tenure-walend.'));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  /** Only the first page's header counts here. */
  const segment = (number: number, content: number, timeline = 1): void => {
    const page = Buffer.alloc(64);
    const words = endianness() === 'LE' ? ('LE' as const) : ('BE' as const);
    page[`writeUInt32${words}`](timeline, 4);
    page[`writeBigUInt64${words}`](BigInt(content * SMALL), 8);
    writeFileSync(join(folder, segmentName(1, number * SMALL, SMALL)), page);
  };

  test('only the last segment that was written is read, however many there are', async () => {
    for (let number = 1; number <= 200; number++) segment(number, number);
    // Renamed for later, prepared, or left by another timeline.
    for (let number = 201; number <= 230; number++) segment(number, number - 200);
    for (let number = 231; number <= 240; number++) segment(number, 0);
    for (let number = 241; number <= 250; number++) segment(number, number, 7);
    const waldump = join(folder, 'pg_waldump');
    // It finds no record that begins in segment 200, which has the end of a long one.
    writeFileSync(
      waldump,
      `#!/bin/sh
echo "$*" >> ${folder}/calls
case "$*" in
*--start=0/C800000*) echo 'could not find a valid record after 0/C800000' >&2; exit 1;;
*--limit=1*) echo 'rmgr: XLOG len (rec/tot): 114/   114, tx: 0, lsn: 0/0C700028, prev 0/0C700000';;
*) echo 'error in WAL record at 0/C700028: invalid record length' >&2; exit 1;;
esac
`,
      { mode: 0o755 },
    );
    const end = await findWalEnd({
      places: { wal: folder } as Places,
      control: {
        state: 'in production',
        timeline: 1,
        checkpointLsn: SMALL + 40,
        minRecoveryEndLsn: 0,
        walSegmentSize: SMALL,
      } as ControlData,
      waldump,
      clock: new RealClock(),
      timeoutMs: 20_000,
    });
    expect(end).toEqual({ timeline: 1, lsn: 0xc700028 + 120 });
    const calls = readFileSync(join(folder, 'calls'), 'utf8');
    const starts = [...calls.matchAll(/--start=(\S+)/g)].map(([, start]) => start);
    expect(starts).toEqual(['0/C800000', '0/C700000', '0/C700028']);
  });

  test('data that are newer than all WAL beside them, as pg_rewind leaves them, end where pg_control says', async () => {
    const lsn = 300 * SMALL + 0x1234;
    const end = await findWalEnd({
      places: { wal: folder } as Places,
      control: {
        state: 'in archive recovery',
        timeline: 1,
        checkpointLsn: SMALL + 40,
        minRecoveryEndLsn: lsn,
        minRecoveryEndTimeline: 1,
        walSegmentSize: SMALL,
      } as ControlData,
      waldump: '/bin/false',
      clock: new RealClock(),
      timeoutMs: 20_000,
    });
    expect(end).toEqual({ timeline: 1, lsn });
  });

  test('a copy that came without its WAL, and was never started, ends at its checkpoint', async () => {
    const copy = join(folder, 'copy');
    const search = {
      places: { wal: join(copy, 'pg_wal'), dataDir: copy } as Places,
      control: {
        state: 'in production',
        timeline: 1,
        checkpointLsn: 7 * SMALL + 40,
        minRecoveryEndLsn: 0,
        walSegmentSize: SMALL,
      } as ControlData,
      waldump: '/bin/false',
      clock: new RealClock(),
      timeoutMs: 20_000,
    };
    mkdirSync(search.places.wal, { recursive: true });
    await expect(findWalEnd(search)).rejects.toThrow('cannot find the end of the WAL');
    writeFileSync(join(copy, 'backup_label'), '');
    expect(await findWalEnd(search)).toEqual({ timeline: 1, lsn: search.control.checkpointLsn });
  });
});
