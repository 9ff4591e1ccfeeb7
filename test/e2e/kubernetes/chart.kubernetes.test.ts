/** The life of one release on a real kubelet. Each test starts where the previous one ended. */
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import { SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { expectOnlyTls } from '../containers/encryption-checks.ts';
import { expectSafeDefaults } from '../defaults/checks.ts';
import {
  CHART,
  create,
  createVolume,
  DEADLINE_MS,
  deletePod,
  diagnostics,
  endpoint,
  field,
  helm,
  kubectl,
  leader,
  MEMBERS,
  standbys,
  tenurectl,
  WORK,
  withClient,
} from './release.ts';

const IMAGE = 'localhost/tenure:first';
const NEXT_IMAGE = 'localhost/tenure:second';
const DATABASE = '--set=extraEnv[0].name=POSTGRES_DB,extraEnv[0].value=shop';
const STEADY = { everyMs: 50, connectMs: 2000 };
const install = () =>
  helm('install', 'db', CHART, `--set=image=${IMAGE},antiAffinity=preferred`, DATABASE);
const upgrade = (...values: string[]) =>
  helm('upgrade', 'db', CHART, '--reset-then-reuse-values', `--set=${values.join()}`);
const passwords = () =>
  Promise.all(
    ['passwords', 'generated-tls', 'encryption'].map((name) => field(`secret/db-${name}`, '.data')),
  );
const eventually = (what: string, probe: () => Promise<unknown>) =>
  waitFor(what, DEADLINE_MS, probe, 2000);

let writer: SteadyWriter;
/** A time after the backup at which the table `dropped` existed. */
let beforeDrop: string;

async function expectNoLostRow(service = 'db-rw'): Promise<void> {
  await writer.acknowledges(20, DEADLINE_MS);
  const acknowledged = writer.acknowledged.map(({ id }) => id);
  const stored = await withClient(await endpoint(service, 5432), (client) => writer.ids(client));
  expect(acknowledged.filter((id) => !stored.has(id))).toEqual([]);
}

async function onlyTls(release: string, ports: readonly number[] = []): Promise<void> {
  const others = await Promise.all(ports.map((port) => endpoint(`${release}-rw`, port)));
  await expectOnlyTls({
    postgres: [await endpoint(`${release}-rw`, 5432), ...others],
    member: await field(`pod/${release}-postgres-0`, '.status.podIP'),
    etcd: await field(`pod/${release}-etcd-0`, '.status.podIP'),
  });
}

/** The lab's client sends statement_timeout at startup, which PgBouncer refuses. */
async function pooledClient(to: pg.ClientConfig): Promise<pg.Client> {
  const client = new pg.Client({ ...to, user: 'postgres' });
  client.on('error', () => {}); // the next statement fails too
  await client.connect();
  onTestFinished(() => client.end());
  return client;
}

beforeAll(async () => {
  await kubectl('create', 'namespace', 'databases');
  await kubectl('label', 'namespace/databases', 'pod-security.kubernetes.io/enforce=restricted');
  for (let n = 0; n < 18; n++) await createVolume(`disk-${n}`, 'ReadWriteOnce');
});

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') process.stderr.write(`${await diagnostics()}\n`);
});

afterAll(() => writer?.stop());

// `npm run test:upgrade` runs this test alone, and selects it by its title.
it('upgrades the earlier chart and its image, and then encrypts it, under a writer', async () => {
  const values =
    '--set=antiAffinity=preferred,replicas=2,haproxy.replicas=1,pgbouncer.enabled=true';
  const earlier = `${WORK}/earlier/package/deploy/helm/tenure`;
  await helm('install', 'old', earlier, `${values},image=localhost/tenure:earlier`);
  const login = await endpoint('old-rw', 5432);
  await withClient(login, (client) => client.query('SELECT'));
  writer = await SteadyWriter.start({ ...login, ...STEADY });
  await writer.acknowledges(20, DEADLINE_MS);

  await helm('upgrade', 'old', CHART, '--reuse-values', `--set=image=${IMAGE}`);
  await expectNoLostRow('old-rw');
  const advance = (stage: string) =>
    helm('upgrade', 'old', CHART, '--reset-then-reuse-values', `--set=encryption.stage=${stage}`);
  await expect(advance('required')).rejects.toThrow('one at a time');
  for (const stage of ['offered', 'preferred', 'required']) {
    await withClient({ ...login, ssl: false }, (client) => client.query('SELECT'));
    await advance(stage);
    await expectNoLostRow('old-rw');
  }
  await onlyTls('old', [6432]);
  await writer.stop();
  await helm('uninstall', 'old', '--cascade=foreground');
}, 1_800_000);

