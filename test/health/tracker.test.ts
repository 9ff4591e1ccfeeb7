/** When a finding counts, when maintenance explains it, and when it clears. */
import { expect, it } from 'vitest';
import { reportText } from '../../src/ctl/doctor/command.ts';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { findingKey } from '../../src/health/identity.ts';
import { Tracker } from '../../src/health/tracker.ts';
import type { OtherSite } from '../../src/protocol/other-site.ts';
import { NO_REPORT_YET } from '../../src/protocol/problem-texts.ts';
import { type Changes, endpoint, factsWith, known, login, UNKNOWN } from '../ctl/doctor/facts.ts';
import { Daemon, START } from './daemon.ts';

const EARLIER = '2030-05-31T00:00:00.000Z';
const PAUSED: Changes = { status: { paused: true } };
const DOWN = {
  standby: { server: null, state: 'unknown', stale: 'no answer' },
  status: { failoverCandidate: null, state: 'degraded' },
} satisfies Changes;
const DOWN_IDS = ['failover.no-candidate', 'failover.member-down'];
const NO_REWIND: Changes = { n2: { rewind: { value: { installed: false } } } };
const obstacle = (text: string, more: Changes['status'] = {}): Changes => ({
  status: { takeover: { afterMs: 1000, obstacle: text }, ...more },
});
const NO_TAKEOVER = obstacle('n2 runs Patroni');
const fault = (id: string, member: string | null): Changes => ({
  status: { faults: [{ id, member, text: id }] },
});
const UNREPORTED: Changes = { ...DOWN, standby: { ...DOWN.standby, stale: NO_REPORT_YET } };
const NO_LEADER: Changes = { status: { leader: null }, facts: { leader: known(null) } };
const during = (kind: string, members: string[], running = true): Changes => ({
  ...DOWN,
  status: { ...DOWN.status, procedure: { kind, title: 'Working', progress: '', members, running } },
});
const withJob = (kind: string): Changes => ({
  ...DOWN,
  standby: { ...DOWN.standby, state: 'stopped', job: { kind } },
});

it('counts a fault once it has lasted, is not ok meanwhile, and clears it at once', () => {
  const daemon = new Daemon();
  expect([daemon.sees(10, DOWN), daemon.health.level]).toEqual([[], 'unknown']);
  expect([daemon.sees(5, DOWN), daemon.health.level]).toEqual([DOWN_IDS, 'error']);
  expect(daemon.health.findings[0]?.since).toBe(START);
  expect([daemon.sees(5), daemon.health.level]).toEqual([[], 'ok']);
});

it.each<[string, Changes]>([
  ['free space', { standby: { resources: { disks: UNKNOWN } } }],
  ['age of the databases', { primary: { resources: { limits: undefined } } }],
  ['state of pg_rewind', { n2: { rewind: UNKNOWN } }],
  ['state of the slots', { standby: { server: { slots: null } } }],
])('is not ok while the %s cannot be measured', (_name, changes) => {
  const daemon = new Daemon();
  expect([daemon.sees(15, changes), daemon.health.level]).toEqual([[], 'unknown']);
});

it.each<[string, Changes]>([
  ['a restart', withJob('restart')],
  [
    'a former primary that waits for the promotion',
    {
      standby: { ...DOWN.standby, state: 'stopped' },
      status: { ...DOWN.status, state: 'failover_in_progress' },
    },
  ],
  ['a burst of writes', { status: { failoverCandidate: null } }],
])('gives %s a minute', (_name, changes) => {
  const daemon = new Daemon();
  expect(daemon.sees(55, changes)).toEqual([]);
  expect(daemon.sees(10, changes)).toContain('failover.no-candidate');
});

it('no longer misses a candidate on the only machine of a site that has become the standby site', () => {
  const { status } = factsWith();
  const members = status.known ? status.value.members.slice(0, 1) : [];
  const alone = (isPrimaryHere: boolean): Changes => ({
    status: { failoverCandidate: null, members },
    facts: { otherSite: known({ isPrimaryHere, why: null } as OtherSite) },
  });
  const daemon = new Daemon();
  expect(daemon.sees(70, alone(true))).toContain('failover.no-candidate');
  expect(daemon.sees(5, alone(false))).not.toContain('failover.no-candidate');
});

it('does not count one late answer during a restart', () => {
  const daemon = new Daemon();
  daemon.sees(20, withJob('restart'));
  expect(daemon.sees(5, DOWN)).toEqual([]);
  expect(daemon.sees(10, DOWN)).toEqual(DOWN_IDS);
});

it('counts a costly finding only after a second collection', () => {
  const daemon = new Daemon();
  expect(daemon.sees(300, NO_REWIND, { diagnosedAt: { oldest: -1, newest: -1 } })).toEqual([]);
  expect(daemon.sees(5, NO_REWIND)).toEqual(['rewind.not-installed']);
});

