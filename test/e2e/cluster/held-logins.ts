/** Run by held-logins.real.test.ts inside namespaces: logs in through HAProxy while the primary moves. */
import { connect, waitFor } from '../../support/lab/index.ts';
import { NamespaceMachines } from '../../support/lab/machines.ts';
import { runScript } from '../../support/lab/script.ts';

const DEADLINE_MS = 60_000;
/** Keeps a slow machine from reaching max_connections. */
const MOST_PENDING = 40;

await runScript(async (lab) => {
  const machines = await NamespaceMachines.create(lab);
  const { cluster } = machines;
  await cluster.startDaemons();

  async function logIn(): Promise<string> {
    const client = await connect({ port: cluster.haproxy.ports.primary, connectMs: DEADLINE_MS });
    // A session may be closed at any time. Only the login has to succeed.
    const result = await client.query('SELECT pg_is_in_recovery() AS standby').catch(() => null);
    await client.end();
    return result?.rows[0].standby ? 'standby' : 'ok';
  }

  /** The distinct outcomes of 50 logins a second. */
  async function loginsUntil(moved: Promise<unknown>): Promise<string[]> {
    const outcomes: string[] = [];
    const logins: Promise<unknown>[] = [];
    const timer = setInterval(() => {
      const since = performance.now();
      if (logins.length - outcomes.length < MOST_PENDING)
        logins.push(
          logIn()
            .catch((error) => `${error} after ${Math.round((performance.now() - since) / 1000)} s`)
            .then((one) => outcomes.push(one)),
        );
    }, 20);
    await moved.finally(() => clearInterval(timer));
    await Promise.all(logins);
    return [...new Set(outcomes)];
  }

  async function settled() {
    const primary = await cluster.healthy();
    await waitFor('two quorum standbys', DEADLINE_MS, async () => {
      const members = await cluster.membersSeenBy(primary);
      return members.filter(({ role }) => role === 'quorum_standby').length === 2;
    });
    await logIn();
    return primary;
  }

  const switchover = await loginsUntil((await settled()).switchOver(DEADLINE_MS));

  // Logins start after each fault, because one that has reached the server ends with it.
  await (await settled()).killPostgres();
  const crash = await loginsUntil(logIn());

  const lost = await settled();
  await cluster.etcd.moveLeader(lost.name === 'n1' ? 'e2' : 'e1');
  await machines.cutPower(lost);
  const next = cluster.waitForPrimary({ not: lost.name });
  const powerLoss = await loginsUntil(next);

  await machines.cutPower(await next);
  const noPrimary = await logIn().catch(String);
  process.stdout.write(JSON.stringify({ switchover, crash, powerLoss, noPrimary }));
  return 0;
});
