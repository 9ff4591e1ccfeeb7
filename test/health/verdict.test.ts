/** A guess never hides a fact, and the status, `list`, `why` and `doctor` give one verdict. */
import { describe, expect, it, vi } from 'vitest';
import { temporaryFault } from '../../src/base/temporary-space.ts';
import { reportText } from '../../src/ctl/doctor/command.ts';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { withHealth } from '../../src/health/verdict.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { type Changes, endpoint, factsWith, known, login, UNKNOWN } from '../ctl/doctor/facts.ts';
import { Scene } from '../ctl/scene.ts';
import { Daemon, START } from './daemon.ts';

const SILENT = { server: null, state: 'unknown', stale: 'no answer in 2500 ms' } as const;
const fault = (id: string, member: string | null = null) => ({ id, member, text: id });
const ALONE = {
  state: 'degraded',
  synchronousMode: 'quorum',
  commitCopies: 1,
  failoverCandidate: null,
  faults: [fault('failover.single-copy')],
} satisfies Changes['status'];

function statusWith(changes: Changes): ClusterStatus {
  const { status } = factsWith(changes);
  if (!status.known) throw new Error('the facts have no status');
  return status.value;
}

describe('commits with one copy', () => {
  it.each<[string, Changes, reason: string]>([
    ['a slow standby', { standby: { ...SILENT, slow: true } }, 'n2 does not answer'],
    ['a standby that seems to stream', {}, 'n2 is connected, but does not confirm commits'],
    [
      'a changed replication password',
      {
        standby: { state: 'running' },
        n2: { logins: known([login({ target: 'n1', outcome: 'refused', sqlState: '28P01' })]) },
      },
      'n2 is not streaming',
    ],
  ])('are an error of their own within 15 s, beside %s', (_name, cause, reason) => {
    const daemon = new Daemon();
    const changes = { ...cause, status: ALONE };
    expect(daemon.sees(15, changes)).toContain('failover.single-copy');
    daemon.sees(120, changes);
    const verdict = {
      level: 'error',
      headline: `Commits exist only on n1 since 00:00 UTC. ${reason}.`,
      writes: 'work',
      copies: 1,
      commits: 'n1 accepts writes, but a new commit is on 1 machine only.',
    };
    expect(daemon.health.verdict).toEqual(verdict);
    const report = examineWithHistory(
      factsWith({ ...cause, status: { ...ALONE, health: daemon.health } }),
    );
    expect(report.verdict).toEqual(verdict);
    expect(report.errors).toBeGreaterThan(0);
  });

  it('name the day once it has passed', () => {
    const daemon = new Daemon();
    daemon.sees(15, { status: ALONE });
    daemon.at += 24 * 3_600_000;
    daemon.sees(5, { status: ALONE });
    expect(daemon.health.verdict?.headline).toContain('since 2030-06-01 00:00 UTC');
  });

  it('are explained by a drain only if it leaves no standby', () => {
    const drained = { standby: { ...SILENT, drained: { since: START } }, status: ALONE };
    expect(new Daemon().sees(120, drained)).toEqual([]);
    const third = statusWith({ standby: { name: 'n3' } }).members.slice(1);
    const members = [...statusWith(drained).members, ...third];
    expect(new Daemon().sees(15, { status: { ...ALONE, members } })).toEqual([
      'failover.single-copy',
    ]);
  });

  it.each(['list', 'why'])('are shown by %s as by doctor', async (command) => {
    const daemon = new Daemon();
    daemon.sees(15, { status: ALONE });
    const status = { ...statusWith({ status: ALONE }), scope: 'bench', health: daemon.health };
    const scene = await Scene.of();
    await scene.change('members/n1', { tenure: { version: '0.6.0' } });
    scene.reply = (_name, request) => ({
      text: JSON.stringify(request === 'GET api/db/status' ? status : {}),
    });
    const lines = reportText(examineWithHistory(factsWith({ status }))).split('\n', 2);
    expect(lines[0]).toMatch(/^Error: Commits exist only on n1 since 00:00 UTC/);
    const said = await scene.said(command);
    for (const line of lines) expect(said).toContain(line);
  });
});

it('makes slowness an error if it stands for one, and keeps it so while it comes and goes', () => {
  const slow = { ...SILENT, slow: true } as const;
  const leader: Changes = { primary: slow, standby: { replication: { upstream: 'n1' } } };
  expect(examineWithHistory(factsWith(leader))).toMatchObject({
    errors: 1,
    findings: [{ id: 'failover.slow', severity: 'error' }],
  });
  const daemon = new Daemon();
  daemon.sees(70, leader);
  daemon.sees(10, { standby: slow });
  expect(daemon.health.findings).toMatchObject([{ id: 'failover.slow', severity: 'error' }]);
});

