import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import { canHangBeforeLogin } from '../../src/poolers/versions.ts';
import type { PoolerDiagnostics } from '../../src/protocol/diagnostics.ts';
import { OWN_SERVER_FAILED } from '../../src/protocol/problem-texts.ts';
import { factsWith, known, UNKNOWN } from '../ctl/doctor/facts.ts';

const GUIDE = readFileSync(new URL('../../docs/reference/findings.md', import.meta.url), 'utf8');
const databases = {
  sessionMode: [],
  uncheckedRoute: [],
  ownMinPoolSize: [],
  unidentified: [],
  mostConnections: 0,
};
const lookup = { failed: [], unchecked: [], missingRoles: [] };
const SOUND = {
  admin: true,
  loginRetrySeconds: 1,
  waitTimeoutTooShort: false,
  paused: [],
  changed: [],
  databases,
};
const pooler = (changes: Partial<PoolerDiagnostics>) => [
  { address: 'p:1', result: known({ ...SOUND, ...changes }) },
];

it.each([
  ['poolers.not-configured', []],
  ['poolers.unreachable', [{ address: 'p:1', result: UNKNOWN }]],
  ['poolers.not-admin', pooler({ admin: false })],
  ['poolers.overbooked', pooler({ databases: { ...databases, mostConnections: 98 } })],
  ['poolers.paused', pooler({ paused: ['app'] })],
  ['poolers.setting-changed', pooler({ changed: [{ name: 'min_pool_size', original: 1 }] })],
  ['poolers.prepared-statements', pooler({ preparedStatementsOff: true })],
  [
    'poolers.lookup-fails',
    pooler({ lookup: { ...lookup, failed: [{ database: 'app', why: 'error' }] } }),
  ],
  ['poolers.roles-missing', pooler({ lookup: { ...lookup, missingRoles: ['app'] } })],
  ['poolers.startup-hang', pooler({ hangingVersion: '1.24.1' })],
  ['poolers.login-retry', pooler({ loginRetrySeconds: 15 })],
  ['poolers.wait-timeout', pooler({ waitTimeoutTooShort: true })],
  ['poolers.session-mode', pooler({ databases: { ...databases, sessionMode: ['app'] } })],
  ['poolers.route-unchecked', pooler({ databases: { ...databases, uncheckedRoute: ['app'] } })],
  ['poolers.min-pool-size', pooler({ databases: { ...databases, ownMinPoolSize: ['app'] } })],
  ['poolers.unidentified', pooler({ databases: { ...databases, unidentified: ['app'] } })],
])('reports %s', (id, poolers) => {
  const { findings } = examine(factsWith({ n1: { poolers }, n2: { poolers: pooler({}) } }));
  expect(findings).toMatchObject([{ id }]);
  expect(GUIDE).toContain(`\`${id}\``);
});

it.each([
  ['1.19.1', 'extra_float_digits', false],
  ['1.20.0', 'extra_float_digits', true],
  ['1.26.0', 'extra_float_digits', true],
  ['1.26.1', 'extra_float_digits', false],
  ['1.24.1', 'extra_float_digits, options', false],
  ['1.24.1', null, false],
])('PgBouncer %s that ignores %s can hang: %s', (version, ignored, hangs) => {
  expect(canHangBeforeLogin(version, { ignore_startup_parameters: ignored })).toBe(hangs);
});

it('blames the route, and no setting, for a lookup that reaches no server', () => {
  const why = 'server login has been failing, cached error: connect failed (server_login_retry)';
  const poolers = pooler({ lookup: { ...lookup, failed: [{ database: 'app', why }] } });
  const { findings } = examine(factsWith({ n1: { poolers }, n2: { poolers: pooler({}) } }));
  expect(findings).toMatchObject([{ remedy: [{ text: expect.stringContaining('HAProxy') }] }]);
});

it('blames no password and no lookup for a server that is full', () => {
  const full = 'sorry, too many clients already';
  const poolers = [
    { address: 'p:2', result: { known: false, why: `${OWN_SERVER_FAILED}: ${full}` } as const },
    ...pooler({ lookup: { ...lookup, failed: [{ database: 'app', why: full }] } }),
  ];
  const { findings, unchecked } = examine(
    factsWith({ n1: { poolers }, n2: { poolers: pooler({}) } }),
  );
  expect(findings).toEqual([]);
  expect(JSON.stringify(unchecked)).toMatch(/p:2 was not checked.*too many clients/);
});

it('asks for no change to what tenure-machine maintains', () => {
  const found = (...unidentified: string[]) => {
    const poolers = pooler({ databases: { ...databases, unidentified } });
    const { findings } = examine(factsWith({ both: { poolers }, facts: { services: known([]) } }));
    return findings.filter(({ id }) => id === 'poolers.unidentified');
  };
  expect(found('tenure_pgbouncer')).toEqual([]);
  expect(found('app')[0]?.remedy[0]?.text).toContain('HAProxy');

  const poolers = pooler({ databases: { ...databases, uncheckedRoute: ['app'] } });
  const { findings } = examine(factsWith({ both: { poolers }, facts: { services: known([]) } }));
  expect(findings.map(({ remedy }) => remedy[0]?.text)).toEqual([
    expect.stringContaining('HAProxy'),
  ]);
});

it('names the pools that starve or cannot log in', () => {
  const pool = { database: 'shop', role: 'web' };
  const starved = {
    ...pool,
    waiting: 9,
    waitSeconds: 7,
    servers: 1,
    cause: 'budget',
    why: 'crm has all',
  };
  const pools = { isShared: true, starved: [starved], stalePasswords: [pool] };
  const health = { stopped: [], disks: known([]), certificates: [], proxies: [], pools };
  const services = known([{ name: 'n1', address: 'a', onlyVoter: false, services: [], health }]);
  const { findings } = examine(factsWith({ both: { poolers: pooler({}) }, facts: { services } }));
  expect(findings.filter(({ id }) => id.startsWith('poolers.'))).toMatchObject([
    { id: 'poolers.stale-password', subject: 'web in shop on n1' },
    { id: 'poolers.starved', problem: expect.stringContaining('crm has all') },
  ]);
});
