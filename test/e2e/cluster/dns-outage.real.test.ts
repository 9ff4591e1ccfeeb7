/** The daemons resolve names through a hosts file of their own, which the test empties. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { Authority, Cluster, Lab, LOOPBACK, query } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';

const SOON = { timeout: 60_000, interval: 200 };
const OWN_MOUNTS = ['unshare', '--user', '--map-current-user', '--keep-caps', '--mount'];
const mounts = await execa({ reject: false })`${OWN_MOUNTS} mount -t tmpfs tmpfs /mnt`;
const ETCD_NAMES = ['e1.test', 'e2.test', 'e3.test'];
/** etcd's certificate does not name this address, so a client must verify the name. */
const ETCD_ADDRESS = '127.0.0.2';
const HOSTS = `${ETCD_ADDRESS} ${ETCD_NAMES.join(' ')}\n127.0.0.1 n1.test n2.test\n`;

async function clusterWithNames(lab: Lab, hosts: string): Promise<Cluster> {
  const sources = join(lab.folder, 'nsswitch.conf');
  writeFileSync(hosts, HOSTS);
  writeFileSync(sources, 'hosts: files\n');
  const script =
    'mount --bind "$0" /etc/hosts && mount --bind "$1" /etc/nsswitch.conf && shift && exec "$@"';
  const enter = [...OWN_MOUNTS, 'sh', '-c', script, hosts, sources];
  const authority = new Authority(lab.path('tls'));
  const own = authority.issue('own', { names: ['127.0.0.1', ...ETCD_NAMES] });
  const cluster = await Cluster.create(lab, {
    nodes: 2,
    etcd: 3,
    haproxy: false,
    etcdOptions: { security: { authority: authority.file, server: own, client: own } },
    place: (name) => (name.startsWith('n') ? { ...LOOPBACK, enter } : LOOPBACK),
    dcs: { ttl: 20, retry_timeout: 6, failsafe_mode: true },
  });
  const { members } = cluster.etcd;
  const named = members.map(({ name, clientPort }) => `${name}.test:${clientPort}`);
  for (const [index, member] of members.entries()) {
    await member.kill();
    member.configure(members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(), [
      `--listen-client-urls=${member.url},https://${ETCD_ADDRESS}:${member.clientPort}`,
      `--advertise-client-urls=https://${named[index]}`,
    ]);
    await member.start();
  }
  await cluster.etcd.ready();
  const tls = { protocol: 'https', cacert: authority.file, cert: own.certfile, key: own.keyfile };
  for (const node of cluster.nodes)
    node.configure({
      etcd3: { hosts: named.join(), ...tls },
      restapi: { connect_address: `${node.name}.test:${node.restPort}` },
      postgresql: { listen: `${node.name}.test:${node.postgresPort}` },
    });
  await cluster.startDaemons();
  await cluster.healthy(SOON.timeout);
  return cluster;
}

it(
  'a primary reaches etcd, its peers and PostgreSQL at their last known addresses',
  needs(!mounts.failed, 'mount namespaces', { timeout: 240_000 }),
  async () => {
    const lab = Lab.open();
    onTestFinished(() => lab.close());
    const hosts = join(lab.folder, 'hosts');
    const cluster = await clusterWithNames(lab, hosts);
    const primary = await cluster.waitForPrimary();
    const sql = (text: string) => query({ port: primary.postgresPort }, text);
    const started = await sql('SELECT pg_postmaster_start_time()');
    const log = () => readFileSync(primary.log, 'utf8');
    const inFailsafe = async () => (await primary.rest('/patroni')).text.includes('failsafe_mode');
    await expect
      .poll(async () => (await cluster.etcd.get('/service/demo/failsafe'))?.value, SOON)
      .toMatch(/n1\.test.*n2\.test|n2\.test.*n1\.test/);

    writeFileSync(hosts, '');
    for (const member of cluster.etcd.members) {
      await member.stop();
      const write = { method: 'PATCH', body: { stopped: member.name } };
      await expect.poll(async () => (await primary.rest('/config', write)).status, SOON).toBe(200);
      await member.start();
      await cluster.etcd.ready();
    }
    expect(log()).toMatch(/DNS cannot resolve e\d\.test \(\w+\); using its last known address/);

    const sessions = `FROM pg_stat_activity WHERE application_name = 'Tenure'`;
    await sql(`SELECT pg_terminate_backend(pid) ${sessions}`);
    await expect.poll(() => sql(`SELECT pid ${sessions}`), SOON).not.toEqual([]);

    for (const member of cluster.etcd.members) await member.kill();
    await expect.poll(inFailsafe, SOON).toBe(true);

    writeFileSync(hosts, HOSTS);
    await expect.poll(log, SOON).toMatch(/DNS resolves e\d\.test again/);
    expect(await sql('SELECT pg_postmaster_start_time()')).toEqual(started);
  },
);
