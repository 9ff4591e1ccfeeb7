/** Run by driver-timeouts.real.test.ts inside namespaces. Clients cancel each statement that exceeds their timeout. */
import type pg from 'pg';
import { showDaemonLogs } from '../../../scripts/chaos/logs.ts';
import { waitForVoters } from '../../../scripts/lib/takeover.ts';
import { sendCancelRequest } from '../../support/lab/cancel.ts';
import { Authority } from '../../support/lab/certificates.ts';
import { connect, PgBouncer, waitFor } from '../../support/lab/index.ts';
import { NamespaceMachines } from '../../support/lab/machines.ts';
import { runScript } from '../../support/lab/script.ts';

const DEADLINE_MS = 60_000;
const TIMEOUTS_MS = [100, 500];

interface Driver {
  readonly name: string;
  readonly client: pg.Client;
  readonly encrypted: boolean;
  readonly timeoutMs: number;
  readonly acknowledged: number[];
}

async function run({ client, encrypted, timeoutMs }: Driver, sql: string): Promise<pg.QueryResult> {
  const timer = setTimeout(() => void sendCancelRequest(client, encrypted), timeoutMs);
  return await client.query(sql).finally(() => clearTimeout(timer));
}

/** Ends with the first error, which the end of the old primary causes at the latest. */
async function write(driver: Driver): Promise<void> {
  for (;;) {
    const result = await run(driver, 'INSERT INTO timed DEFAULT VALUES RETURNING id').catch(
      (error: { code?: string }) => (error.code === '57014' ? 'cancelled' : 'failed'),
    );
    if (result === 'failed') return;
    if (result !== 'cancelled') driver.acknowledged.push(result.rows[0].id);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

await runScript(async (lab) => {
  const { certfile, keyfile } = new Authority(lab.path('tls')).issue('server');
  const parameters = { ssl: 'on', ssl_cert_file: certfile, ssl_key_file: keyfile };
  const { cluster, network } = await NamespaceMachines.create(lab, {
    config: { postgresql: { parameters } },
  });
  await cluster.startDaemons();
  try {
    await waitForVoters(cluster, DEADLINE_MS, 'quorum');
    const old = await cluster.healthy();
    await old.query('CREATE TABLE timed (id serial)');
    const settings = {
      client_tls_sslmode: 'allow',
      client_tls_cert_file: certfile,
      client_tls_key_file: keyfile,
    };
    const pooler = await PgBouncer.start(lab, cluster.haproxy.ports.primary, { settings });
    const routes = {
      direct: { host: old.place.address, port: old.postgresPort },
      HAProxy: { port: cluster.haproxy.ports.primary },
      PgBouncer: { port: pooler.port },
    };
    const drivers: Driver[] = [];
    for (const [route, address] of Object.entries(routes))
      for (const encrypted of [false, true])
        for (const timeoutMs of TIMEOUTS_MS) {
          const ssl = encrypted && { rejectUnauthorized: false };
          const client = await connect({ ...address, ssl, statementMs: DEADLINE_MS });
          const name = `${route}, ${encrypted ? 'TLS' : 'plain text'}, ${timeoutMs} ms`;
          drivers.push({ name, client, encrypted, timeoutMs, acknowledged: [] });
        }

    const notCancelled: string[] = [];
    for (const driver of drivers) {
      const outcome = await run(driver, 'SELECT pg_sleep(10)').catch(String);
      if (!/due to user request/.test(String(outcome))) notCancelled.push(driver.name);
    }

    const writing = Promise.all(drivers.map(write));
    await waitFor('commits of every client', DEADLINE_MS, () =>
      drivers.every(({ acknowledged }) => acknowledged.length >= 5),
    );
    const ended = old.postmaster()?.pid;
    await network.isolate(
      old.name,
      cluster.others(old.name).map(({ name }) => name),
    );
    const next = await cluster.waitForPrimary({ not: old.name });
    await network.mend();
    await waitFor('the end of the old primary', DEADLINE_MS, () => old.postmaster()?.pid !== ended);
    // A client of PgBouncer that was between two transactions goes on at the new primary.
    for (const { client } of drivers) client.connection.stream.destroy();
    await writing;
    const kept = new Set((await next.query('TABLE timed')).map(({ id }) => id));
    const lost = drivers.flatMap(({ name, acknowledged }) => {
      const count = acknowledged.filter((id) => !kept.has(id)).length;
      return count === 0 ? [] : `${name}: ${count}`;
    });
    process.stdout.write(JSON.stringify({ notCancelled, lost }));
    return 0;
  } catch (error) {
    showDaemonLogs(cluster, undefined);
    throw error;
  }
});