it('installs under the restricted profile, with a read-write and a read-only Service', async () => {
  await install();
  await expect(kubectl('run', 'plain', `--image=${IMAGE}`)).rejects.toThrow('violates PodSecurity');
  await standbys();
  writer = await SteadyWriter.start({ ...(await endpoint('db-rw', 5432)), ...STEADY });

  const { rows } = await withClient(await endpoint('db-ro', 5432), (client) =>
    client.query('SELECT pg_is_in_recovery()'),
  );
  expect(rows).toEqual([{ pg_is_in_recovery: true }]);
  expect(await tenurectl('show-config')).toContain('takeover_after: 1s');
});

it('lets the unprivileged application role write over verified TLS', async () => {
  const secret = async (name: string, key: string) =>
    Buffer.from(await field(`secret/${name}`, `.data.${key}`), 'base64').toString();
  const client = new pg.Client({
    ...(await endpoint('db-rw', 5432)),
    user: 'app',
    password: await secret('db-passwords', 'application'),
    ssl: { ca: await secret('db-generated-tls', 'ca\\.crt'), servername: 'db-rw.databases.svc' },
  });
  await client.connect();
  onTestFinished(() => client.end());
  await client.query('CREATE TABLE orders (id int)');
  expect((await client.query("SELECT FROM pg_database WHERE datname = 'shop'")).rowCount).toBe(1);
  await expect(client.query('CREATE ROLE other')).rejects.toThrow('permission denied');
});

it('refuses plain text, and admits nobody to etcd without a certificate', () => onlyTls('db'));

it('passes doctor', async () => {
  expect(await tenurectl('doctor')).toContain('would survive the loss of any one machine');
});

it('has the safe defaults', async () => {
  const member = async (pod: string) => {
    const login = await endpoint(pod, 5432);
    return { apis: [`https://${login.host}:8008`], login };
  };
  const [standby = ''] = (await standbys()).keys();
  const primary = await member(await leader());
  await expectSafeDefaults({ primary, standby: await member(standby), remote: {} });
});

it('loses no row of a client that stays connected to a primary that is cut off', async () => {
  const former = await leader();
  const inPod = (script: string) => kubectl('exec', former, '--', 'sh', '-c', script);
  const index = await inPod('cat /sys/class/net/eth0/iflink');
  const links = await execa('ip', ['-oneline', 'link', 'show', 'type', 'veth']);
  const link = new RegExp(`^${index}: (\\w+)`, 'm').exec(links.stdout)?.[1];
  if (!link) throw new Error(`no interface leads to ${former}`);
  const stored = async () => {
    const { rows } = await withClient(await endpoint('db-rw', 5432), (client) =>
      client.query('TABLE connected'),
    );
    return rows.map(({ id }) => String(id));
  };
  await inPod('psql -c "CREATE TABLE connected (id serial)"');
  // A local session prints each acknowledged id, until the demotion ends it.
  const session = inPod(
    "yes 'INSERT INTO connected DEFAULT VALUES RETURNING id; SELECT pg_sleep(0.02);' | psql -qAt -v ON_ERROR_STOP=1 || true",
  );
  await eventually('rows of the local session', async () => (await stored()).length > 5);

  await execa('ip', ['link', 'set', link, 'down']);
  const [output] = await Promise.all([session, writer.acknowledges(20, DEADLINE_MS)]).finally(() =>
    execa('ip', ['link', 'set', link, 'up']),
  );

  expect(await leader()).not.toBe(former);
  const acknowledged = output.split('\n').filter(Boolean);
  const kept = await stored();
  expect(acknowledged).not.toEqual([]);
  expect(acknowledged.filter((id) => !kept.includes(id))).toEqual([]);
  await expectNoLostRow();
});

it("switches over when the leader's pod is deleted, and the pod rejoins with another address", async () => {
  const former = await leader();
  const oldAddress = await field(`pod/${former}`, '.status.podIP');

  expect(await deletePod(former)).toContain('shutting down: switching over');

  const newAddress = (await standbys()).get(former);
  expect(newAddress).toBe(await field(`pod/${former}`, '.status.podIP'));
  expect(newAddress).not.toBe(oldAddress);
  await expectNoLostRow();

  await eventually('a switchover to the new pod', async () => {
    await tenurectl('switchover', '--candidate', former, '--force');
    return (await leader()) === former;
  });
  await expectNoLostRow();
});