describe('a standby that is cut off from everything', () => {
  const voters = [{ name: 'n1', host: '10.0.0.1', healthy: false, drained: false }];
  const cutOff = (etcd: ClusterStatus['etcd']): Changes => ({
    primary: { ...SILENT, health: { downSince: '2030-06-01T00:00:01.000Z' } },
    standby: { state: 'running' },
    status: {
      source: 'n2',
      state: 'unknown',
      etcd,
      failoverCandidate: null,
      faults: [fault('etcd.unreachable', 'n2'), fault('failover.member-down', 'n1')],
    },
    facts: {
      members: factsWith({ n2: { etcd: [endpoint({ readMs: UNKNOWN })] } }).members.with(0, {
        name: 'n1',
        diagnostics: UNKNOWN,
        unreachable: true,
      }),
      services: known([]),
      ownEtcd: known({ quorum: false, machines: [] }),
    },
  });
  const ISOLATED = cutOff({ reachable: false, lastReadAt: START, voters });

  it('says only that, also while its last read of etcd is not overdue yet', () => {
    const daemon = new Daemon();
    expect(daemon.sees(20, cutOff({ reachable: true, lastReadAt: START }))).toEqual([]);
    expect(daemon.health.verdict).toMatchObject({ level: 'unknown', writes: 'unknown' });
    expect(daemon.sees(120, ISOLATED)).toEqual(['failover.isolated']);
    expect(daemon.health.verdict).toMatchObject({
      headline: 'n2 is isolated: it reaches neither a quorum of etcd nor n1.',
      commits: 'n2 cannot tell whether the cluster accepts writes.',
    });
    expect(daemon.sees(5)).toEqual([]);
  });

  it('claims no outage in doctor, and advises nothing destructive', () => {
    const text = reportText(examineWithHistory(factsWith(ISOLATED)));
    expect(text).toContain('1 error, 0 warnings');
    expect(text).not.toMatch(/accepts no writes|recover|member remove/);
  });

  it('says the same after a reboot, when it knows no members', () => {
    const error = 'its tenure-machine does not answer (no route)';
    const machine = (name: string) => ({ name, address: name, onlyVoter: false, services: [] });
    const rebooted: Changes = {
      status: {
        ...ISOLATED.status,
        etcd: { reachable: false, lastReadAt: null },
        leader: null,
        members: statusWith(ISOLATED).members.slice(1),
        faults: [fault('etcd.unreachable', 'n2')],
      },
      facts: {
        ...ISOLATED.facts,
        leader: UNKNOWN,
        members: [{ name: 'n2', diagnostics: UNKNOWN }],
        services: known([machine('n2'), { ...machine('10.0.0.1'), error }]),
      },
    };
    expect(new Daemon().sees(120, rebooted)).toEqual(['failover.isolated']);
  });

  it('still reports its own faults', () => {
    const changes = { ...ISOLATED.status, faults: [fault('data.damaged', 'n2')] };
    expect(new Daemon().sees(15, { ...ISOLATED, status: changes })).toEqual([
      'data.damaged',
      'failover.isolated',
    ]);
  });
});

it('puts a dead primary above a standing warning at once', () => {
  const daemon = new Daemon();
  daemon.sees(15, { status: { paused: true } });
  const faults = [fault('failover.member-down', 'n1')];
  daemon.sees(5, { primary: SILENT, status: { paused: true, faults } });
  expect(daemon.health).toMatchObject({
    level: 'warning',
    verdict: {
      level: 'error',
      writes: 'fail',
      headline: expect.stringMatching(/^n1 is not avail/),
    },
  });
});

it('calls a switchover maintenance, although the writes stop', () => {
  const daemon = new Daemon();
  daemon.sees(15);
  expect(daemon.health.verdict).toMatchObject({ level: 'ok', headline: 'The cluster is healthy.' });
  daemon.sees(5, { primary: { server: null, state: 'stopping', job: { kind: 'handover' } } });
  expect(daemon.health.verdict).toMatchObject({ level: 'maintenance', writes: 'fail' });
  daemon.sees(5, {
    primary: { server: null, state: 'stopped' },
    status: { state: 'failover_in_progress', leader: null },
    facts: { leader: known(null) },
  });
  expect(daemon.health.verdict).toMatchObject({
    level: 'unknown',
    headline: 'The leader is changing.',
  });
});

