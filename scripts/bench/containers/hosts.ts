/** "Three Docker hosts" with a new database: from the first `docker run` to three healthy hosts, and a power loss. */
import {
  dockerHosts,
  EXEC,
  leaderSeenBy,
  PAGE,
} from '../../../test/e2e/containers/docker-hosts.ts';
import type { Machines } from '../../../test/e2e/containers/machines.ts';
import { Tutorial } from '../../../test/e2e/containers/tutorial.ts';
import { secondsOf } from '../outage.ts';
import { figure, once, type Row, TENURE } from '../rows.ts';
import type { Target } from '../target.ts';
import { powerLoss, usingMachines } from './machines.ts';

const PASSWORD = `${EXEC} awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml`;

const setUp: Row<Machines> = {
  figures: {
    setup: figure('from the first `docker run` to three healthy hosts'),
    first: figure('… the first host'),
  },
  rounds: once,
  measure: async (hosts) => {
    const tutorial = new Tutorial(hosts);
    const first = await secondsOf(() => tutorial.follow('Start the first host', PAGE));
    const others = await secondsOf(() => tutorial.follow('Join the other hosts', PAGE));
    return { values: { setup: first + others, first } };
  },
};

const losePrimary: Row<Machines> = {
  figures: { 'power-loss': figure("write outage when the primary's host loses power") },
  measure: async (hosts) => {
    const primary = hosts.get((await leaderSeenBy(hosts.get('db1'))) ?? '');
    const other = hosts.get(primary.name === 'db2' ? 'db1' : 'db2');
    const login = { host: other.address, port: 5000, password: await other.run(PASSWORD) };
    const writer = { ...login, ssl: { rejectUnauthorized: false }, everyMs: 20 };
    const outcome = await powerLoss(writer, () => primary.cutPower(), 500);
    await primary.powerOn();
    await primary.run(`${EXEC} tenure-health --wait`);
    return outcome;
  },
};

export const target: Target<Machines> = {
  rows: [setUp, losePrimary],
  play(run, rows) {
    const hosts = dockerHosts('198.18.21.');
    return usingMachines(run, hosts, async () => {
      await hosts.boot(3);
      for (const row of rows) await run.repeat(row, [TENURE], () => hosts);
    });
  },
};
