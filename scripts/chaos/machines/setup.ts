/** The tutorial's cluster with everything on. */
import { asRoot, eventually, psql } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import { waitFor } from '../../../test/support/lab/index.ts';
import { CREATE_LISTS } from '../lists.ts';
import { CREATE_TABLE, TABLE } from '../rows.ts';
import { APP } from './clients.ts';
import type { Operator } from './operator.ts';
import { OLD_VERSION, PATIENCE_MS, type Scene } from './scene.ts';
import { resubscribe, SLOT } from './subscriber.ts';

const INIT =
  'init --scope shop --pgbouncer --backup-repository /mnt/backups --certificate-lifetime 10min';
const SETTINGS = [
  '-p wal_level=logical',
  '-s tenure.backup.schedule.incremental=5min',
  // Faults come more often than the limit allows.
  '-s tenure.takeover_limit=1000',
].join(' ');
/** With an hour of old revisions, etcd would grow for the whole run. */
const SHORT_HISTORY = `sudo -u postgres sed -i '/^auto-compaction-retention/s/1h/1m/' /etc/tenure/etcd.yml`;

export async function install(machine: Machine): Promise<void> {
  await machine.run('sudo dpkg -i tenure_*.deb');
}

export async function join(scene: Scene, operator: Operator, machine: Machine): Promise<void> {
  const printed = await operator.ctl('join-token create');
  const [, token, line = printed] = /echo (\S+) .*tenurectl (join .*)/.exec(printed) ?? [];
  const args = line.replace('--token-file -', `--token ${token}`);
  scene.away.delete(machine.name);
  await operator.ctl(args, { on: machine });
  await scene.fault?.over;
  await machine.run(SHORT_HISTORY);
}

async function prepareOutside({ outside }: Scene): Promise<void> {
  await outside.run(
    asRoot(`pg_createcluster ${OLD_VERSION} main -o wal_level=logical -o listen_addresses=${outside.name} -o wal_receiver_timeout=15s -o wal_retrieve_retry_interval=2s
      echo host all all samenet trust >> /etc/postgresql/${OLD_VERSION}/main/pg_hba.conf
      pg_ctlcluster ${OLD_VERSION} main start`),
  );
  await psql(
    outside,
    `CREATE DATABASE ${APP.database}; CREATE DATABASE legacy;
     \\c ${APP.database}
     ${CREATE_TABLE};
     \\c legacy
     CREATE TABLE items (id int PRIMARY KEY, name text);
     INSERT INTO items SELECT n, md5(n::text) FROM generate_series(1, 50000) n`,
  );
}

export async function createCluster(scene: Scene, operator: Operator): Promise<void> {
  const { machines, receiver } = scene;
  await machines.boot(4);
  await Promise.all([...scene.members.map(install), prepareOutside(scene)]);
  const first = machines.get('db1');
  scene.away.add('db2').add('db3');
  await first.run('sudo chown postgres /mnt/backups');
  await first.run(`sudo env PATH=/usr/lib/postgresql/${OLD_VERSION}/bin:$PATH tenurectl ${INIT}`);
  await first.run(SHORT_HISTORY);
  await operator.ctl(`edit-config --force ${SETTINGS}`);
  await operator.ctl('restart --rolling --force');
  await psql(
    first,
    `CREATE ROLE ${APP.user} LOGIN REPLICATION PASSWORD '${APP.password}' IN ROLE pg_monitor;
     -- The standbys reject its writes several times a second.
     ALTER ROLE ${APP.user} SET log_min_messages = log;
     CREATE DATABASE ${APP.database} OWNER ${APP.user}`,
  );
  await scene.sql(
    `SET ROLE ${APP.user}; ${CREATE_TABLE}; ${CREATE_LISTS}; CREATE PUBLICATION ${SLOT} FOR TABLE ${TABLE}`,
  );
  await operator.ctl(
    `edit-config --force -s 'slots.${SLOT}={type: logical, database: ${APP.database}, plugin: pgoutput}'`,
  );
  const url = await receiver.listen(`${machines.subnet}1`);
  await first.run(
    `printf '%s\\n' ${url} ${url} | sudo tenurectl secret set notify-webhook notify-heartbeat`,
  );
  for (const name of [...scene.away]) await join(scene, operator, machines.get(name));
  await scene.distributeCa();
  scene.clients.start(scene.members);
  await resubscribe(scene);
  await eventually(first, 'sudo tenurectl backup list', /\d{8}-\d{6}F/);
  // Only the heartbeat tells of the loss of all machines.
  await waitFor('the heartbeat', PATIENCE_MS, () => receiver.heartbeats > 0, 500);
}
