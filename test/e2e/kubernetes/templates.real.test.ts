/** The Helm chart as helm renders it, without a cluster. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { loadConfig } from '../../../src/config/index.ts';
import { CHECKOUT, validate } from '../../support/lab/index.ts';
import { file, helm, type Manifests, render } from './render.ts';

const OPTIONS = {
  replicas: 5,
  zoneTags: true,
  pgbouncer: { enabled: true, settings: { tcp_user_timeout: 12_000_000 } },
  backup: { enabled: true, existingClaim: 'backups' },
  podMonitor: { enabled: true },
  notificationSecret: 'hooks',
};
const OWN_SECRETS = {
  existingSecret: 'mine',
  tls: { existingSecret: 'server' },
  encryption: { stage: 'required', existingSecret: 'authority' },
};
const POD_ENVIRONMENT = {
  TENURE_NAME: 'db-postgres-0',
  TENURE_RESTAPI_CONNECT_ADDRESS: '192.0.2.1:8008',
  TENURE_POSTGRESQL_CONNECT_ADDRESS: '192.0.2.1:5432',
  TENURE_SUPERUSER_USERNAME: 'postgres',
  TENURE_REPLICATION_USERNAME: 'replicator',
  TENURE_REWIND_USERNAME: 'rewinder',
};
const scratch = mkdtempSync(join(tmpdir(), 'chart-'));
const read = (path: string) => readFileSync(join(CHECKOUT, path), 'utf8');

function save(manifests: Manifests, name: string): string {
  writeFileSync(join(scratch, name), file(manifests, name));
  return join(scratch, name);
}

afterAll(() => rmSync(scratch, { recursive: true }));

describe.each([
  ['the defaults', {}],
  ['every option', OPTIONS],
])('with %s', (_, values) => {
  it('passes helm lint', async () => {
    expect(await helm(['lint', '--strict'], values)).toContain('0 chart(s) failed');
  });

  it('renders files that HAProxy and Tenure accept', async () => {
    const manifests = await render(values);
    save(manifests, 'tenure.lua');
    await validate(save(manifests, 'haproxy.cfg'));
    const { config, warnings } = loadConfig(save(manifests, 'tenure.yml'), POD_ENVIRONMENT);
    expect(warnings).toEqual([]);
    expect(config.bootstrap?.dcs).toMatchObject({ synchronous_mode: 'quorum' });
  });
});

it.each([
  ['a new release', true, [], {}],
  ['an upgrade', false, ['--is-upgrade'], {}],
  ['reused values', false, ['--is-upgrade'], { tls: null, encryption: null }],
  ['an upgrade that asks for it', true, ['--is-upgrade'], { tls: { enabled: true } }],
  ['an upgrade to the stage offered', true, ['--is-upgrade'], { encryption: { stage: 'offered' } }],
  ['helm template', false, [], { existingSecret: 'own', encryption: { stage: 'none' } }],
  ['a given certificate', false, [], { tls: { existingSecret: 'own' } }],
  ['given TLS parameters', false, [], { config: { postgresql: { parameters: { ssl: 'on' } } } }],
])('generates a certificate for %s: %s', async (_, generated, flags, values) => {
  const text = await helm(['template', 'db', ...flags], values);
  expect(text.includes('db-generated-tls')).toBe(generated);
});

const OWN_RULES = { postgresql: { pg_hba: ['host all all 10.0.0.0/8 scram-sha-256'] } };
it.each([
  ['a new release', {}, ['local', 'hostssl', 'hostssl'], 'require'],
  [
    'the stage preferred',
    { encryption: { stage: 'preferred' } },
    ['local', 'host', 'host'],
    'prefer',
  ],
  ['no TLS for clients', { tls: { enabled: false } }, ['local', 'host', 'host'], undefined],
  ["the operator's rules", { config: OWN_RULES }, ['host'], 'require'],
])('admits the clients of %s', async (_, values, types, pooler) => {
  const manifests = await render({ ...values, pgbouncer: { enabled: true } });
  const rules: string[] = parse(file(manifests, 'tenure.yml')).postgresql.pg_hba;
  expect(rules.map((rule) => rule.split(' ')[0])).toEqual(types);
  expect(/client_tls_sslmode = (.*)/.exec(file(manifests, 'pgbouncer.ini'))?.[1]).toBe(pooler);
});

it('gives the members an existing service account, with access to the zones', async () => {
  const manifests = await render({ serviceAccountName: 'own', zoneTags: true });
  expect(manifests).not.toHaveProperty('ServiceAccount/db-postgres');
  expect(manifests).toMatchObject({
    'StatefulSet/db-postgres': { spec: { template: { spec: { serviceAccountName: 'own' } } } },
    'ClusterRoleBinding/tenure:default:db': { subjects: [{ name: 'own' }] },
  });
});

it('routes by the same rules as the shipped haproxy.cfg', async () => {
  const rules = (text: string) =>
    text
      .slice(0, text.indexOf('listen stats'))
      .split('\n')
      .filter((line) => /^ +(?!#|server |bind )\S/.test(line));
  const rendered = rules(file(await render({}), 'haproxy.cfg'));
  const shipped = rules(read('deploy/haproxy/haproxy.cfg'));
  expect(shipped).not.toEqual([]);
  expect(rendered.filter((line) => shipped.includes(line))).toEqual(shipped);
});

it('has the version of the package', () => {
  const { version } = JSON.parse(read('package.json'));
  const chart = parse(read('deploy/helm/tenure/Chart.yaml'));
  expect(chart).toMatchObject({ version, appVersion: version });
});

it('has a Service for every member and pooler that the configuration names', async () => {
  const manifests = await render(OPTIONS);
  const text = file(manifests, 'haproxy.cfg') + file(manifests, 'tenure.yml');
  const hosts = [...new Set(text.match(/db-\w+-\d/g))];
  expect(hosts).toHaveLength(5 + 3 + 2);
  expect(hosts.filter((host) => !manifests[`Service/${host}`])).toEqual([]);
});

it('tells the members the number of replicas without restarting them', async () => {
  const [before, after] = [await render({ replicas: 3 }), await render({ replicas: 2 })];
  const pod = after['StatefulSet/db-postgres']?.spec?.template;
  expect(pod).toEqual(before['StatefulSet/db-postgres']?.spec?.template);
  expect(after['ConfigMap/db-replicas']).toMatchObject({ data: { replicas: '2' } });
  expect(pod?.spec).toMatchObject({
    volumes: expect.arrayContaining([
      { name: 'replicas', configMap: { name: 'db-replicas', optional: true } },
    ]),
    containers: [
      {
        volumeMounts: expect.arrayContaining([{ name: 'replicas', mountPath: '/etc/statefulset' }]),
      },
    ],
  });
  expect(parse(file(after, 'tenure.yml')).tenure.replicas_file).toBe('/etc/statefulset/replicas');
});

it('creates no etcd, passwords or certificates when they exist elsewhere', async () => {
  const external = { hosts: ['etcd.example:2379'], tlsSecret: 'tls', authSecret: 'login' };
  const manifests = await render({ ...OWN_SECRETS, etcd: { external } });
  expect(Object.keys(manifests).filter((name) => /etcd|Secret/.test(name))).toEqual([
    'Secret/db-encryption',
  ]);
  expect(manifests['Secret/db-encryption']).toHaveProperty('data', { stage: btoa('required') });
  expect(parse(file(manifests, 'tenure.yml')).etcd3).toMatchObject({
    hosts: external.hosts,
    protocol: 'https',
  });
});

it.each([
  ['end', '--end'],
  ['A/3000060', '--lsn=A/3000060'],
  ['2026-03-01 14:05:00+01', '--time=2026-03-01 14:05:00+01'],
])('restores to %s', async (target, option) => {
  const backup = { ...OPTIONS.backup, existingSecret: 's3', restore: { from: 'old', target } };
  const restore = { args: ['--from=old', option], envFrom: [{ secretRef: { name: 's3' } }] };
  expect((await render({ replicas: 1, backup }))['StatefulSet/db-postgres']).toMatchObject({
    spec: { template: { spec: { initContainers: [{ name: 'certificate' }, restore] } } },
  });
});

it('admits only its own pods when the lists of peers are empty', async () => {
  const manifests = await render({ networkPolicy: { clients: [] } });
  const from = (...components: string[]) => ({
    from: components.map((component) => ({
      podSelector: {
        matchLabels: {
          'app.kubernetes.io/instance': 'db',
          'app.kubernetes.io/component': component,
        },
      },
    })),
  });
  expect(manifests).toMatchObject({
    'NetworkPolicy/db-postgres': { spec: { ingress: [from('postgres', 'proxy')] } },
    'NetworkPolicy/db-proxy': { spec: { ingress: [from('postgres', 'pgbouncer-role')] } },
    'NetworkPolicy/db-etcd': { spec: { ingress: [from('etcd'), from('postgres')] } },
  });
});

it('keeps text and numbers as they were given', async () => {
  const text = 'a: "b" #{{ .Release.Name }}\n---\n$(c)';
  const parameters = { log_line_prefix: text, jit: 'off', work_mem: 12_000_000 };
  const manifests = await render(
    {
      ...OPTIONS,
      config: { postgresql: { parameters } },
      podAnnotations: { text },
      storage: { className: '010' },
    },
    'no',
  );
  expect(parse(file(manifests, 'tenure.yml'), { version: '1.1' })).toMatchObject({
    scope: 'no',
    postgresql: { parameters },
  });
  expect(manifests['StatefulSet/no-postgres']).toMatchObject({
    spec: {
      template: { metadata: { annotations: { text } } },
      volumeClaimTemplates: [{ spec: { storageClassName: '010' } }],
    },
  });
  expect(file(manifests, 'pgbouncer.ini')).toContain('tcp_user_timeout = 12000000\n');
  expect(file(manifests, 'pgbouncer.ini').match(/^\w+_parameters.*/gm)).toEqual([
    'track_extra_parameters = IntervalStyle, extra_float_digits',
  ]);
});

