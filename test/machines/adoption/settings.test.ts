/** What an adoption makes of a Patroni configuration, and what it refuses. */

import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import type { Tree } from '../../../src/base/objects.ts';
import { loadConfig } from '../../../src/config/load.ts';
import { overlay } from '../../../src/config/merge.ts';
import { clusterObstacles, machineObstacles } from '../../../src/ctl/machines/adopt/obstacles.ts';
import { reportText } from '../../../src/ctl/machines/adopt/plan-text.ts';
import {
  adoptedCluster,
  adoptedConfig,
  adoptedFile,
} from '../../../src/ctl/machines/adopt/settings.ts';
import type { Member, Survey } from '../../../src/ctl/machines/adopt/survey.ts';
import { failoverOffer } from '../../../src/ctl/unused-features.ts';
import { FormerDaemon } from '../../../src/machines/adoption/former.ts';
import { adoptedInheritance } from '../../../src/machines/adoption/inheritance.ts';
import { tenureConfig } from '../../../src/machines/daemon/config.ts';
import { keepInheritance, withInheritance } from '../../../src/machines/daemon/inheritance.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { machineOf, newPasswords } from '../../../src/machines/settings.ts';

const RULE = 'host all all 10.0.0.0/24 md5';
const FILE = {
  scope: '17-main',
  name: 'db1.example.com',
  consul: { host: '10.0.0.9:8500', token: 'store-secret' },
  restapi: {
    listen: '0.0.0.0:8008',
    connect_address: '10.0.0.1:8008',
    authentication: { username: 'ops', password: 'api-secret' },
  },
  postgresql: {
    listen: '*:5432',
    connect_address: 'db1.example.com:5432',
    data_dir: '/data',
    authentication: {
      superuser: { password: 'su-secret' },
      replication: { username: 'rep', password: '0123' },
    },
  },
};

function member(number: number, more: Partial<Member> = {}, version = '4.0.7'): Member {
  const [address, name] = [`10.0.0.${number}`, `db${number}.example.com`];
  const status = {
    state: 'running',
    role: '',
    pause: false,
    cluster_unlocked: false,
    replication: [],
    patroni: { version },
  };
  const role = number === 1 ? 'leader' : 'replica';
  return {
    name,
    address,
    host: name,
    port: 5432,
    role,
    state: 'streaming',
    api_url: `http://${address}:8008`,
    tags: {},
    status,
    ...more,
  };
}

function surveyOf(file: Tree = {}, more: Partial<Survey> = {}, settings = {}): Survey {
  const environment = { PATRONI_CONFIGURATION: JSON.stringify(overlay(FILE, file)) };
  const { former, tree, config, warnings } = new FormerDaemon({
    product: 'Patroni',
    unit: 'patroni.service',
    ctl: 'patronictl',
    environment,
  });
  const server = {
    ...{ system: '1', version: 17, binDir: '/pg/bin', altered: [], slots: [], socketProblem: null },
    settings: {
      ssl: 'off',
      hba_file: '/data/pg_hba.conf',
      unix_socket_directories: '..',
      ...settings,
    },
    baseSettings: { timezone: 'Europe/Berlin', data_directory: '/data', max_connections: '50' },
  };
  return {
    ...{
      former,
      tree,
      config,
      warnings,
      server,
      dynamic: {},
      digest: '',
      switchoverScheduled: false,
    },
    ...{
      members: [member(1), member(2)],
      rules: { hba: [RULE], ident: [] },
      storeReaders: [],
      masterCallbacks: [],
    },
    ...more,
  };
}

function machineFor(first: Survey, sharedKeys = false) {
  const cluster = {
    port_offset: 0,
    certificate_seconds: 100,
    own_etcd: true,
    pgbouncer: false,
    ports: { rest: 8018 },
    ...adoptedCluster(first, sharedKeys),
  };
  const identity = {
    scope: FILE.scope,
    name: FILE.name,
    address: '10.0.0.1',
    first: false,
    witness: false,
    memory_bytes: 1e9,
  };
  return machineOf(layoutOf('/'), {
    ...identity,
    peers: [],
    etcd3: { hosts: ['10.0.0.1:2379'], protocol: 'https' },
    cluster,
  });
}

function converted(survey: Survey, first = survey) {
  const text = adoptedFile(machineFor(first), newPasswords(), survey);
  return { text, ...loadConfig(undefined, { TENURE_CONFIGURATION: text }) };
}

