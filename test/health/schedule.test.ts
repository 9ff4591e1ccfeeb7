/** When a daemon collects its diagnostics. */
import { expect, it } from 'vitest';
import { Schedule, type Situation } from '../../src/health/schedule.ts';
import type { TrackedFinding } from '../../src/protocol/health.ts';
import { type Changes, diagnostics, factsWith, known, login } from '../ctl/doctor/facts.ts';

function statusWith(changes?: Changes): Situation['status'] {
  const { status } = factsWith(changes);
  if (!status.known) throw new Error('a daemon always has a status');
  return status.value;
}

/** The seconds at which it collects. */
function collections(
  seconds: number,
  at: (second: number) => Partial<Situation>,
  found = diagnostics('n1'),
) {
  const [schedule, status] = [new Schedule(), statusWith()];
  const times = { all: [] as number[], logins: [] as number[], etcd: [] as number[] };
  for (let second = 0; second < seconds; second += 5) {
    const now = second * 1000;
    const next = schedule.next({
      at: now,
      now,
      status,
      configuration: '',
      open: [],
      suspected: [],
      ...at(second),
    });
    if (next === null || next === 'soon') continue;
    schedule.collected(now, found, next);
    times.all.push(second);
    if (next.logins) times.logins.push(second);
    if (next.etcd) times.etcd.push(second);
  }
  return times;
}

const open = (id: string) => () => ({
  open: [{ id, costly: true, since: new Date(0).toISOString() } as TrackedFinding],
});

it('collects once settled, after a change of the configuration, and otherwise rarely', () => {
  expect(collections(1100, (second) => ({ configuration: `${second >= 100}` })).all).toEqual([
    15, 105, 1005,
  ]);
  expect(collections(1000, open('api.no-password')).all).toEqual([15, 915]);
});

it('tries the logins when a standby stops streaming', () => {
  const faults = [{ id: 'failover.not-streaming', member: 'n2', text: '' }];
  const status = statusWith({ status: { faults } });
  expect(collections(200, (second) => (second < 100 ? {} : { status })).logins).toEqual([15, 105]);
});

it('collects when SQL has changed a role or a setting on the primary', () => {
  const status = statusWith({ primary: { resources: { limits: { settingsStamp: 'new' } } } });
  expect(collections(200, (second) => (second < 100 ? {} : { status })).logins).toEqual([15, 105]);
});

it.each<Changes>([
  { status: { state: 'failover_in_progress' } },
  { status: { procedure: { running: true } } },
  { status: { upgrade: { phase: 'converting' } } },
  { status: { etcd: { reachable: false } } },
  { primary: { server: null } },
])('waits for the end of %j', (changes) => {
  expect(
    collections(200, (second) => (second < 100 ? { status: statusWith(changes) } : {})).all,
  ).toEqual([115]);
});

it('collects often for a new finding, but repeats a rejected login only hourly in the end', () => {
  const rejected = { ...diagnostics('n1'), logins: known([login({ outcome: 'hba' })]) };
  const { all, logins } = collections(4 * 3600, open('hba.replication-rejected'), rejected);
  expect(all.slice(0, 4)).toEqual([15, 45, 75, 105]);
  expect(logins.filter((second) => second > 2 * 3600)).toHaveLength(2);
});

it('measures etcd more often only for its own findings, a change or a doubtful measurement', () => {
  const other = open('hba.replication-rejected');
  expect(collections(1000, other).etcd).toEqual([15, 915]);
  const changed = (second: number) => ({ ...other(), configuration: `${second >= 100}` });
  expect(collections(200, changed).etcd).toEqual([15, 105]);
  for (const id of ['etcd.slow', 'certificates.expiring'])
    expect(collections(100, open(id)).etcd).toEqual([15, 45, 75]);
  const overloaded = { ...diagnostics('n1'), overloaded: true };
  expect(collections(100, other, overloaded).etcd).toEqual([15, 45, 75]);
});