it('sets the idle limit of sessions, also for values from before it existed', async () => {
  const limits = async (idleTimeout: string | null) =>
    file(await render({ haproxy: { idleTimeout } }), 'haproxy.cfg').match(/timeout \w+ \d+[hd]/g);
  expect(await limits('12h')).toEqual(['timeout client 12h', 'timeout server 12h']);
  expect(await limits(null)).toEqual(['timeout client 24d', 'timeout server 24d']);
});

it('keeps the primary running while etcd is down', async () => {
  const { config } = loadConfig(save(await render({}), 'tenure.yml'), POD_ENVIRONMENT);
  expect(config.bootstrap?.dcs).toMatchObject({ failsafe_mode: true });
});

it.each(['etcd', 'postgres', 'proxy'])('keeps the immutable fields of %s', async (component) => {
  const { template: _, ...spec } = (await render({}))[`StatefulSet/db-${component}`]?.spec ?? {};
  const storage = component === 'etcd' ? '4Gi' : '10Gi';
  const claim = {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } },
  };
  expect(spec).toEqual({
    serviceName: `db-${component}`,
    replicas: expect.any(Number),
    minReadySeconds: expect.any(Number),
    podManagementPolicy: 'Parallel',
    selector: {
      matchLabels: {
        'app.kubernetes.io/name': 'tenure',
        'app.kubernetes.io/instance': 'db',
        'app.kubernetes.io/component': component,
      },
    },
    ...(component === 'proxy' ? {} : { volumeClaimTemplates: [claim] }),
  });
});

