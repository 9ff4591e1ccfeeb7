/** One cause gives one finding, in the cases that no test with real servers has. */
import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import type { LoginAttempt, RoleFacts } from '../../src/protocol/diagnostics.ts';
import { type Changes, endpoint, factsWith, known, login, UNKNOWN } from '../ctl/doctor/facts.ts';

const findingsOf = (changes: Changes) => examine(factsWith(changes)).findings;
const commandsOf = (changes: Changes): string[] =>
  findingsOf(changes).flatMap(({ remedy }) => remedy.flatMap(({ command }) => command ?? []));

const voters = (patch: Parameters<typeof endpoint>[0]) =>
  ['1', '2', '3'].map((memberId) =>
    endpoint({
      ...patch,
      url: `http://e${memberId}:2379`,
      status: known({ memberId, members: 3, sizeBytes: 50, alarms: [] }),
    }),
  );
const slowDisk = { metrics: { value: { meanFsyncMs: 300 } } };

it.each<[string, Changes, string, RegExp]>([
  [
    "a slow disk under all of etcd's members",
    { both: { etcd: voters(slowDisk) } },
    'etcd.slow-disk',
    /e1.*e2.*e3/,
  ],
  [
    'such a disk that also slows the reads',
    { both: { etcd: voters({ ...slowDisk, readMs: known(300) }) } },
    'etcd.slow-disk',
    /explains etcd.slow/,
  ],
  [
    'a database near the quota',
    { both: { etcd: voters({ metrics: { value: { quotaBytes: 60 } } }) } },
    'etcd.quota',
    /e1.*e2.*e3/,
  ],
  [
    'a pooler that no member reaches',
    { both: { poolers: [{ address: 'p:6432', result: UNKNOWN }] } },
    'poolers.unreachable',
    /n1.*n2/,
  ],
  [
    'a rule that has cut off the only standby',
    {
      n2: { logins: known([login({ target: 'n1', outcome: 'hba' })]) },
      standby: { state: 'running' },
      status: { failoverCandidate: null },
    },
    'hba.replication-rejected',
    /explains failover.no-candidate, failover.not-streaming/,
  ],
  [
    "an expired certificate of PostgreSQL, for which the members' logins fail",
    {
      n2: {
        logins: known([
          login({
            target: 'n1',
            outcome: 'refused',
            error: 'n1:5432: its certificate cannot be accepted: certificate has expired',
            certificate: { notBefore: '2001-01-01T00:00:00Z', notAfter: '2002-01-01T00:00:00Z' },
          }),
        ]),
      },
    },
    'certificates.expired',
    /explains hba.login-failed/,
  ],
  [
    'a lost quorum',
    {
      both: { etcd: voters({ readMs: UNKNOWN }) },
      facts: { ownEtcd: known({ quorum: false, machines: [] }) },
    },
    'etcd.no-quorum',
    /explains etcd.unreachable/,
  ],
])('reports %s once', (_cause, changes, id, text) => {
  const found = findingsOf(changes);
  expect(found.map((one) => one.id)).toEqual([id]);
  expect(JSON.stringify(found)).toMatch(text);
});

it('hides no error behind a warning', () => {
  const changes = {
    n1: { etcd: voters(slowDisk) },
    n2: { etcd: [endpoint({ readMs: known(9000) })] },
  };
  expect(findingsOf(changes).map(({ id }) => id)).toEqual(['etcd.slow', 'etcd.slow-disk']);
});

const role = (name: string, more?: Partial<RoleFacts>): RoleFacts => ({
  name,
  canLogin: true,
  isSuperuser: name === 'postgres',
  replicates: true,
  expired: false,
  connectionLimit: -1,
  mayConnect: true,
  hasConfiguredPassword: true,
  settings: [],
  ...more,
});
const catalog = (...roles: RoleFacts[]) => ({
  ownRoles: known({ database: { allowsConnections: true }, roles }),
});
const refused = (more: Partial<LoginAttempt>) => ({
  logins: known([login({ target: 'n1', outcome: 'refused', error: 'FEHLER', ...more })]),
});

it.each<[string, Partial<LoginAttempt>, RoleFacts[]]>([
  ['password', { sqlState: '28P01' }, [role('rep')]],
  ['missing-role', { sqlState: '28P01' }, []],
  ['expired', { sqlState: '28P01' }, [role('rep', { expired: true })]],
  ['no-login', { sqlState: '28000' }, [role('rep', { canLogin: false })]],
  ['other', { sqlState: '28000' }, [role('rep')]],
  [
    'role-limit',
    { sqlState: '53300', error: 'zu viele Verbindungen von Rolle »rep«' },
    [role('rep', { connectionLimit: 1 })],
  ],
  ['full-server', { sqlState: '53300' }, [role('rep', { connectionLimit: 1 })]],
  ['other', {}, [role('rep')]],
])('tells the cause %s in any language', (cause, attempt, roles) => {
  expect(findingsOf({ both: catalog(...roles), n2: refused(attempt) })).toMatchObject([
    { id: 'hba.login-failed', subject: cause, problem: expect.stringMatching(/FEHLER|zu viele/) },
  ]);
});

it('prints no change of a role for a standby cluster, whose roles are those of its source', () => {
  const changes = {
    both: catalog(role('rep', { canLogin: false })),
    n2: refused({ sqlState: '28000' }),
    primary: { role: 'standby_leader' },
  } as const;
  expect(JSON.stringify(findingsOf(changes))).toContain('on the remote primary: ALTER ROLE');
  expect(commandsOf(changes)).toEqual([]);
});

it("proposes no rotation for a password that is the operator's, and does not read it from passwords.yml", () => {
  const passwords = { roles: ['rew'], superuserInFile: false };
  const ownLogin = known({
    host: '/run/pg',
    port: 5432,
    account: 'postgres',
    dataDir: '/data',
    hba: { file: '/data/pg_hba.conf', key: null },
    pgCtl: 'pg_ctl',
  });
  const commands = commandsOf({
    both: { ...catalog(role('rep', { hasConfiguredPassword: false })), ownLogin },
    n2: refused({ sqlState: '28P01' }),
    facts: {
      services: known([]),
      rotation: known({ open: false, unfinished: null, lockedOut: [], passwords }),
    },
  });
  expect(commands).toEqual([
    'sudo tenurectl reload demo n1 n2',
    expect.stringMatching(/^sudo -u postgres psql -h \/run\/pg .*\\password "rep"' # on n1$/),
  ]);
});