it.each<[string, Changes, Changes]>([
  ['rewind.not-installed', NO_REWIND, { n2: { rewind: UNKNOWN } }],
  ['archive.failing', { standby: { server: { archive: { state: 'failing' } } } }, DOWN],
  ['failover.not-streaming', { standby: { state: 'running' } }, DOWN],
  ['failover.no-candidate', DOWN, { status: { etcd: { reachable: false } } }],
  ['failover.no-candidate', DOWN, { status: { paused: true, failoverCandidate: null } }],
  ['failover.no-candidate', DOWN, UNREPORTED],
  ['failover.member-down', DOWN, UNREPORTED],
  ['failover.member-down', DOWN, { standby: { ...DOWN.standby, slow: true } }],
  ['failover.no-takeover', NO_TAKEOVER, obstacle('the cluster is paused', { paused: true })],
  ['failover.lagging', fault('failover.lagging', 'n2'), { primary: { server: null } }],
  ['failover.single-copy', fault('failover.single-copy', null), NO_LEADER],
  [
    'failover.not-streaming',
    { standby: { state: 'running' } },
    { ...NO_LEADER, standby: { state: 'running' } },
  ],
  [
    'backup.not-configured',
    { both: { archive: { value: { mode: 'off' } } } },
    { n1: { archive: UNKNOWN } },
  ],
  [
    'hba.login-failed',
    { n1: { logins: known([login({ outcome: 'refused', error: 'password' })]) } },
    { n1: { logins: known([login({ outcome: 'unreachable', error: 'no route' })]) } },
  ],
  [
    'certificates.rotation-unfinished',
    {
      facts: { rotation: { known: true, value: { open: false, unfinished: 'x', lockedOut: [] } } },
    },
    { facts: { rotation: UNKNOWN } },
  ],
])('keeps %s while it cannot be checked', (id, faulty, unknown) => {
  const daemon = new Daemon();
  expect(daemon.sees(70, faulty)).toContain(id);
  expect(daemon.sees(30, unknown)).toContain(id);
  expect(daemon.sees(5)).toEqual([]);
});

it.each([
  ['drops a symptom that began with its cause', 30, ['failover.member-down']],
  ['keeps an older finding behind a new cause', 300, ['etcd.voter-down', 'failover.member-down']],
])('%s', (_name, seconds, ids) => {
  const voters = ['n1', 'n2', 'n3'].map((name) => ({
    name,
    host: name,
    healthy: name !== 'n2',
    drained: false,
  }));
  const status = { etcd: { voters } };
  const daemon = new Daemon();
  expect(daemon.sees(seconds, { status })).toEqual(['etcd.voter-down']);
  const off = { status, standby: { ...DOWN.standby, host: 'n2' } };
  expect(daemon.sees(5, off)).toContain('etcd.voter-down');
  expect(daemon.sees(30, off).sort()).toEqual(ids);
});

it('does not clear a member that is down by draining it', () => {
  const daemon = new Daemon();
  daemon.sees(15, DOWN);
  expect(
    daemon.sees(15, { ...DOWN, standby: { ...DOWN.standby, drained: { since: START } } }),
  ).toEqual([]);
  expect(daemon.health.findings).toContainEqual(
    expect.objectContaining({ id: 'failover.member-down', maintenance: 'n2 is drained' }),
  );
});

it('clears a finding although an unrelated member is down', () => {
  const daemon = new Daemon();
  daemon.sees(15, PAUSED);
  expect(daemon.sees(15, DOWN)).toEqual(DOWN_IDS);
});

it("takes a peer's earlier since, and after a restart keeps only what no peer has cleared", () => {
  const daemon = new Daemon();
  const key = findingKey({ id: 'failover.paused', member: null });
  daemon.sees(5, PAUSED, { peers: [[{ key, since: EARLIER, raised: true }]] });
  daemon.tracker = new Tracker(daemon.tracker.open);
  daemon.sees(5, PAUSED);
  expect(daemon.health.findings).toMatchObject([{ since: EARLIER }]);
  daemon.tracker = new Tracker(daemon.tracker.open);
  expect(daemon.sees(5, PAUSED, { peers: [[]] })).toEqual([]);
});

it.each<[string, Changes]>([
  ['a drain', { ...DOWN, standby: { ...DOWN.standby, drained: { since: START } } }],
  ['a rolling restart', during('rolling-restart', ['n2'])],
  ['a clone', withJob('clone')],
  [
    'an open upgrade',
    {
      standby: { ...DOWN.standby, state: 'stopped', role: 'uninitialized' },
      status: { ...DOWN.status, upgrade: { phase: 'switched', text: 'Upgraded' } },
    },
  ],
])('raises nothing for %s, but for other faults, and after a day', (_name, changes) => {
  const daemon = new Daemon();
  expect([daemon.sees(120, changes), daemon.health.level]).toEqual([[], 'maintenance']);
  expect(daemon.sees(15, { ...changes, ...NO_REWIND })).toEqual(['rewind.not-installed']);
  daemon.at += 24 * 3_600_000;
  expect(daemon.sees(5, changes)).toContain('failover.no-candidate');
});

