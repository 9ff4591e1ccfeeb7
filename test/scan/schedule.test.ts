import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { ScanResult } from '../../src/protocol/scan.ts';
import { isDue, ScanSchedule } from '../../src/scan/schedule.ts';
import { ManualClock } from '../store/manual-clock.ts';

const HOUR = 3_600_000;
const WEEK = 168 * HOUR;

it.each([
  ['before the week is over', WEEK - 1, 0, 0, 0, false],
  ['after a week', WEEK, 0, 0, 0, true],
  ['earlier on a later member', WEEK - 2 * HOUR, 0, 0, 2, true],
  ['just after a failure', 2 * WEEK, 1, HOUR - 1, 0, false],
  ['an hour after a failure', 2 * WEEK, 1, HOUR, 0, true],
  ['an hour after the second failure', 2 * WEEK, 2, HOUR, 0, false],
  ['a day after many failures', 2 * WEEK, 2000, 24 * HOUR, 0, true],
])(
  'decides whether a scan is due %s',
  (_name, sinceScanMs, failures, sinceFailureMs, rank, due) => {
    expect(isDue({ sinceScanMs, failures, sinceFailureMs }, rank)).toBe(due);
  },
);

/** Jumps to the end of each wait, and never gives the right date. */
class HurriedClock extends ManualClock {
  onWait = (): void => undefined;
  override async wait(ms: number): Promise<void> {
    this.advance(ms < 60_000 ? ms : 6 * HOUR);
    this.onWait();
  }
  override wall(): Date {
    return new Date(Math.random() * 4e12);
  }
}

/** Runs a daemon for so many hours, and returns the hours at which it scanned. */
async function live(path: string, hours: number, mayScan = (_hour: number) => true) {
  const [clock, stop] = [new HurriedClock(), new AbortController()];
  const start = clock.now();
  const hour = (): number => Math.floor((clock.now() - start) / HOUR);
  const scans: number[] = [];
  const schedule: ScanSchedule = new ScanSchedule({
    clock,
    path,
    log: (_level, text) => expect.fail(text),
    rank: () => 0,
    mayScan: () => mayScan(hour()),
    scan: async () => {
      scans.push(hour());
      noted = schedule.note({ outcome: 'passed' } as ScanResult);
    },
  });
  let noted = Promise.resolve();
  clock.onWait = () => void (hour() > hours && stop.abort());
  await schedule.run(stop.signal);
  await noted;
  return scans;
}

it('counts the week across restarts, whatever the date, and waits while it may not scan', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-scan.'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'scan.json');
  expect(await live(path, 120)).toEqual([24]);
  expect(JSON.parse(readFileSync(path, 'utf8')).failures).toBe(0);
  expect(await live(path, 100)).toEqual([72]);
  expect(await live(path, 200, (hour) => hour >= 180)).toEqual([180]);
});
