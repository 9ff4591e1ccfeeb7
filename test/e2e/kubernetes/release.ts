/** One release of the packaged chart, in the cluster that scripts/kubernetes/test.sh starts. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import type pg from 'pg';
import { connect, waitFor } from '../../support/lab/index.ts';

export const DEADLINE_MS = 300_000;
export const MEMBERS = ['db-postgres-0', 'db-postgres-1', 'db-postgres-2'] as const;

export const WORK = process.env.TENURE_TEST_CLUSTER ?? '';
if (WORK === '') throw new Error('TENURE_TEST_CLUSTER is not set: use npm run test:kubernetes');
export const CHART = join(WORK, 'package/deploy/helm/tenure');
const TARGET = ['--kubeconfig', join(WORK, 'kubeconfig'), '--namespace', 'databases'];

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly ssl: pg.ClientConfig['ssl'];
}

export async function kubectl(...args: string[]): Promise<string> {
  return (await execa('kubectl', [...TARGET, ...args])).stdout;
}

export async function helm(...args: string[]): Promise<void> {
  await execa('helm', [...TARGET, ...args, '--wait', '--timeout', '10m']);
}

export function tenurectl(...args: string[]): Promise<string> {
  return kubectl('exec', MEMBERS[0], '--', 'tenurectl', ...args);
}

export function field(object: string, path: string): Promise<string> {
  return kubectl('get', object, '--output', `jsonpath={${path}}`);
}

export async function create(kind: string, name: string, spec: object): Promise<void> {
  const input = JSON.stringify({ apiVersion: 'v1', kind, metadata: { name }, spec });
  await execa('kubectl', [...TARGET, 'create', '--filename', '-'], { input });
}

/** Like a new disk, the volume belongs to root until the kubelet applies fsGroup. */
export async function createVolume(name: string, accessMode: string): Promise<void> {
  const path = join(WORK, 'volumes', name);
  mkdirSync(path, { recursive: true });
  const anyNode = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] };
  await create('PersistentVolume', name, {
    capacity: { storage: '10Gi' },
    accessModes: [accessMode],
    local: { path },
    nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
  });
}

export async function endpoint(service: string, port: number): Promise<Endpoint> {
  const host = await field(`service/${service}`, '.spec.clusterIP');
  const [release] = service.split('-');
  return {
    host,
    port,
    password: atob(await field(`secret/${release}-passwords`, '.data.superuser')),
    ssl: { rejectUnauthorized: false },
  };
}

export async function withClient<T>(
  to: Endpoint,
  use: (client: pg.Client) => Promise<T>,
): Promise<T> {
  const client = await waitFor(`a login at ${to.host}`, DEADLINE_MS, () => connect(to), 500);
  try {
    return await use(client);
  } finally {
    await client.end();
  }
}

/** Waits until two standbys stream as quorum members. Returns their addresses by name. */
export async function standbys(): Promise<Map<string, string>> {
  const primary = await endpoint('db-rw', 5432);
  const text = `SELECT application_name, host(client_addr) FROM pg_stat_replication
    WHERE state = 'streaming' AND sync_state = 'quorum'`;
  const probe = async (seen: (found: string) => void) => {
    const { rows } = await withClient(primary, (client) =>
      client.query<[string, string]>({ text, rowMode: 'array' }),
    );
    seen(JSON.stringify(rows));
    return rows.length === 2 && new Map(rows);
  };
  return waitFor('two quorum standbys', DEADLINE_MS, probe, 1000);
}

export async function leader(): Promise<string> {
  const others = await standbys();
  return MEMBERS.filter((name) => !others.has(name)).join();
}

/** Deletes a pod and returns its whole log. */
export async function deletePod(name: string): Promise<string> {
  const log = execa('kubectl', [...TARGET, 'logs', '--follow', name]);
  await Promise.race([log, new Promise((resolve) => log.stdout.once('data', resolve))]);
  await kubectl('delete', 'pod', name);
  return (await log).stdout;
}

export async function diagnostics(): Promise<string> {
  const logs = ['logs', '--all-containers', '--prefix', '--ignore-errors', '--tail=30'];
  const parts = [
    kubectl('get', 'pods', '--output=wide'),
    kubectl('events', '--types=Warning'),
    kubectl(...logs, '--selector=app.kubernetes.io/component!=etcd'),
  ];
  return (await Promise.all(parts.map((part) => part.catch(String)))).join('\n');
}
