/** Each cause for which PostgreSQL refuses Tenure's own roles, on the machines of `init`. db1 is the primary. */
import pg from 'pg';
import { beforeAll, expect, it } from 'vitest';
import type { Cause } from '../../src/health/login-causes.ts';
import { PGBOUNCER_ROLE } from '../../src/machines/pgbouncer/config.ts';
import { readMachine } from '../../src/machines/settings.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { PORTS, type TestMachine } from '../machines/site.ts';
import { waitFor } from '../support/lab/index.ts';
import { typeRemedies } from './doctor-on.ts';

const DEADLINE_MS = 90_000;
const SOON = { timeout: DEADLINE_MS, interval: 500 };
/** These come from the lab's configuration and machine. */
const STANDING = /^(backup\.not-configured|disk\.|etcd\.version|.*\.slow)/;
const END_STREAMS = 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication';

export const faultsOn = async (machine: TestMachine): Promise<Finding[]> =>
  (await machine.doctor()).findings.filter(({ id }) => !STANDING.test(id));

export function refusedLogins(machines: () => readonly [TestMachine, TestMachine]): void {
  let db1: TestMachine;
  let roles: Record<string, string>;

  /** As an operator's own superuser in the application's database. `:rewind` stands for that role's name. */
  async function run(statements: readonly string[], port = PORTS.postgres): Promise<void> {
    const login = { user: 'dba', password: 'dba', database: 'app', query_timeout: 20_000 };
    const client = new pg.Client({ ...db1.login(port), ...login });
    await client.on('error', () => undefined).connect();
    try {
      for (const statement of statements)
        await client.query(statement.replace(/:(\w+)/g, (_, use) => `"${roles[use]}"`));
    } finally {
      await client.end();
    }
  }

  /** Waits for exactly these findings. A standby that cannot log in also leaves a single copy, which no cause replaces. */
  const finds = (...expected: string[]) =>
    waitFor(`findings [${expected}]`, DEADLINE_MS, async (seen) => {
      const found = (await faultsOn(db1)).filter(
        ({ id }) => expected.length === 0 || id !== 'failover.single-copy',
      );
      const labels = found.map(({ id, subject }) => `${id} ${subject ?? ''}`.trim());
      seen(`${found.length}: ${labels}: ${JSON.stringify(found)}`);
      return `${labels}` === `${expected}` && found;
    });

  async function repairs(cause: Cause): Promise<void> {
    await typeRemedies(await finds(`hba.login-failed ${cause}`));
    await finds();
  }

  beforeAll(async () => {
    [db1] = machines();
    roles = { ...(await readMachine(db1.layout)).cluster.roles, pooler: PGBOUNCER_ROLE };
    await db1.values("CREATE ROLE dba SUPERUSER LOGIN PASSWORD 'dba'");
    await db1.values('CREATE DATABASE app');
    await finds();
  });

  it("prints psql commands that work after a change of the superuser's password", async () => {
    await run([
      "ALTER ROLE :superuser PASSWORD 'mine'",
      "SELECT pg_create_physical_replication_slot('forgotten', true)",
    ]);
    const found = await finds('hba.login-failed password', 'slots.idle forgotten');
    await typeRemedies(found.slice(1));
    expect(await finds('hba.login-failed password')).toMatchObject([{ severity: 'warning' }]);
  });

  it("repairs the passwords that another server's dump has replaced", async () => {
    const changes = Object.keys(roles).map((use) => `ALTER ROLE :${use} PASSWORD 'theirs'`);
    await run([...changes, END_STREAMS]);
    await repairs('password');
    expect(await db1.values('SELECT 1', PORTS.pgbouncer)).toEqual([1]);
  });

  it('repairs the cause no-login, and the standby streams again', async () => {
    await run(['ALTER ROLE :replication NOLOGIN', END_STREAMS]);
    await repairs('no-login');
  });

  it.each<[Cause, string[]]>([
    ['attribute', ['ALTER ROLE :replication NOREPLICATION']],
    [
      'expired',
      ['rewind', 'superuser'].map((use) => `ALTER ROLE :${use} VALID UNTIL '2001-01-01'`),
    ],
    ['role-limit', ['ALTER ROLE :rewind CONNECTION LIMIT 0']],
    ['database-limit', ['ALTER DATABASE postgres CONNECTION LIMIT 0']],
    ['connect-privilege', ['REVOKE CONNECT ON DATABASE postgres FROM PUBLIC']],
    ['role-setting', ["ALTER DATABASE postgres SET session_preload_libraries = 'missing'"]],
    ['closed-database', ['ALTER DATABASE postgres ALLOW_CONNECTIONS false']],
  ])('repairs the cause %s', async (cause, statements) => {
    await run(statements);
    // The next test sees that this finding has cleared.
    await typeRemedies(await finds(`hba.login-failed ${cause}`));
  });

  it('keeps ports 5000 and 6432 without the database postgres, and creates it again', async () => {
    await run(['DROP DATABASE postgres WITH (FORCE)']);
    const inTemplate1 = "SELECT count(*)::int FROM pg_stat_activity WHERE datname = 'template1'";
    const serves = () =>
      Promise.all(
        [PORTS.primary, PORTS.replicas, PORTS.pgbouncer].map((port) => run(['SELECT'], port)),
      );
    await expect.poll(() => serves().then(() => 'served', String), SOON).toBe('served');
    const found = await finds('hba.login-failed missing-database');
    await serves();
    await typeRemedies(found);
    await finds();
    for (const machine of machines())
      await expect.poll(() => machine.values(inTemplate1), SOON).toEqual([0]);
  });

  it('creates a dropped role again', async () => {
    await db1.values(`DROP OWNED BY "${roles.rewind}"`);
    await run(['DROP ROLE :rewind']);
    await repairs('missing-role');
  });

  it.each([
    ['hba.replication-rejected', 'host replication all all reject'],
    ['hba.login-failed rule', 'local all all reject'],
  ])('repairs %s for all members', async (label, rule) => {
    await db1.edit('--no-check', '--add', `postgresql.pg_hba=${rule}`);
    await typeRemedies(await finds(label));
    await finds();
    await db1.edit('--remove', `postgresql.pg_hba=${rule}`);
  });

  it('lets another superuser admit the one that is locked out', async () => {
    await run(['ALTER ROLE :superuser NOLOGIN']);
    await typeRemedies(await finds('hba.login-failed no-login'), { env: { PGPASSWORD: 'dba' } });
    await finds();
  });
}
