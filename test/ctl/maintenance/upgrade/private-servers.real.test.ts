/** Nothing writes in the servers that pg_upgrade starts, and no subscription resumes after a rollback. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { tellOnFailure } from '../../../e2e/daemon/watching.ts';
import {
  type Cluster,
  guarantee,
  Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
} from '../../../support/lab/index.ts';
import { needs } from '../../../support/needs.ts';
import { DEADLINE_MS, tenurectl, until } from '../site.ts';
import {
  amcheck,
  NEW,
  NEW_BIN_DIR,
  NEWEST,
  NEWEST_BIN_DIR,
  OLD,
  startUpgradable,
  succeeds,
  UPGRADE,
  versionOf,
} from './site.ts';

const POLL = { timeout: DEADLINE_MS, interval: 250 };

describe('a subscriber', needs(NEW > OLD, 'a newer PostgreSQL', { timeout: 400_000 }), () => {
  let lab: Lab;
  let cluster: Cluster;
  let primary: Node;
  let publisher: PostgresServer;
  let writer: SteadyWriter;

  const idsOn = async (server: Node | PostgresServer): Promise<string[]> =>
    (await server.query(`SELECT id FROM ${writer.table} ORDER BY 1`)).map(({ id }) => id);

  beforeAll(async () => {
    lab = Lab.open();
    const dcs = { postgresql: { parameters: { wal_retrieve_retry_interval: 100 } } };
    cluster = await startUpgradable(lab, { nodes: 2, pgbouncer: false, dcs });
    primary = await cluster.waitForPrimary();
    const parameters = { wal_level: 'logical' };
    publisher = await PostgresServer.start(lab, { name: 'publisher', parameters });
    writer = await SteadyWriter.start({ port: publisher.port, everyMs: 20 });
    await publisher.query(`CREATE PUBLICATION incoming FOR TABLE ${writer.table}`);
    // Only the servers of pg_upgrade have no address.
    await primary.query(`CREATE TABLE ${writer.table} (id bigint PRIMARY KEY, at timestamptz,
      is_from_pg_upgrade boolean DEFAULT current_setting('listen_addresses') = '')`);
    await primary.query(
      `CREATE SUBSCRIPTION incoming CONNECTION 'host=127.0.0.1 port=${publisher.port} user=postgres dbname=postgres' PUBLICATION incoming`,
    );
    const ready = "SELECT FROM pg_subscription_rel WHERE srsubstate = 'r'";
    await until('the initial copy', async () => (await primary.query(ready)).length > 0);
  }, 400_000);
  beforeEach(() => tellOnFailure(cluster.nodes));
  afterAll(async () => {
    await writer?.stop();
    await lab.close();
  });

  it('has sound tables after an upgrade under writes, and has confirmed no row that it lacks', async () => {
    await succeeds(lab, primary, ...UPGRADE, '--abandon-logical-slots');
    await writer.stop();
    await primary.query('CREATE EXTENSION amcheck');
    await guarantee('lost commit', () => amcheck(primary));
    // pg_amcheck no longer sees such a row once the new cluster has used its transaction ID.
    const damaged = `SELECT count(*)::int FROM ${writer.table} WHERE is_from_pg_upgrade`;
    expect(await primary.query(damaged)).toEqual([{ count: 0 }]);
    // The publisher still has each change that the subscriber lacks.
    const left = await publisher.query(`SELECT substring(data FROM 'id\\[bigint\\]:(\\d+)') AS id
      FROM pg_copy_logical_replication_slot('incoming', 'peek', true, 'test_decoding') copied,
        pg_logical_slot_peek_changes(copied.slot_name, NULL, NULL)`);
    const known = new Set([...left.map(({ id }) => id), ...(await idsOn(primary))]);
    const lost = (await idsOn(publisher)).filter((id) => !known.has(id));
    await guarantee('lost commit', () => expect(lost).toEqual([]));
  });

  it('has its subscription disabled by a rollback', async () => {
    const output = await succeeds(lab, primary, 'upgrade', '--rollback', '--force');
    primary = await cluster.healthy(DEADLINE_MS);
    expect(await versionOf(primary)).toBe(OLD);
    for (const node of cluster.nodes)
      expect(await node.query('SELECT subname, subenabled FROM pg_subscription')).toEqual([
        { subname: 'incoming', subenabled: false },
      ]);
    expect(output).toContain('the subscription incoming will be disabled');
    // It was never enabled on the new version, so it misses nothing.
    await primary.query('ALTER SUBSCRIPTION incoming ENABLE');
    const published = await idsOn(publisher);
    await guarantee('lost commit', () =>
      expect.poll(() => idsOn(primary), POLL).toEqual(published),
    );
  });
});

describe(
  'a login trigger that writes',
  needs(NEW >= 17 && NEWEST > NEW, 'PostgreSQL 17 and 18', { timeout: 400_000 }),
  () => {
    const upgrade = ['upgrade', '--to', String(NEWEST), '--bin-dir', NEWEST_BIN_DIR, '--force'];
    let lab: Lab;
    let cluster: Cluster;
    let primary: Node;

    const logins = async (): Promise<number> =>
      (await primary.query('SELECT count(*)::int AS logins FROM logins'))[0]?.logins;

    beforeAll(async () => {
      lab = Lab.open();
      const config = { postgresql: { bin_dir: NEW_BIN_DIR } };
      cluster = await startUpgradable(lab, { nodes: 1, pgbouncer: false, config });
      primary = await cluster.waitForPrimary();
      // Only the servers of pg_upgrade have no address.
      await primary.query(`CREATE TABLE logins (at timestamptz);
        CREATE FUNCTION note_login() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
          IF current_setting('listen_addresses') = '' THEN INSERT INTO public.logins VALUES (now()); END IF;
        END $$;
        CREATE EVENT TRIGGER note_login ON login EXECUTE FUNCTION note_login()`);
    }, 400_000);
    beforeEach(() => tellOnFailure(cluster.nodes));
    afterAll(() => lab.close());

    it('undoes the upgrade if a setting of its database makes it fire in the old server', async () => {
      await primary.query('ALTER DATABASE postgres SET event_triggers = on');
      const { code, output } = await tenurectl(lab, primary, ...upgrade);
      expect([code, output]).toEqual([1, expect.stringContaining('next transaction ID moved')]);
      await cluster.healthy(DEADLINE_MS);
      expect(await versionOf(primary)).toBe(NEW);
      await guarantee('lost commit', async () => expect(await logins()).toBeGreaterThan(0));
    });

    it('otherwise fires in neither server', async () => {
      await primary.query('ALTER DATABASE postgres RESET event_triggers; TRUNCATE logins');
      await succeeds(lab, primary, ...upgrade);
      expect([await versionOf(primary), await logins()]).toEqual([NEWEST, 0]);
    });
  },
);
