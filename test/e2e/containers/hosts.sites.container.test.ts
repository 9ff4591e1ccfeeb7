/** Types "Add a second site" of "Three Docker hosts", and moves the primary under a writer. Each test builds on the previous one. */
import { afterAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { connect, guarantee, SteadyWriter } from '../../support/lab/index.ts';
import { eventually, printStepTimes, stopAtFirstFailure } from './cluster-checks.ts';
import { dockerHosts, EXEC, PAGE } from './docker-hosts.ts';
import type { Machine } from './machines.ts';
import { fill } from './transcript.ts';
import { Tutorial } from './tutorial.ts';

const LONG = { timeout: 600_000 };

const hosts = dockerHosts('198.18.21.');
const tutorial = new Tutorial(hosts);
let [db1, dr1, dr2] = [] as unknown as [Machine, Machine, Machine];
let writer: SteadyWriter | undefined;

const ctl = (host: Machine, args: string): Promise<string> => host.run(`${EXEC} tenurectl ${args}`);

/** Port 5000 of a host, with the CAs of both sites. */
async function loginAt(host: Machine) {
  const passwords = await host.run(`${EXEC} cat /etc/tenure/passwords.yml`);
  const password: string = parse(passwords, { schema: 'failsafe' }).superuser;
  const ca = await host.run(`${EXEC} cat /etc/tenure/tls/sites.crt`);
  return { host: host.address, port: 5000, password, ssl: { ca, host: host.address } };
}

async function move(from: Machine, to: Machine): Promise<void> {
  const table = `before_${to.name}`;
  const steady = await SteadyWriter.start({
    ...(await loginAt(from)),
    table,
    everyMs: 50,
    connectMs: 5000,
  });
  writer = steady;
  await steady.acknowledges(20);
  await ctl(from, 'switchover-site --force');
  await steady.stop();
  for (const host of hosts.all) await host.run(`${EXEC} tenure-health --wait`);
  const client = await connect(await loginAt(to));
  try {
    await guarantee('lost commit', async () => expect(await steady.missing(client)).toEqual([]));
    await client.query(`INSERT INTO ${table} (id) VALUES (0)`);
  } finally {
    await client.end();
  }
  for (const host of hosts.all)
    await eventually(host, `${EXEC} psql -Atc 'SELECT count(*) FROM ${table} WHERE id = 0'`, /^1$/);
}

afterAll(async () => {
  await writer?.stop();
  await hosts.remove();
}, LONG.timeout);
stopAtFirstFailure(hosts, tutorial);
printStepTimes();

it("founds both sites on the hosts' networks", LONG, async () => {
  await hosts.boot(1);
  db1 = hosts.get('db1');
  [dr1, dr2] = await Promise.all([hosts.bootNew('dr1'), hosts.bootNew('dr2')]);
  await tutorial.follow('Start the first host', PAGE);
  await tutorial.follow('Add a second site', PAGE);
});

it(
  'joins a host with published ports to the standby site, and lets it lead there',
  LONG,
  async () => {
    const [, token = ''] = /(tenure1\.\S+)/.exec(await dr1.run('docker logs tenure 2>&1')) ?? [];
    const steps = tutorial.steps('Join the other hosts', PAGE);
    for (const { command } of steps.filter(({ machine }) => machine === 'db3'))
      await dr2.run(
        fill(command, { token })
          .replace('db3', dr2.name)
          .replace(/join \S+/, `join ${dr1.address}`)
          .replace(/--address \S+/, `--address ${dr2.address}`),
      );
    await eventually(dr1, `${EXEC} tenurectl switchover --force --candidate dr2`, /./);
    await eventually(db1, `${EXEC} tenurectl list`, /west streams from this one/);
  },
);

it('moves the primary there, with every row', LONG, () => move(db1, dr2));

it('moves it back, and doctor finds nothing wrong with the sites', LONG, async () => {
  await move(dr2, db1);
  for (const host of [db1, dr1])
    await eventually(host, `${EXEC} tenurectl doctor || true`, /^Passed: .*sites/m);
});