describe('while a standby is promoted after a failure', () => {
  it.each<[string, NonNullable<Changes['primary']>]>([
    ['is in recovery', { server: { inRecovery: true } }],
    ['has not answered a query', { server: null, job: { kind: 'promote' } }],
  ])('the verdict says so if its PostgreSQL %s', (_name, primary) => {
    const daemon = new Daemon();
    daemon.sees(5, { primary, standby: { replication: { upstream: 'n1' } } });
    expect(daemon.health.verdict).toMatchObject({
      writes: 'fail',
      commits: 'No member accepts writes until n1 has been promoted.',
    });
  });

  it.each([
    ['failover.no-primary', 'the leader n1 is in recovery', 'The leader n1 is in recovery.'],
    ['failover.flapping-link', 'n1 keeps losing its link', 'n1 keeps losing its link.'],
    ['failover.lagging', 'n2: replay is behind', 'n2: replay is behind.'],
    ['etcd.alarm', 'etcd is over its quota', 'etcd is over its quota.'],
  ])('%s is a sentence that keeps the case of names', (id, text, headline) => {
    const daemon = new Daemon();
    daemon.sees(70, { status: { faults: [{ id, member: null, text }] } });
    expect(daemon.health.verdict?.headline).toBe(headline);
  });
});

describe('a former primary', () => {
  const failovers = (kind: 'failover' | 'switchover', at = START) => [
    {
      kind,
      at,
      from: 'n2',
      to: 'n1',
      timeline: 2,
      cause: null,
      phases: [],
      bytesLost: 0,
      bytesLostExact: true,
    },
  ];
  const after = (more: Changes, ...which: Parameters<typeof failovers>): Changes => ({
    ...more,
    status: { ...more.status, failovers: failovers(...which) },
  });
  const SLOW: Changes = { standby: { ...SILENT, slow: true } };
  const SICK: Changes = { status: { faults: [fault('failover.degraded-standby', 'n2')] } };

  it.each([
    ['failover.slow', SLOW],
    ['failover.degraded-standby', SICK],
  ])('has %s in time for the message about its failover', (id, changes) => {
    expect(new Daemon().sees(15, after(changes, 'failover'))).toContain(id);
    expect(new Daemon().sees(15, after(changes, 'switchover'))).toEqual([]);
    expect(new Daemon().sees(15, after(changes, 'failover', '2030-05-31T23:00:00Z'))).toEqual([]);
  });

  it('has its slow disk as the one finding, until it has run well for a while', () => {
    const daemon = new Daemon();
    const starting = { ...SICK, standby: { server: null, state: 'starting' } };
    const found = (...args: Parameters<Daemon['sees']>): string[] =>
      daemon.sees(...args).filter((id) => id !== 'failover.no-candidate');
    expect(found(120, after(starting, 'failover'))).toEqual(['failover.degraded-standby']);
    expect(found(20)).toEqual(['failover.degraded-standby']);
    expect(found(60, { ...SICK, standby: { state: 'running' } })).toEqual([
      'failover.degraded-standby',
    ]);
    expect(found(40)).toEqual([]);
  });
});

it('does not call a serving primary down when only its REST port is blocked', () => {
  const standby = { replication: { upstream: 'n1' } };
  const status = { source: 'n2', ttlMs: 30_000, commitCopies: 2 };
  const daemon = new Daemon();
  expect(daemon.sees(15, { primary: SILENT, standby, status })).toEqual([]);
  expect(daemon.sees(60, { primary: { ...SILENT, runs: true }, standby, status })).toEqual([
    'failover.api-unreachable',
  ]);
  expect(daemon.health.verdict).toMatchObject({ level: 'warning', writes: 'work', copies: 2 });
  expect(new Daemon().sees(20, { primary: SILENT, standby, status })).toEqual([
    'failover.member-down',
  ]);
});

it('names a temporary directory that cannot be written', async () => {
  expect(await temporaryFault()).toBeNull();
  vi.stubEnv('TMPDIR', import.meta.filename);
  const fault = (await temporaryFault()) ?? undefined;
  vi.unstubAllEnvs();
  expect(examineWithHistory(factsWith({ n2: { temporaryFault: fault } })).findings).toMatchObject([
    {
      id: 'disk.temporary',
      problem: `n2 cannot write temporary files to ${import.meta.filename} (ENOTDIR: not a directory).`,
    },
  ]);
});

it('is never healthy beside an error', () => {
  const daemon = new Daemon();
  daemon.sees(15, { n2: { rewind: { value: { installed: false } } } });
  expect(withHealth(statusWith({}), daemon.health)).toMatchObject({
    state: 'degraded',
    problems: [expect.stringContaining('pg_rewind')],
  });
  daemon.sees(15, { status: { paused: true } });
  expect(withHealth(statusWith({}), daemon.health).state).toBe('healthy');
});

it('raises a pending restart only when it has been forgotten for a day', () => {
  const pending = { primary: { pendingRestart: true }, standby: { pendingRestart: true } };
  const daemon = new Daemon();
  expect([daemon.sees(600, pending), daemon.health.level]).toEqual([[], 'maintenance']);
  daemon.at += 24 * 3_600_000;
  expect(daemon.sees(5, pending)).toContain('settings.pending-restart');
});
