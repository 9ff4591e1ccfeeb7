/** Times "Three Docker hosts" with a new database: from the first `docker run` to three healthy hosts, and a power loss. */
import { loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import {
  dockerHosts,
  EXEC,
  leaderSeenBy,
  PAGE,
  startNewCluster,
} from '../../../test/e2e/containers/docker-hosts.ts';
import type { Machines } from '../../../test/e2e/containers/machines.ts';
import { Tutorial } from '../../../test/e2e/containers/tutorial.ts';
import { connect, SteadyWriter } from '../../../test/support/lab/index.ts';

/** About ten seconds of writing, in which the daemons finish their first cycles. */
const ROWS_BEFORE = 500;

const report = (what: string, ms: number): void =>
  console.log(`${what}: ${(ms / 1000).toFixed(2)} s, load average ${loadavg()[0]?.toFixed(1)}`);

async function losePrimary(hosts: Machines): Promise<void> {
  const primary = hosts.get((await leaderSeenBy(hosts.get('db1'))) ?? '');
  const other = hosts.get(primary.name === 'db2' ? 'db1' : 'db2');
  const password = await other.run(
    `${EXEC} awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml`,
  );
  const login = { host: other.address, port: 5000, password, ssl: { rejectUnauthorized: false } };
  const writer = await SteadyWriter.start({ ...login, everyMs: 20, table: `t${Date.now()}` });
  try {
    await writer.acknowledges(ROWS_BEFORE);
    const cut = performance.now();
    await primary.cutPower();
    await writer.acknowledges(100);
    await writer.stop();
    const client = await connect(login);
    const lost = await writer.missing(client).finally(() => client.end());
    if (lost.length > 0) throw new Error(`acknowledged rows were lost: ${lost.join(', ')}`);
    report(`write outage at the power loss of ${primary.name}`, writer.longestGap(cut).ms);
  } finally {
    await writer.stop();
  }
  await primary.powerOn();
  await primary.run(`${EXEC} tenure-health --wait`);
}

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '3' } } });
if (!/^[1-9]\d*$/.test(values.rounds)) {
  console.error('usage: npm run bench:hosts -- [--rounds N]');
  process.exit(2);
}
const hosts = dockerHosts('198.18.21.');
try {
  await hosts.boot(3);
  const tutorial = new Tutorial(hosts);
  const began = performance.now();
  await startNewCluster(tutorial);
  report('first host', performance.now() - began);
  await tutorial.follow('Join the other hosts', PAGE);
  report('three hosts', performance.now() - began);
  for (let round = 0; round < Number(values.rounds); round += 1) await losePrimary(hosts);
} catch (error) {
  for (const host of hosts.all) console.error(`--- ${host.name}\n${await host.journal()}`);
  throw error;
} finally {
  await hosts.remove();
}