it.each<[string, Changes, Changes]>([
  ['another member has its turn', {}, during('rolling-restart', ['n1'])],
  ['the command has stopped', during('undrain', ['n2']), during('undrain', ['n2'], false)],
  ['it was down before', DOWN, during('rolling-restart', ['n2'])],
])('raises a member that is down if %s', (_name, before, changes) => {
  const daemon = new Daemon();
  daemon.sees(15, before);
  expect(daemon.sees(65, changes)).toEqual(expect.arrayContaining(DOWN_IDS));
});

it('raises a clone that fails again and again', () => {
  const daemon = new Daemon();
  for (let attempt = 0; attempt < 15; attempt++)
    for (const changes of [withJob('clone'), DOWN]) daemon.sees(5, changes);
  expect(daemon.sees(5, withJob('clone'))).toEqual(DOWN_IDS);
});

it("reports the status's faults once, and no primary also without etcd if every member answers", () => {
  const faults = ['etcd.unreachable', 'failover.member-down'].map((id) => ({
    id,
    member: 'n1',
    text: 'gone',
  }));
  const etcd = { reachable: false, lastReadAt: START };
  const changes = { primary: { server: null, state: 'stopped' }, status: { faults, etcd } };
  expect(examineWithHistory(factsWith(changes)).findings.map(({ id }) => id)).toEqual([
    'etcd.unreachable',
    'failover.member-down',
    'failover.no-primary',
  ]);
});

it('names a sample password only in doctor', () => {
  const daemon = new Daemon();
  const changes = { n1: { samplePasswords: ['restapi.authentication.password'] } };
  expect(daemon.sees(15, changes)).toEqual(['api.sample-password']);
  expect(JSON.stringify(daemon.health)).not.toContain('restapi');
  const text = reportText(
    examineWithHistory(factsWith({ ...changes, status: { health: daemon.health } })),
  );
  expect(text).toMatch(/restapi.authentication.password.*Since: {3}2030-06-01/s);
  expect(text.split('\n')[0]).toContain(daemon.health.summary.resilience);
});

it("shows the cluster's finding in doctor unless doctor has seen it gone", () => {
  const daemon = new Daemon();
  daemon.sees(15, NO_REWIND);
  const status = { health: daemon.health };
  const members = ['n1', 'n2'].map((name) => ({ name, diagnostics: UNKNOWN }));
  expect(examineWithHistory(factsWith({ status, facts: { members } })).errors).toBe(1);
  expect(examineWithHistory(factsWith({ status })).errors).toBe(0);
});

it("shows the cluster's finding in doctor if only its part of the diagnostics is missing", () => {
  const daemon = new Daemon();
  const ids = daemon.sees(15, NO_REWIND);
  expect(ids).not.toEqual([]);
  const facts = factsWith({ status: { health: daemon.health }, both: { settings: UNKNOWN } });
  expect(examineWithHistory(facts).findings.map(({ id }) => id)).toEqual(ids);
});

it('takes no timeout of an overloaded daemon for a fault, and blames no password for one', () => {
  const n1 = {
    etcd: [endpoint({ readMs: UNKNOWN }), endpoint({ url: 'http://e2:2379', readMs: known(900) })],
    logins: known([login({ outcome: 'unreachable', error: 'login: no answer in 3000 ms' })]),
    poolers: [{ address: 'p:1', result: UNKNOWN }],
  };
  const found = (overloaded: boolean) =>
    examineWithHistory(factsWith({ n1: { ...n1, overloaded } })).findings.filter(({ id }) =>
      /unreachable|slow/.test(id),
    );
  expect([found(false).length, found(true).length]).toEqual([4, 0]);
  expect(JSON.stringify(found(false))).not.toContain('URL or password');
});

it('reports a pause once, so that one silence covers it', () => {
  const takeover = { afterMs: 1000, obstacle: 'the cluster is paused' };
  const ids = new Daemon().sees(90, { status: { paused: true, takeover } });
  expect(ids).toEqual(['failover.paused']);
});

it('is ok although PostgreSQL 14 records no collation versions', () => {
  const daemon = new Daemon();
  daemon.sees(15, { n2: { collations: { value: { mismatches: null } } } });
  expect(daemon.health).toMatchObject({ level: 'ok', unchecked: [{ permanent: true }] });
});