it("keeps the member's values as they are, and drops the store and the API's login", () => {
  const parameters = { archive_command: 'cp %p \'/a b/%f\' # "x": $HOME', 'my.flag': 'off' };
  const { config, text, warnings } = converted(
    surveyOf({ postgresql: { parameters }, tags: { nofailover: true } }),
  );
  expect(warnings).toEqual([]);
  expect(text).not.toMatch(/store-secret|api-secret/);
  expect(config).toMatchObject({
    name: FILE.name,
    tags: { nofailover: true },
    restapi: { listen: { port: 8018 } },
    tenure: { read_only_api: { listen: { hosts: ['0.0.0.0'], port: 8008 } } },
    postgresql: {
      connect_address: { host: '10.0.0.1' },
      parameters: { ...parameters, unix_socket_directories: '..', ssl: 'on' },
      authentication: FILE.postgresql.authentication,
    },
  });
  expect(machineFor(surveyOf()).cluster.former?.parameters).toEqual({ timezone: 'Europe/Berlin' });
});

it("keeps the operator's certificate, with its host name and its verification", () => {
  const replication = { sslmode: 'verify-full', sslrootcert: '/own/ca.crt' };
  const files = { ssl: 'on', ssl_cert_file: '/own/a.crt', ssl_key_file: '/own/a.key' };
  const { postgresql } = converted(
    surveyOf({ postgresql: { authentication: { replication } } }, {}, files),
  ).config;
  expect(postgresql).toMatchObject({
    parameters: files,
    connect_address: { host: FILE.name },
    authentication: { rewind: replication },
  });
});

const OWN_TLS = { ssl: 'on', ssl_cert_file: '/own/a.crt', ssl_key_file: '/own/a.key' };