it('has no hook that waits for a primary in a standby cluster', async () => {
  const hook = async (dcs: object) =>
    'Job/db-pgbouncer-role' in (await render({ ...OPTIONS, config: { bootstrap: { dcs } } }));
  expect(await hook({})).toBe(true);
  expect(await hook({ standby_cluster: { host: 'remote' } })).toBe(false);
});

it('lets clients avoid the proxy of a lost node', async () => {
  const service = {
    type: 'LoadBalancer',
    externalTrafficPolicy: 'Local',
    trafficDistribution: 'PreferSameNode',
  };
  const manifests = await render({ service });
  const postgres = { matchLabels: { 'app.kubernetes.io/component': 'postgres' } };
  const podAntiAffinity = {
    requiredDuringSchedulingIgnoredDuringExecution: [{}],
    preferredDuringSchedulingIgnoredDuringExecution: [
      { podAffinityTerm: { topologyKey: 'kubernetes.io/hostname', labelSelector: postgres } },
    ],
  };
  expect(manifests).toMatchObject({
    'Service/db-rw': { spec: service },
    'Service/db-ro': { spec: service },
    'Service/db-proxy-1': { spec: { ports: [{ port: 5000 }, { port: 5001 }] } },
    'StatefulSet/db-proxy': { spec: { template: { spec: { affinity: { podAntiAffinity } } } } },
  });
});

