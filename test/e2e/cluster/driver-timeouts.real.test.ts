/** A cancel request does not end a commit's wait for its standby (promise P3, field D38). */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { readProcess } from '../../../src/base/proc.ts';
import { sendCancelRequest } from '../../support/lab/cancel.ts';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';
import { saidBy } from '../daemon/watching.ts';

const DEADLINE_MS = 200_000;
const SOON = { timeout: 30_000 };

describe('a takeover', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it('loses no commit of clients with timeouts, on any route', {
    timeout: DEADLINE_MS + 10_000,
  }, async () => {
    const script = [process.execPath, 'test/e2e/cluster/driver-timeouts.ts'];
    const { notCancelled, lost } = JSON.parse(await inNamespaces(script, DEADLINE_MS));
    expect.soft(notCancelled).toEqual([]);
    await guarantee('lost commit', () => expect(lost).toEqual([]));
  });
});

describe('a cancelled commit that no standby receives', { timeout: DEADLINE_MS }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let primary: Node;
  let receiver: number;

  beforeAll(async () => {
    lab = Lab.open();
    const dcs = { ttl: 60, synchronous_mode: true, synchronous_mode_strict: true };
    cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, dcs });
    primary = await cluster.healthy();
    await primary.query('CREATE TABLE waits ()');
  }, DEADLINE_MS);
  afterEach(() => void process.kill(receiver, 'SIGCONT'));
  afterAll(() => lab.close());

  /** Stops the standby's walreceiver, commits, and returns once the daemon has seen the cancel. */
  async function cancelCommit(): Promise<{ pid: number; outcome: () => string }> {
    await primary.query('INSERT INTO waits DEFAULT VALUES');
    const [standby] = cluster.others(primary.name) as [Node];
    receiver = (await standby.query('SELECT pid FROM pg_stat_wal_receiver'))[0]?.pid;
    process.kill(receiver, 'SIGSTOP');
    const client = await primary.connect({ statementMs: DEADLINE_MS });
    const pid: number = (await client.query('SELECT pg_backend_pid() AS pid')).rows[0].pid;
    let outcome = 'waits';
    client.on('notice', ({ message = '' }) => {
      if (message.startsWith('canceling wait')) outcome = 'acknowledged without a standby';
    });
    const end = (how: string) => (): void => {
      if (outcome === 'waits') outcome = how;
    };
    client.query('INSERT INTO waits DEFAULT VALUES').then(end('acknowledged'), end('failed'));
    await waitFor('the stop of the backend', SOON.timeout, () => readProcess(pid)?.state === 'T');
    await sendCancelRequest(client);
    await expect.poll(() => saidBy(primary), SOON).toContain(`backend ${pid} was cancelled`);
    return { pid, outcome: () => outcome };
  }

  it('keeps waiting until the standby has it, while other statements can be cancelled', async () => {
    const { outcome } = await cancelCommit();
    const reader = await primary.connect();
    const sleep = reader.query('SELECT pg_sleep(60)').catch(String);
    const sleeps =
      "SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND application_name <> 'Tenure'";
    await expect.poll(() => primary.query(sleeps), SOON).toHaveLength(1);
    await sendCancelRequest(reader);
    expect(await sleep).toContain('due to user request');
    expect(outcome()).toBe('waits');
    process.kill(receiver, 'SIGCONT');
    await expect.poll(outcome, SOON).toBe('acknowledged');
  });

  it('is noticed by a loop in the server, and by the daemon if that loop is ended', async () => {
    const loops = `FROM pg_stat_activity WHERE application_name = 'Tenure' AND wait_event = 'PgSleep'`;
    await expect
      .poll(() => primary.query(`SELECT pg_terminate_backend(pid) ${loops}`), SOON)
      .toHaveLength(1);
    const { outcome } = await cancelCommit();
    process.kill(receiver, 'SIGCONT');
    await expect.poll(outcome, SOON).toBe('acknowledged');
    await expect.poll(() => primary.query(`SELECT ${loops}`), SOON).toHaveLength(1);
  });

  it('ends without an acknowledgement by pg_terminate_backend', async () => {
    const { pid, outcome } = await cancelCommit();
    await primary.query('SELECT pg_terminate_backend($1)', [pid]);
    await expect.poll(outcome, SOON).toBe('failed');
  });

  it("ends without an acknowledgement when the daemon's session is lost", async () => {
    const { outcome } = await cancelCommit();
    // A daemon that has logged in again before its next look at the commit rightly lets it wait on.
    const afterLoss = async (): Promise<string> => {
      await primary.query(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'Tenure'",
      );
      return outcome();
    };
    await expect.poll(afterLoss, { ...SOON, interval: 1000 }).toBe('failed');
  });

  it('is continued by the next daemon after a crash', async () => {
    const { outcome } = await cancelCommit();
    await primary.kill();
    process.kill(receiver, 'SIGCONT');
    await primary.start();
    await expect.poll(outcome, SOON).toBe('acknowledged');
  });
});
