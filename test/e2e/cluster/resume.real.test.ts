/** `resume` beside a primary whose daemon was stopped in the pause, as in an update of the daemons. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 60_000;
const TTL_MS = 6000;
let lab: Lab;
let cluster: Cluster;
let primary: Node;
let standby: Node;

const says = (node: Node, text: string) =>
  waitFor(`${node.name} to say "${text}"`, DEADLINE_MS, async () =>
    (await node.rest('/patroni')).text.includes(text),
  );
const setPause = (node: Node, pause: boolean) =>
  node.rest('/config', { method: 'PATCH', body: { pause }, deadlineMs: DEADLINE_MS });
const inRecovery = async (node: Node) =>
  (await node.query('SELECT pg_is_in_recovery() AS standby'))[0]?.standby;

async function resumeWithoutDaemon(): Promise<void> {
  await setPause(primary, true);
  await Promise.all([says(primary, 'paused.keep'), says(standby, 'paused.follow')]);
  await primary.stop(DEADLINE_MS);
  await says(standby, 'there is no leader');
  await setPause(standby, false);
}

/** The absence of a promotion has no event, so this watches for twice as long as an election would be delayed. */
async function staysStandby(): Promise<void> {
  const end = performance.now() + 2 * TTL_MS;
  await waitFor('two ttl to pass', DEADLINE_MS, async () => {
    const isPromoted = (await inRecovery(standby).catch(() => true)) === false;
    return isPromoted || performance.now() > end;
  });
  await guarantee('two writers', async () => expect(await inRecovery(standby)).toBe(true));
  await says(standby, 'still runs as a primary: start its daemon');
}

beforeAll(async () => {
  lab = Lab.open();
  const dcs = { ttl: TTL_MS / 1000, loop_wait: 1, retry_timeout: 2 };
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, dcs });
  primary = await cluster.healthy(DEADLINE_MS);
  standby = cluster.others(primary.name)[0] as Node;
}, 180_000);
afterAll(() => lab.close());

test('promotes no second primary, not even on a member that has restarted since', async () => {
  await resumeWithoutDaemon();
  await staysStandby();
  // This stops its PostgreSQL too, so the new daemon has neither a memory of the pause nor a WAL receiver.
  await standby.stop(DEADLINE_MS);
  await standby.start();
  await staysStandby();
  await primary.start();
  expect((await cluster.healthy(DEADLINE_MS)).name).toBe(primary.name);
}, 180_000);

test('promotes the standby once that primary has stopped', async () => {
  await resumeWithoutDaemon();
  await says(standby, 'still runs as a primary');
  await primary.killPostgres();
  await guarantee('no recovery', () =>
    waitFor('a promotion', DEADLINE_MS, async () => (await inRecovery(standby)) === false),
  );
}, 180_000);
