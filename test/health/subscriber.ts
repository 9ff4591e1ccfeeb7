/** Run by subscriber.real.test.ts inside namespaces. Two subscriptions go through one cut, and one waits for no standby. */
import { appendFile } from 'node:fs/promises';
import { join } from 'node:path';
import { showDaemonLogs } from '../../scripts/chaos/logs.ts';
import { waitForVoters } from '../../scripts/lib/takeover.ts';
import { type Node, PostgresServer, waitFor } from '../support/lab/index.ts';
import { NamespaceMachines } from '../support/lab/machines.ts';
import { runScript } from '../support/lab/script.ts';
import { doctorOn } from './doctor-on.ts';

const DEADLINE_MS = 90_000;
const ROWS = 100;

function verdictOn(node: Node) {
  return waitFor("doctor's verdict on commits", DEADLINE_MS, async (seen) => {
    const report = await doctorOn(node);
    const resilience = report.summary?.resilience ?? '';
    seen(resilience);
    const findings = report.findings.filter(({ id }) => id === 'settings.subscription-loses-rows');
    // The status of a new cluster may not show its synchronous standbys yet.
    if (resilience.includes('no standby is synchronous')) return false;
    return /^The cluster would survive.* lose /.test(resilience) && { findings, resilience };
  });
}

await runScript(async (lab) => {
  // The rows must reach the old primary between the cut and its suspension, so these times are the subject.
  const tenure = { takeover_after: '6s', standby_timeout: '12s' };
  const options = { haproxy: false, dcs: { tenure } };
  const { cluster, network } = await NamespaceMachines.create(lab, options);
  const publisher = await PostgresServer.create(lab, {
    name: 'publisher',
    parameters: { wal_level: 'logical', listen_addresses: `127.0.0.1,${network.clientsAddress}` },
  });
  await appendFile(join(publisher.dataDir, 'pg_hba.conf'), 'host all all samenet trust\n');
  await Promise.all([publisher.start(), cluster.startDaemons()]);

  /** Publishes one more row, and counts the missing ones once that has arrived. */
  async function missingOn(node: Node, table: string): Promise<number> {
    const [last] = await publisher.query(`INSERT INTO ${table} DEFAULT VALUES RETURNING id`);
    const rows = await waitFor(`the last row of ${table}`, DEADLINE_MS, async () => {
      const found = await node.query(`TABLE ${table}`);
      return found.some(({ id }) => id === last?.id) && found;
    });
    return last?.id - rows.length;
  }

  /** The table, the publication, the subscription and its slot all get `name`. */
  async function subscribe(node: Node, name: string, options = ''): Promise<void> {
    for (const server of [publisher, node])
      await server.query(`CREATE TABLE ${name} (id serial PRIMARY KEY)`);
    await publisher.query(`CREATE PUBLICATION ${name} FOR TABLE ${name}`);
    const connection = `host=${network.clientsAddress} port=${publisher.port} user=postgres`;
    await node.query(
      `CREATE SUBSCRIPTION ${name} CONNECTION '${connection}' PUBLICATION ${name} WITH (copy_data = false${options})`,
    );
    await missingOn(node, name);
  }

  /** Returns once the publisher would not send the rows of `risky` again. */
  async function publishRows(): Promise<void> {
    for (const table of ['plain', 'risky'])
      await publisher.query(`INSERT INTO ${table} SELECT FROM generate_series(1, ${ROWS})`);
    const [end] = await publisher.query('SELECT pg_current_wal_lsn() AS lsn');
    const sql =
      "SELECT FROM pg_replication_slots WHERE slot_name = 'risky' AND confirmed_flush_lsn >= $1";
    await waitFor('the confirmation by the old primary', DEADLINE_MS, async () => {
      return (await publisher.query(sql, [end?.lsn])).length > 0;
    });
  }

  try {
    await waitForVoters(cluster, DEADLINE_MS);
    const old = await cluster.healthy();
    await subscribe(old, 'plain');
    const before = await verdictOn(old);
    await subscribe(old, 'risky', ', synchronous_commit = local');
    const after = await verdictOn(old);

    await network.isolate(
      old.name,
      cluster.others(old.name).map(({ name }) => name),
    );
    await publishRows();
    const next = await cluster.waitForPrimary({ not: old.name });
    await network.mend();
    // Until it is a standby, the old primary could also take the last rows.
    await cluster.healthy(DEADLINE_MS);
    const missing = {
      plain: await missingOn(next, 'plain'),
      risky: await missingOn(next, 'risky'),
    };
    process.stdout.write(JSON.stringify({ before, after, missing }));
    return 0;
  } catch (error) {
    showDaemonLogs(cluster, undefined);
    throw error;
  }
});
