/** The tutorial's cluster with backups and PgBouncer, under either daemon. */
import { parse } from 'yaml';
import {
  eventually,
  installOptional,
  joinThrough,
  primaryBehind,
  psql,
  standbys,
} from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine, Machines } from '../../../test/e2e/containers/machines.ts';
import {
  etcdStatus,
  type Login,
  loginAt,
  moveEtcdLeader,
  Tutorial,
} from '../../../test/e2e/containers/tutorial.ts';
import { waitFor } from '../../../test/support/lab/index.ts';
import type { Turn } from '../rows.ts';

export const STEP_MS = 240_000;
/** For work that grows with the data. */
export const LONG_MS = 1_200_000;
/** Like pgbench, the writer has no short timeout, and relies on HAProxy to close its session. */
export const WRITER = { everyMs: 20, pooled: true };

interface Roles {
  readonly primary: Machine;
  /** The standby that a switchover promotes. */
  readonly candidate: Machine;
  /** The standby whose port 5000 the clients use. */
  readonly entry: Machine;
}

/** What a round starts from. */
export interface Settled extends Roles, Turn {
  readonly machines: Machines;
}

/** @param binDir of another PostgreSQL than the newest */
export async function createFirst(machines: Machines, binDir?: string): Promise<Machine> {
  const first = machines.get('db1');
  await new Tutorial(machines).install();
  await installOptional(machines.all);
  const path = binDir === undefined ? '' : `env PATH=${binDir}:/usr/sbin:/usr/bin`;
  await first.run(
    `sudo ${path} tenurectl init --scope shop --stop-postgresql --pgbouncer --backup-repository /mnt/backups`,
  );
  // The power losses come in quick succession.
  await first.run('sudo tenurectl edit-config --force -s tenure.takeover_limit=1000');
  await eventually(first, 'sudo tenurectl backup list', /\d{8}-\d{6}F/);
  return first;
}

export async function createCluster(machines: Machines): Promise<void> {
  const first = await createFirst(machines);
  for (const one of machines.all.slice(1)) await joinThrough(first, one);
}

/** Waits for two quorum standbys that have replayed all WAL, and for etcd's leader to be on a standby's machine. */
export function settle(machines: Machines): Promise<Roles> {
  const observe = async (): Promise<Roles> => {
    const address = await primaryBehind(machines.get('db1'));
    const index = machines.all.findIndex((one) => one.address === address);
    const next = (step: number): Machine => machines.get(`db${((index + step) % 3) + 1}`);
    const roles = { primary: next(0), candidate: next(1), entry: next(2) };
    if ((await standbys(roles.entry)).length < 2) throw new Error('a standby is not in the quorum');
    const lagging =
      'SELECT application_name FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn > 1e6';
    if (await psql(roles.primary, lagging)) throw new Error('a standby lags');
    // Tenure does this by itself. Patroni gets the same start.
    if ((await etcdStatus(roles.primary)).leads) await moveEtcdLeader(machines, roles.entry);
    return roles;
  };
  return waitFor('a settled cluster', LONG_MS, observe, 1000);
}

/** A request that both daemons understand. */
export async function request(
  to: Machine,
  method: string,
  path: string,
  body: object,
  from = to,
): Promise<string> {
  const config = parse(await from.run('sudo cat /etc/tenure/main.yml'), { schema: 'failsafe' });
  const { username, password } = config.restapi.authentication;
  const data = method === 'GET' ? '' : `-d '${JSON.stringify(body)}'`;
  return await from.run(
    `curl -sS --fail-with-body --cacert /etc/tenure/tls/ca.crt -u ${username}:${password} -X ${method} ${data} https://${to.address}:8008${path}`,
  );
}

export async function withPgbench<T>(
  { primary, entry }: Roles,
  work: (login: Login) => Promise<T>,
) {
  const login = await loginAt(entry);
  await psql(primary, 'TRUNCATE pgbench_history');
  const pgbench = await entry.run('ls /usr/lib/postgresql/*/bin/pgbench | tail -1');
  // pgbench ends when a connection breaks, so it is started again, as a pool would reconnect.
  await entry.run(
    `sudo systemd-run --unit pgbench --collect -p StandardOutput=null -E PGPASSWORD=${login.password} sh -c 'while :; do
      ${pgbench} -h ${entry.address} -p 5000 -U postgres -n -c 8 -j 2 -T 3600 postgres; sleep 0.05; done'`,
  );
  return work(login).finally(() => entry.run('sudo systemctl stop pgbench'));
}

export async function write(machine: Machine, file: string, text: string): Promise<void> {
  await machine.run(`sudo tee ${file} <<'END'\n${text}END`);
}
