/** A new password for etcd that comes into the files first, as playbooks do it, with a role for the cluster's keys alone. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, Lab } from '../../support/lab/index.ts';
import { logged, logMark, tellOnFailure } from '../daemon/watching.ts';

const DEADLINE_MS = 45_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.create(lab, { nodes: 1, haproxy: false, dcs: { ttl: 20 } });
  const { etcd, nodes } = cluster;
  await etcd.etcdctl(['user', 'add', 'tenure:Secret-1']);
  await etcd.etcdctl(['role', 'add', 'ours']);
  const rights = ['readwrite', '--prefix=true', '/service/demo/'];
  await etcd.etcdctl(['role', 'grant-permission', 'ours', ...rights]);
  await etcd.etcdctl(['user', 'grant-role', 'tenure', 'ours']);
  await etcd.demandUsers('secret of root');
  for (const node of nodes) node.configure({ etcd3: { username: 'tenure', password: 'Secret-1' } });
  await cluster.startDaemons();
  await cluster.waitForPrimary();
});
afterAll(() => lab.close());

it('is used as soon as etcd knows it, and the primary goes on', async () => {
  tellOnFailure(cluster.nodes);
  const primary = await cluster.waitForPrimary();
  const postmaster = primary.postmaster();
  const mark = logMark(primary);
  primary.configure({ etcd3: { password: 'Secret-2' } });
  primary.daemon?.signal('SIGHUP');
  await logged(primary, mark, /etcd3: keeping the previous certificates and password/, DEADLINE_MS);
  const change = ['user', 'passwd', '--interactive=false', 'tenure'];
  await cluster.etcd.etcdctl(change, undefined, 'Secret-2\n');
  await logged(primary, mark, /reloaded the certificates and password for etcd/, DEADLINE_MS);
  await cluster.waitForPrimary();
  expect(primary.postmaster()).toEqual(postmaster);
});
