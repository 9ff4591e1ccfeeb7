/** Run by cut-off.real.test.ts inside namespaces. The ttl outlasts the run, so no lease stops a primary. */
import type pg from 'pg';
import { showDaemonLogs } from '../../../scripts/chaos/logs.ts';
import { waitForVoters } from '../../../scripts/lib/takeover.ts';
import { readProcess } from '../../../src/base/proc.ts';
import { sendCancelRequest } from '../../support/lab/cancel.ts';
import { type Node, waitFor } from '../../support/lab/index.ts';
import { NamespaceMachines } from '../../support/lab/machines.ts';
import { runScript } from '../../support/lab/script.ts';

const DEADLINE_MS = 60_000;

const outcomeOf = (query: Promise<unknown>): Promise<string> =>
  query.then(
    () => 'answered',
    () => 'failed',
  );

function suspension(node: Node): Promise<boolean> {
  return waitFor(`the suspension of ${node.name}`, DEADLINE_MS / 2, () =>
    node.postgresProcesses().every(({ pid }) => readProcess(pid)?.state === 'T'),
  );
}

await runScript(async (lab) => {
  const machines = await NamespaceMachines.create(lab, { dcs: { ttl: 600 } });
  const { cluster, network } = machines;
  await cluster.startDaemons();

  async function settled(): Promise<Node> {
    await waitForVoters(cluster, DEADLINE_MS, 'quorum');
    return await cluster.healthy();
  }

  async function sessionOn(node: Node): Promise<pg.Client> {
    const client = await node.connect({ statementMs: 2 * DEADLINE_MS });
    return client.on('error', () => undefined);
  }

  /** To the primary, frozen processes look like starved machines and a slow etcd. */
  async function withFrozenPeers(primary: Node): Promise<string> {
    const session = await sessionOn(primary);
    // etcd comes first, so that the primary cannot take the standbys out of /sync.
    for (const member of cluster.etcd.members) member.pause();
    const thaws = cluster.others(primary.name).map((node) => node.freeze());
    await waitFor('failed health checks', DEADLINE_MS, async () => {
      return (await primary.rest('/primary')).status === 503;
    });
    const outcome = await outcomeOf(session.query('SELECT pg_sleep(1)'));
    for (const thaw of thaws) thaw();
    for (const member of cluster.etcd.members) member.resume();
    return outcome;
  }

  /** Cuts each standby from both other machines, so that no takeover is possible. */
  async function throughOutage(primary: Node, meanwhile: () => Promise<unknown>): Promise<string> {
    const session = await sessionOn(primary);
    for (const { name } of cluster.others(primary.name))
      await network.isolate(
        name,
        cluster.others(name).map((other) => other.name),
      );
    await suspension(primary);
    const outcome = outcomeOf(session.query('INSERT INTO cut VALUES (0)'));
    await meanwhile();
    await network.mend();
    return await outcome;
  }

  async function throughTakeover(old: Node): Promise<unknown> {
    const [reader, local, waiting] = [
      await sessionOn(old),
      await sessionOn(old),
      await sessionOn(old),
    ];
    await local.query('SET synchronous_commit = local');
    await network.isolate(
      old.name,
      cluster.others(old.name).map(({ name }) => name),
    );
    const cancelledCommit = outcomeOf(waiting.query('INSERT INTO cut VALUES (1)'));
    await suspension(old);
    const read = outcomeOf(reader.query('SELECT FROM cut'));
    const localCommit = outcomeOf(local.query('INSERT INTO cut VALUES (2)'));
    await sendCancelRequest(waiting);
    const next = await cluster.waitForPrimary({ not: old.name });
    await next.query('INSERT INTO cut VALUES (0)');
    await network.mend();
    const outcomes = {
      read: await read,
      localCommit: await localCommit,
      cancelledCommit: await cancelledCommit,
    };
    await settled();
    return { ...outcomes, rows: await old.query('SELECT id FROM cut WHERE id > 0') };
  }

  try {
    await (await settled()).query('CREATE TABLE cut (id int)');
    const frozenPeers = await withFrozenPeers(await settled());
    const networkReturns = await throughOutage(await settled(), async () => undefined);
    const restarted = await settled();
    const daemonRestarts = await throughOutage(restarted, async () => {
      await restarted.kill();
      await restarted.start();
      // Standbys that find neither a daemon nor PostgreSQL after the outage are right to take over.
      await waitFor('the restarted daemon', DEADLINE_MS, () => restarted.rest('/patroni'));
    });
    const replaced = await throughTakeover(await settled());
    process.stdout.write(JSON.stringify({ frozenPeers, networkReturns, daemonRestarts, replaced }));
    return 0;
  } catch (error) {
    showDaemonLogs(cluster, undefined);
    throw error;
  }
});