it("loses no row when the leader's container crashes", async () => {
  const pod = `pod/${await leader()}`;
  const restarts = () => field(pod, '.status.containerStatuses[0].restartCount');
  const before = await restarts();

  // The chmod is what fsGroup does to a restored volume. The shell may die with the container.
  const crash = 'chmod g+w /var/lib/postgresql/data; kill -9 $(cat /proc/1/task/1/children)';
  await kubectl('exec', pod, '--', 'sh', '-c', crash).catch(() => {});

  await eventually('the container to restart', async () => (await restarts()) !== before);
  await standbys();
  await expectNoLostRow();
});

it('keeps its rows and passwords through a rolling update of every pod', async () => {
  const before = await passwords();
  await createVolume('shared', 'ReadWriteMany');
  await create('PersistentVolumeClaim', 'backups', {
    accessModes: ['ReadWriteMany'],
    resources: { requests: { storage: '1Gi' } },
  });

  await upgrade(
    `image=${NEXT_IMAGE}`,
    'zoneTags=true',
    'pgbouncer.enabled=true',
    'backup.enabled=true,backup.existingClaim=backups',
  );

  const images = await field('pods', '.items[*].spec.containers[*].image');
  expect(new Set(images.split(' '))).toEqual(new Set([NEXT_IMAGE]));
  expect(await passwords()).toEqual(before);
  await expectNoLostRow();
});

it("tags each member with its node's zone", async () => {
  expect(JSON.parse(await tenurectl('list', '--format=json'))).toMatchObject(
    MEMBERS.map((Member) => ({ Member, Tags: { zone: 'zone-a' } })),
  );
});

it("fails no statement through PgBouncer when the leader's pod is deleted", async () => {
  const former = await leader();
  const clients: pg.Client[] = [];
  for (const service of ['db-proxy-0', 'db-proxy-1', 'db-rw']) {
    const client = await pooledClient(await endpoint(service, 6432));
    await client.query('CREATE TABLE IF NOT EXISTS pooled ()');
    clients.push(client);
  }

  let deleted = false;
  const deletion = deletePod(former).finally(() => {
    deleted = true;
  });
  const writes = clients.map(async (client) => {
    while (!deleted) await client.query('INSERT INTO pooled SELECT FROM pg_sleep(0.05)');
  });

  const [log] = await Promise.all([deletion, ...writes]);
  expect(log.match(/paused postgres on pooler/g)).toHaveLength(2);
  expect(await leader()).not.toBe(former);
});

it('takes a backup and verifies it', async () => {
  // The first scheduled backup may still be running.
  await eventually('a backup', () => tenurectl('backup', 'create'));
  await eventually('a test restore', () => tenurectl('backup', 'verify'));
  expect(await tenurectl('backup', 'list')).toMatch(/\d{8}-\d{6}F/);

  await withClient(await endpoint('db-rw', 5432), async (client) => {
    await client.query('CREATE TABLE dropped AS SELECT 7 AS id');
    beforeDrop = (await client.query('SELECT now()::text')).rows[0].now;
    await client.query('DROP TABLE dropped');
    await client.query('SELECT pg_switch_wal()');
  });
});

it("refuses an upgrade and keeps etcd's quorum while a member is down", async () => {
  const signal = (name: string) =>
    kubectl('exec', 'db-etcd-0', '--', 'sh', '-c', `kill -${name} $(cat /proc/1/task/1/children)`);
  await signal('STOP');
  await kubectl('wait', 'pod/db-etcd-0', '--for=condition=Ready=false', '--timeout=5m');
  await expect(upgrade(`image=${IMAGE}`)).rejects.toThrow('pod db-etcd-0 is not ready');

  const uid = () => field('pod/db-etcd-2', '.metadata.uid');
  const before = await uid();
  await kubectl('delete', 'pod/db-etcd-2', '--wait=false');
  // Each check takes as long as the frozen member's timeout.
  for (let n = 0; n < 3; n++) {
    const health = kubectl('exec', 'db-etcd-1', '--', 'etcdctl', 'endpoint', 'health');
    await expect(health).rejects.toThrow('db-etcd-2:2379 is healthy');
  }
  expect(await uid()).toBe(before);

  await signal('CONT');
  await eventually('a new pod', async () => (await uid()) !== before);
  await kubectl('wait', 'pod/db-etcd-2', '--for=condition=Ready', '--timeout=5m');
  await expectNoLostRow();
});

