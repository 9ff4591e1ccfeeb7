/** The Helm chart as helm renders it, without a cluster. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { loadConfig } from '../../../src/config/index.ts';
import { CHECKOUT, validate } from '../../support/lab/index.ts';

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec?: { template?: { metadata: { annotations: Record<string, string> } } };
}
/** By `Kind/name`. */
type Manifests = Record<string, Manifest>;

const CHART = join(CHECKOUT, 'deploy/helm/tenure');
const OPTIONS = {
  replicas: 5,
  zoneTags: true,
  pgbouncer: { enabled: true, settings: { tcp_user_timeout: 12_000_000 } },
  backup: { enabled: true, existingClaim: 'backups' },
  podMonitor: { enabled: true },
};
const POD_ENVIRONMENT = {
  TENURE_NAME: 'db-postgres-0',
  TENURE_RESTAPI_CONNECT_ADDRESS: '192.0.2.1:8008',
  TENURE_POSTGRESQL_CONNECT_ADDRESS: '192.0.2.1:5432',
  TENURE_SUPERUSER_USERNAME: 'postgres',
  TENURE_REPLICATION_USERNAME: 'replicator',
};
const scratch = mkdtempSync(join(tmpdir(), 'chart-'));
const read = (path: string) => readFileSync(join(CHECKOUT, path), 'utf8');
let program: string;

async function helm(args: string[], values: object): Promise<string> {
  const input = JSON.stringify({ image: 'tenure:1', ...values });
  return (await execa(program, [...args, CHART, '--values=-'], { input })).stdout;
}

async function render(values: object, release = 'db'): Promise<Manifests> {
  const documents = parseAllDocuments(await helm(['template', release], values), {
    version: '1.1',
  });
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  const manifests: Manifest[] = documents.map((document) => document.toJS());
  return Object.fromEntries(manifests.map((one) => [`${one.kind}/${one.metadata.name}`, one]));
}

function file(manifests: Manifests, name: string): string {
  const text = Object.values(manifests)
    .map(({ spec }) => spec?.template?.metadata.annotations[name])
    .find(Boolean);
  if (text === undefined) throw new Error(`the chart renders no ${name}`);
  return text;
}

function save(manifests: Manifests, name: string): string {
  writeFileSync(join(scratch, name), file(manifests, name));
  return join(scratch, name);
}

beforeAll(async () => {
  const { stdout } = await execa('sh', [join(CHECKOUT, 'scripts/kubernetes/tools.sh'), 'helm']);
  program = join(stdout, 'helm');
});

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
    await validate(save(manifests, 'haproxy.cfg'));
    const { config, warnings } = loadConfig(save(manifests, 'tenure.yml'), POD_ENVIRONMENT);
    expect(warnings).toEqual([]);
    expect(config.bootstrap?.dcs).toMatchObject({ synchronous_mode: 'quorum' });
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

it('creates no etcd and no Secret when both exist elsewhere', async () => {
  const external = { hosts: ['etcd.example:2379'], tlsSecret: 'tls', authSecret: 'login' };
  const manifests = await render({ existingSecret: 'mine', etcd: { external } });
  expect(Object.keys(manifests).filter((name) => /etcd|Secret/.test(name))).toEqual([]);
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
    spec: { template: { spec: { initContainers: [restore] } } },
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
});

it.each([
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