describe('huge pages', () => {
  const settings = async (values: object) => {
    const { bootstrap, postgresql } = parse(file(await render(values), 'tenure.yml'));
    return { initdb: bootstrap.initdb, server: postgresql.parameters.huge_pages };
  };
  const OFF = { set: 'huge_pages=off' };

  it('are off for initdb and the server', async () => {
    const initdb = [OFF, { encoding: 'UTF8' }];
    expect(await settings({})).toEqual({ initdb, server: 'off' });
  });

  it.each([[[{ locale: 'C' }]], [{ locale: 'C' }]])('are off beside initdb: %j', async (initdb) => {
    const config = { bootstrap: { initdb } };
    expect(await settings({ config })).toEqual({ initdb: [OFF, { locale: 'C' }], server: 'off' });
  });

  it('are left to PostgreSQL in a pod that has some', async () => {
    const resources = { limits: { 'hugepages-2Mi': '1Gi' } };
    expect(await settings({ resources })).toEqual({
      initdb: [{ encoding: 'UTF8' }],
      server: undefined,
    });
  });
});

it("mounts the guide's TLS key with a mode that PostgreSQL accepts", async () => {
  const example = /### TLS\n[^#]*?```yaml\n(.*?)```/s.exec(read('docs/guide/kubernetes.md'))?.[1];
  const manifests = await render(`${example}image: tenure:1`);
  const volume = { name: 'tenure-tls', secret: { secretName: 'db-tls', defaultMode: 0o640 } };
  // The key belongs to root, so PostgreSQL reads it through the group.
  expect(manifests['StatefulSet/db-postgres']?.spec?.template?.spec).toMatchObject({
    securityContext: { fsGroup: 999 },
    volumes: expect.arrayContaining([volume]),
  });
  expect(parse(file(manifests, 'tenure.yml')).postgresql.parameters).toMatchObject({
    ssl: 'on',
    ssl_key_file: '/etc/tenure-tls/tls.key',
  });
});

it.each([
  [{ haproxy: { idleTimeout: '1h\nlisten more' } }, 'idleTimeout'],
  [{ haproxy: { idleTimeout: '600h' } }, 'at most 24d'],
  [{ service: { externalTrafficPolicy: 'Local' } }, 'NodePort or LoadBalancer'],
  [{ existingSecret: 'mine' }, 'set encryption.stage'],
  [{ ...OWN_SECRETS, tls: null }, 'new certificates every time'],
  [{ ...OWN_SECRETS, encryption: { stage: 'required' } }, 'new certificates every time'],
  [{ encryption: { stage: 'on' } }, 'stage'],
  [{ image: '' }, 'image is not set'],
  [{ replicas: 0 }, 'replicas'],
  [{ replicaCount: 3 }, 'replicaCount'],
  [{ storage: { size: '10 GB' } }, 'size'],
  [{ clusterDomain: 'local\nlisten more' }, 'clusterDomain'],
  [{ pgbouncer: { settings: { pool_mode: 'session\nverbose = 1' } } }, 'pool_mode'],
  [{ etcd: { external: { hosts: ['http://etcd.example'] } } }, 'hosts'],
  [{ etcd: { external: { tlsSecret: 'tls' } } }, 'need etcd.external.hosts'],
  [{ backup: { enabled: true } }, 'needs a repository'],
  [{ backup: { ...OPTIONS.backup, restore: { from: 'old' } } }, 'replicas=1'],
  [{ config: { postgresql: { data_dir: '/tmp' } } }, 'config.postgresql.data_dir cannot be set'],
])('refuses %j', async (values, cause) => {
  await expect(render(values)).rejects.toThrow(cause);
});

it('refuses a release name that no Service can have', async () => {
  await expect(render({}, '1.db')).rejects.toThrow('starting with a letter');
});

it('mounts the Secret of the notifications as tenure.secrets_dir', async () => {
  const manifests = await render(OPTIONS);
  const { secrets_dir: folder } = parse(file(manifests, 'tenure.yml')).tenure;
  const text = JSON.stringify(manifests);
  expect(text).toContain(`{"name":"notifications","mountPath":"${folder}"}`);
  expect(text).toContain('{"name":"notifications","secret":{"secretName":"hooks"');
});