it('replaces an etcd member that lost its volume', async () => {
  const etcdctl = (...args: string[]) =>
    kubectl('exec', 'db-etcd-0', '--', 'etcdctl', 'member', ...args);
  const memberId = async () => /^(\w+), started, db-etcd-2,/m.exec(await etcdctl('list'))?.[1];
  const oldId = await memberId();

  // etcd refuses a change of members for some seconds after one has reconnected.
  await eventually('etcd to remove the member', () => etcdctl('remove', String(oldId)));
  await eventually('etcd to accept a member', () =>
    etcdctl('add', 'db-etcd-2', '--peer-urls=https://db-etcd-2:2382'),
  );
  await kubectl('delete', 'pvc/data-db-etcd-2', 'pod/db-etcd-2');

  expect(await eventually('the new member to start', memberId)).not.toBe(oldId);
  await expectNoLostRow();
});

it('keeps its rows and passwords when it is uninstalled and installed again', async () => {
  const before = await passwords();
  await helm('uninstall', 'db', '--cascade=foreground');
  expect(await field('pods', '.items[*].metadata.name')).toBe('');
  await writer.stop();

  await install();

  expect(await passwords()).toEqual(before);
  const primary = await endpoint('db-rw', 5432);
  expect(await withClient(primary, (client) => writer.missing(client))).toEqual([]);
});

it('refuses to generate new passwords for existing data', async () => {
  await kubectl('delete', 'secret/db-passwords');
  await expect(upgrade(`image=${IMAGE}`)).rejects.toThrow('new passwords would not match');
});

it('restores the backup into a new release, which then gets a replica', async () => {
  await helm('uninstall', 'db');
  await helm(
    ...['install', 'restored', CHART, `--set=image=${IMAGE},antiAffinity=preferred,replicas=1`],
    '--set=backup.enabled=true,backup.existingClaim=backups',
    `--set=backup.restore.from=db,backup.restore.target=${beforeDrop}`,
  );
  await helm(
    ...['upgrade', 'restored', CHART, '--reset-then-reuse-values'],
    '--set=replicas=2,backup.restore.from=',
  );

  const { rows } = await withClient(await endpoint('restored-ro', 5432), (client) =>
    client.query('TABLE dropped'),
  );
  expect(rows).toEqual([{ id: 7 }]);
  await helm('uninstall', 'restored');
});

it('uses an external etcd with TLS and a login, and passwords from an existing Secret', async () => {
  // The API server's self-signed certificate is valid for the node's address.
  const [cert, key] = [`${WORK}/cert.pem`, `${WORK}/key.pem`];
  const address = `${await field('node/node', '.status.addresses[0].address')}:22379`;
  const password = `a "b" 'c' $d`;
  const etcd = execa({ reject: false, stdio: 'ignore' })`etcd --data-dir=${WORK}/external
    --listen-peer-urls=http://127.0.0.1:22380 --listen-client-urls=https://${address}
    --advertise-client-urls=https://${address} --cert-file=${cert} --key-file=${key}
    --client-cert-auth --trusted-ca-file=${cert}`;
  onTestFinished(() => void etcd.kill());
  const etcdctl = (...args: string[]) =>
    execa`etcdctl --endpoints=https://${address} --cacert=${cert} --cert=${cert} --key=${key} ${args}`;
  await eventually('etcd to start', () => etcdctl('endpoint', 'health'));
  await etcdctl('user', 'add', `root:${password}`);
  await etcdctl('auth', 'enable');
  const keys = ['password', 'superuser', 'replication', 'rewind', 'restapi', 'pgbouncer'];
  await kubectl(
    ...['create', 'secret', 'generic', 'mine', '--from-literal=username=root'],
    `--from-file=ca.crt=${cert},tls.crt=${cert},tls.key=${key}`,
    ...keys.map((name) => `--from-literal=${name}=${password}`),
  );

  const external = { hosts: [address], tlsSecret: 'mine', authSecret: 'mine' };
  await helm(
    ...['install', 'small', CHART, `--set-json=etcd.external=${JSON.stringify(external)}`],
    `--set=image=${IMAGE},replicas=1,haproxy.replicas=1,existingSecret=mine,pgbouncer.enabled=true`,
  );

  const host = await field('service/small-rw', '.spec.clusterIP');
  const client = await pooledClient({
    host,
    port: 6432,
    password,
    ssl: { rejectUnauthorized: false },
  });
  await client.query('CREATE TABLE t ()');
  const stored = await etcdctl(
    `--user=root:${password}`,
    'get',
    '/kubernetes/databases/small/leader',
  );
  expect(stored.stdout).toContain('small-postgres-0');
});