/** The main.yml of a machine that joins later, as its daemon reads it. */
async function joined(survey: Survey, others: readonly Tree[] = [], options: object = {}) {
  const root = await mkdtemp(join(tmpdir(), 'adoption-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const layout = layoutOf(root);
  await mkdir(layout.lib, { recursive: true });
  const first = machineFor(survey);
  const file: unknown = parse(converted(survey).text, { version: '1.1' });
  const machines = others.map((one) => ({ others: one }));
  const warnings = await keepInheritance(
    layout,
    adoptedInheritance(first, file, machines, '10.0.0.4'),
  );
  const text = await withInheritance(
    layout,
    tenureConfig({ ...first, address: '10.0.0.4', ...options }, newPasswords()),
  );
  return { warnings, config: loadConfig(undefined, { TENURE_CONFIGURATION: text }).config };
}

it("does not give a read-only member the others' tags", async () => {
  const others = [1, 2].map(() => ({ 'tags.nofailover': false, 'tags.nosync': false }));
  const { config } = await joined(surveyOf({}), others, { read_only: true });
  expect(config.tags).toMatchObject({ nofailover: true, nosync: true, noloadbalance: true });
});

it('lets a new machine listen, log and fence as the others do, with their certificate and superuser', async () => {
  const sections = {
    log: { dir: '/var/log/patroni', loggers: { 'patroni.postmaster': 'WARNING' } },
    watchdog: { mode: 'required' },
  };
  const others = [1, 2].map((rack) => ({
    'tags.site': 'north',
    'tags.rack': rack,
    'tags.zone': 'a',
  }));
  const { config } = await joined(surveyOf(sections, {}, OWN_TLS), others);
  expect(config).toMatchObject({
    ...sections,
    postgresql: {
      listen: { hosts: ['*'], port: 5432 },
      parameters: OWN_TLS,
      authentication: { superuser: { username: 'postgres', password: 'su-secret' } },
    },
    tenure: { read_only_api: { listen: { hosts: ['0.0.0.0'], port: 8008 } } },
  });
  expect(Object.keys(config.tags).filter((tag) => /site|rack|zone/.test(tag))).toEqual(['site']);
});

it('names a further address that a new machine does not get', async () => {
  const { config, warnings } = await joined(
    surveyOf({ postgresql: { listen: '10.0.0.1,127.0.0.1,10.0.0.100:5432' } }),
  );
  expect(config.postgresql.listen.hosts).toEqual(['10.0.0.4', '127.0.0.1']);
  expect(warnings).toEqual([expect.stringContaining('also listens on 10.0.0.100;')]);
});

it('pins no certificate of the dynamic configuration, on a member or on a new machine', async () => {
  const survey = surveyOf({}, { dynamic: { postgresql: { parameters: OWN_TLS } } }, OWN_TLS);
  for (const { config } of [converted(survey), await joined(survey)])
    expect(Object.keys(config.postgresql.parameters ?? {})).toEqual(['unix_socket_directories']);
});

it('refuses shared keys while a template of confd uses api_url, or cannot be read', () => {
  const obstacles = (...storeReaders: Survey['storeReaders']) => [
    ...machineObstacles(surveyOf({}, { storeReaders }), machineFor(surveyOf(), true)),
  ];
  expect(obstacles({ program: 'confd', apiUrlIn: ['/a.tmpl'] })).toEqual([
    expect.stringMatching(/a\.tmpl .* port 8018.* check port 8008/),
  ]);
  expect(obstacles({ program: 'confd', apiUrlIn: [], unread: 'EACCES' })).toHaveLength(1);
  expect(
    obstacles({ program: 'confd', apiUrlIn: [] }, { program: 'vip-manager', apiUrlIn: [] }),
  ).toEqual([]);
});

it('keeps rules in the file only if they differ, hold a secret or belong to a role', () => {
  const withRule = (rule: string) => surveyOf({}, { rules: { hba: [rule], ident: [] } });
  const shared = (survey: Survey) => JSON.stringify(adoptedConfig({}, machineFor(survey).cluster));
  const ldap = 'host all all all ldap ldapbindpasswd=x';
  expect(converted(surveyOf()).config.postgresql.pg_hba).toBeUndefined();
  expect(shared(surveyOf())).toMatch(/tenure_replicator.*10\.0\.0\.0\/24 md5/);
  expect(
    converted(withRule('host all all all reject'), surveyOf()).config.postgresql.pg_hba?.at(-1),
  ).toBe('host all all all reject');
  expect(converted(withRule(ldap)).config.postgresql.pg_hba?.at(-1)).toBe(ldap);
  expect(shared(withRule(ldap))).not.toContain('ldap');
  expect(
    converted(
      surveyOf({ postgresql: { pg_hba_replica: [RULE] } }),
    ).config.postgresql.pg_hba_replica?.join(),
  ).toMatch(/tenure_replicator.*md5$/);
});

it('has no secret in the report, and asks two members for a witness', () => {
  const report = reportText(surveyOf(), machineFor(surveyOf()));
  expect(report).toContain('--witness');
  expect(report).not.toMatch(/-secret|0123/);
});

it.each<[RegExp, Survey]>([
  [/^$/, surveyOf()],
  [/standby cluster/, surveyOf({}, { dynamic: { standby_cluster: { host: 'a' } } })],
  [/no leader/, surveyOf({}, { members: [member(2)] })],
  [
    /db2.* does not stream/,
    surveyOf({}, { members: [member(1), member(2, { state: 'running' })] }),
  ],
  [
    /shares its machine.*\n.*port 5433/,
    surveyOf({}, { members: [member(1), member(2, { address: '10.0.0.1', port: 5433 })] }),
  ],
  [/Patroni 2\.1\.4/, surveyOf({}, { members: [member(1, {}, '2.1.4')] })],
  [
    /expects the role master/,
    surveyOf({}, { members: [member(1, {}, '3.0.2')], masterCallbacks: ['/vip.sh'] }),
  ],
  [
    /vip-manager.*--etcd/,
    surveyOf({}, { storeReaders: [{ program: 'vip-manager', apiUrlIn: [] }] }),
  ],
  [/service in Consul/, surveyOf({ consul: { register_service: true } })],
  [
    /could admit any client/,
    surveyOf({}, { rules: { hba: ['host  all  all  10.0.0.0/8  trust'], ident: [] } }),
  ],
  [/hba_file is/, surveyOf({}, {}, { hba_file: '/etc/other.conf' })],
  [/configure TLS alike/, surveyOf({}, {}, { ssl: 'on', ssl_cert_file: '/own/a.crt' })],
])('names the obstacles %s', (wanted, survey) => {
  expect(
    [...clusterObstacles(survey), ...machineObstacles(survey, machineFor(surveyOf()))].join('\n'),
  ).toMatch(wanted);
});

it('promises a fast failover only with takeover in a synchronous mode', () => {
  const tenure = { takeover_after: '3s' };
  expect(failoverOffer({ ttl: 45, tenure })).toMatch(
    /up to 45 s, and can lose[\s\S]*synchronous_mode=quorum[\s\S]*\/async and \/sync answer 503/,
  );
  expect(failoverOffer({ synchronous_mode: true, tenure })).toMatch(/about 4 s\.$/);
});
