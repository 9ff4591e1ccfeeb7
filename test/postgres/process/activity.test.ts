/** What counts as progress of a process, on a /proc that the test writes. */
import { beforeEach, expect, it, vi } from 'vitest';
import { activityOf } from '../../../src/postgres/process/activity.ts';

const proc = vi.hoisted(() => new Map<string, string>());
vi.mock('node:fs', () => ({
  readFileSync: (path: string) => proc.get(path.slice('/proc/'.length)) ?? '',
  readdirSync: () => ['2', '5'],
}));
beforeEach(() => proc.clear());

const IDLE = { state: 'S', ticks: 0, wakeups: 0, data: 0, other: 0, wchan: '', call: '306 0x5 0' };
type Sample = Partial<typeof IDLE>;

function mark(sample: Sample): unknown {
  const { state, ticks, wakeups, data, other, wchan, call } = { ...IDLE, ...sample };
  proc.set('7/stat', `7 (a b) ${state} 1 7 7 0 -1 0 0 0 0 0 ${ticks} 0 0 0`);
  proc.set('7/status', `voluntary_ctxt_switches:\t${wakeups}\n`);
  proc.set('7/wchan', wchan);
  proc.set('7/syscall', call);
  proc.set('7/fdinfo/2', 'mnt_id:\t20\n');
  proc.set('7/fdinfo/5', 'mnt_id:\t21\n');
  proc.set('7/mountinfo', '20 1 8:0 / / rw\n21 20 8:16 / /data rw\n');
  proc.set('diskstats', `   8  0 sda 0 0 0 0 ${other} 0\n   8 16 sdb 0 0 0 0 ${data} 0\n`);
  return activityOf([{ pid: 7 }]);
}

it.each<[string, boolean, Sample, Sample]>([
  ['computing', true, { state: 'R' }, { ticks: 100 }],
  ['an fsync whose pages reach the disk', true, { state: 'D' }, { wakeups: 9 }],
  ['a syncfs on a working disk', true, { state: 'D' }, { data: 9 }],
  ['the same with the system call hidden', true, { state: 'D', call: '' }, { data: 9 }],
  ['a hung disk beside a busy one', false, { state: 'D', call: '' }, { other: 9 }],
  [
    'throttling on a hung disk',
    false,
    { state: 'D', wchan: 'balance_dirty_pages' },
    { wakeups: 9 },
  ],
  ['idle polling beside a busy disk', false, {}, { ticks: 6, wakeups: 6000, data: 9 }],
])('%s is progress: %s', (_what, expected, before, change) => {
  expect(mark(before) !== mark({ ...before, ...change })).toBe(expected);
});
