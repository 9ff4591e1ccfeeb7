/** The chart's safeguards for a rolling update, with real helm and etcd. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Etcd, type EtcdMember, Lab, waitFor } from '../../support/lab/index.ts';
import { helm, render } from './render.ts';

const DEADLINE_MS = 60_000;
let lab: Lab;

beforeAll(() => {
  lab = Lab.open();
});
afterAll(() => lab.close());

describe('helm upgrade', () => {
  type Pod = { readonly metadata?: object; readonly status?: object };
  const READY = { status: { conditions: [{ type: 'Ready', status: 'True' }] } };
  const UNREADY = {
    status: {
      conditions: [
        { type: 'PodScheduled', status: 'True' },
        { type: 'Ready', status: 'False' },
      ],
    },
  };
  const KINDS = {
    v1: ['Pod', 'Service', 'ConfigMap', 'Secret'],
    'apps/v1': ['StatefulSet'],
    'policy/v1': ['PodDisruptionBudget'],
    'networking.k8s.io/v1': ['NetworkPolicy'],
  };
  const groups = Object.keys(KINDS)
    .slice(1)
    .map((groupVersion) => ({
      name: groupVersion.replace('/v1', ''),
      versions: [{ groupVersion, version: 'v1' }],
    }));
  const DISCOVERY: Record<string, object> = {
    '/version': { major: '1', minor: '34', gitVersion: 'v1.34.0' },
    '/api': { kind: 'APIVersions', versions: ['v1'] },
    '/apis': { kind: 'APIGroupList', groups },
  };
  for (const [groupVersion, kinds] of Object.entries(KINDS))
    DISCOVERY[groupVersion === 'v1' ? '/api/v1' : `/apis/${groupVersion}`] = {
      kind: 'APIResourceList',
      groupVersion,
      resources: kinds.map((kind) => ({
        name: `${kind.toLowerCase()}s`,
        kind,
        namespaced: true,
        verbs: ['get'],
      })),
    };
  let pods: Record<string, Pod> = {};
  let kubeconfig: string;
  /** The part of the Kubernetes API that a dry run uses. */
  const api = createServer((request, response) => {
    const [path = ''] = (request.url ?? '').split('?');
    const name = /^\/api\/v1\/namespaces\/shop\/pods\/(.*)/.exec(path)?.[1];
    const { metadata, status }: Pod = pods[name ?? ''] ?? READY;
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name, ...metadata }, status };
    const body = name === undefined ? DISCOVERY[path] : pod;
    response.writeHead(body ? 200 : 404, { 'content-type': 'application/json' });
    response.end(JSON.stringify(body ?? {}));
  });

  beforeAll(async () => {
    const port = await lab.port();
    await once(api.listen(port, '127.0.0.1'), 'listening');
    kubeconfig = join(lab.folder, 'kubeconfig');
    const config = {
      clusters: [{ name: 'test', cluster: { server: `http://127.0.0.1:${port}` } }],
      contexts: [{ name: 'test', context: { cluster: 'test' } }],
      'current-context': 'test',
    };
    writeFileSync(kubeconfig, JSON.stringify(config), { mode: 0o600 });
  });
  afterAll(() => void api.close());

  function upgrade(changed: Record<string, Pod>, stage = 'auto'): Promise<string> {
    pods = changed;
    const target = [`--kubeconfig=${kubeconfig}`, '--namespace=shop', '--dry-run=server'];
    const command = ['template', 'db', '--is-upgrade', '--disable-openapi-validation'];
    return helm([...command, ...target], { existingSecret: 'mine', encryption: { stage } });
  }

  it.each<[string, Pod]>([
    ['db-etcd-0', UNREADY],
    ['db-postgres-1', { status: {} }],
    ['db-proxy-0', { ...READY, metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }],
  ])('is refused while %s is down', async (name, pod) => {
    await expect(upgrade({ [name]: pod })).rejects.toThrow(`pod ${name} is not ready`);
  });

  it('takes the encryption stages one at a time', async () => {
    expect(await upgrade({})).not.toContain('tenure/encryption');
    expect(await upgrade({}, 'offered')).toContain('tenure/encryption: offered');
    await expect(upgrade({}, 'preferred')).rejects.toThrow('has the encryption stage none');
  });

  it('generates no second CA for pods that have one', async () => {
    const pod = { ...READY, metadata: { annotations: { 'tenure/encryption': 'offered' } } };
    await expect(upgrade({ 'db-etcd-1': pod }, 'offered')).rejects.toThrow('would not trust');
  });

  const metadata = { annotations: { 'tenure/ignore-unready': 'true' } };
  it.each<[string, Record<string, Pod>]>([
    ['all pods are ready', {}],
    ['the update starts with the unready pods', { 'db-etcd-2': UNREADY, 'db-etcd-1': UNREADY }],
    ['the unready pod is exempt', { 'db-etcd-0': { ...UNREADY, metadata } }],
  ])('proceeds when %s', async (_case, changed) => {
    expect(await upgrade(changed)).toContain('kind: StatefulSet');
  });
});

it('keeps a deleted etcd pod running only while the quorum depends on it', async () => {
  const pod = (await render({}))['StatefulSet/db-etcd']?.spec?.template?.spec;
  expect(pod?.terminationGracePeriodSeconds).toBe(3600);
  const [shell = '', ...script] = pod?.containers[0]?.lifecycle?.preStop.exec.command ?? [];
  const etcd = await Etcd.start(lab, 3);
  const [down, other, deleted] = etcd.members as [EtcdMember, EtcdMember, EtcdMember];
  const env = {
    ETCDCTL_ENDPOINTS: etcd.members.map(({ host }) => host).join(),
    ETCD_ADVERTISE_CLIENT_URLS: deleted.url,
  };
  const preStop = (name: string) =>
    lab.spawn([shell, '-x', ...script], { name, cwd: lab.folder, env });

  await down.kill();
  await waitFor('a quorum of two', DEADLINE_MS, () => other.isHealthy());
  const waiting = await preStop('waiting');
  // The trace shows this assignment at the start, and whenever one other member is healthy.
  await waitFor('the hook to wait', DEADLINE_MS, () =>
    /(looks=0\n[\s\S]*){3}/.test(waiting.tail(200)),
  );
  await down.start();
  await waitFor('the hook to end', DEADLINE_MS, () => !waiting.isAlive());
  expect(await down.isHealthy()).toBe(true);

  await Promise.all([down.kill(), other.kill()]);
  const futile = await preStop('futile');
  await waitFor('the hook to end without a quorum', DEADLINE_MS, () => !futile.isAlive());
});
