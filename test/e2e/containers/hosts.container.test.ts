/** Types "Three Docker hosts" under a writer. Each test builds on the previous one. */
import pg from 'pg';
import { afterAll, expect, it } from 'vitest';
import { guarantee, query, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { eventually, printStepTimes, stopAtFirstFailure } from './cluster-checks.ts';
import { dockerHosts, EXEC, leaderSeenBy, PAGE } from './docker-hosts.ts';
import type { Machine } from './machines.ts';
import { Tutorial } from './tutorial.ts';

const PASSWORD = 'of-the-single-database';
/** No registry is reached, so this makes the volume as the official image does: the data at its root, in en_US.utf8. */
const SINGLE_DATABASE = `docker run --rm -u root -v tenure:/data tenure chown postgres: /data
docker run -d --name postgres --stop-signal SIGINT -p 5432:5432 -v tenure:/var/lib/postgresql/data \
  -e LANG=en_US.utf8 -e PGDATA=/var/lib/postgresql/data tenure bash -ec '
  initdb --no-sync --pwfile <(echo ${PASSWORD})
  echo host all all all scram-sha-256 >> $PGDATA/pg_hba.conf
  echo "listen_addresses = '"'*'"'" >> $PGDATA/postgresql.conf
  exec postgres'`;
const TIME_SCALE = 'TENURE_TEST_TIME_SCALE=5';
const LONG = 600_000;
const POLL = { timeout: 60_000, interval: 1000 };

const hosts = dockerHosts('198.18.20.');
const tutorial = new Tutorial(hosts);
const db = (number: number) => hosts.get(`db${number}`);
/** Each new container gets the time scale, as an option or in Compose's .env. */
const follow = (heading: string, adapt = (command: string) => command) =>
  tutorial.follow(heading, PAGE, (command) =>
    adapt(command)
      .replace('docker run -d', `$& -e ${TIME_SCALE}`)
      .replace('> .env', `${TIME_SCALE} $&`),
  );
/** Through the published ports. The CA changes during the test, and is verified in a test of its own. */
const login = () => ({
  host: db(3).address,
  port: 5000,
  password: PASSWORD,
  ssl: { rejectUnauthorized: false },
});
let writer: SteadyWriter;

/** HAProxy turns a new client away if a busy primary has failed its checks for five seconds. */
function rowsOf<Row>(sql: string, options: pg.ClientConfig = {}): Promise<Row[]> {
  // The lab's statement_timeout is a startup parameter, which PgBouncer refuses.
  const attempt = async () => {
    const client = new pg.Client({
      ...login(),
      user: 'postgres',
      connectionTimeoutMillis: 10_000,
      ...options,
    }).on('error', () => {});
    await client.connect();
    return (await client.query(sql).finally(() => client.end())).rows;
  };
  return waitFor(sql, 60_000, attempt, 250);
}

/** Verifies db3's certificate with the ca.crt that was saved on a host. */
const trusting = async (host: Machine) => ({
  ssl: { ca: await host.run('cat ca.crt'), host: db(3).address },
});

async function startWriter(table: string) {
  writer = await SteadyWriter.start({ ...login(), everyMs: 100, connectMs: 5000, table });
  await writer.acknowledges(10);
}

/** @param until a plan has announced the loss of later commits */
async function expectRows(until?: string) {
  if (until === undefined) await writer.acknowledges(10);
  const wanted = writer.acknowledged.filter(
    ({ at }) => until === undefined || performance.timeOrigin + at <= Date.parse(until),
  );
  expect(wanted.length).toBeGreaterThan(5);
  const rows = await rowsOf<{ id: string }>(`SELECT id FROM ${writer.table}`);
  const present = new Set(rows.map(({ id }) => Number(id)));
  await guarantee('lost commit', () =>
    expect(wanted.filter(({ id }) => !present.has(id))).toEqual([]),
  );
}

afterAll(async () => {
  await writer?.stop();
  await hosts.remove();
});
stopAtFirstFailure(hosts, tutorial);
printStepTimes();

it('boots four hosts, and loads the image', { timeout: LONG }, async () => {
  await hosts.boot(4);
  for (const host of hosts.all) expect(await host.run('docker images -q tenure')).not.toBe('');
});

it("adopts a single database's volume, and joins two hosts", { timeout: LONG }, async () => {
  await db(1).run(SINGLE_DATABASE);
  const single = { host: db(1).address, port: 5432, password: PASSWORD };
  await waitFor('the single database', 120_000, () => query(single, 'SELECT'), 500);
  await query(single, 'CREATE TABLE orders AS SELECT generate_series(1, 100) AS id');
  // As "Coming from the postgres image" says.
  await db(1).run('docker stop --time 3600 postgres');
  await follow('Start the first host', (command) =>
    command.replace(/tenure init .*/, '$& --adopt'),
  );
  expect(await db(1).run("docker inspect -f '{{.Args}}' tenure")).not.toContain('init');
  await follow('Join the other hosts');
  await follow('Connect');
  for (const port of [5000, 6432])
    expect(await rowsOf('TABLE orders', { port, ...(await trusting(db(2))) })).toHaveLength(100);
  await startWriter('steady');
});

it('runs without root, logs every service, and keeps the daemon ahead of the backends', async () => {
  expect(await db(3).run(`${EXEC} ps -eo uid= | sort -u`)).toBe('999');
  for (const host of [db(1), db(3)])
    expect(await host.run(`${EXEC} ps -C postgres -o ni= | sort -u`)).toBe('10');
  expect(await db(3).run(`${EXEC} ps -eo ni,args`)).toMatch(/^ +0 .*agent\.js/m);
  const units = await db(3).run("docker logs tenure 2>&1 | grep -o '^tenure[-@][a-z]*' | sort -u");
  expect(units.split('\n')).toHaveLength(5);
});

it("replaces the primary's host after a power loss", { timeout: LONG }, async () => {
  expect(await leaderSeenBy(db(2))).toBe('db1');
  await db(1).cutPower();
  await expectRows();
  await follow('Replace a dead host');
  await expectRows();
});

it('founds no second cluster on a host that has lost its volume', async () => {
  await db(4).run('docker stop tenure');
  const run = (flags: string, command: string) =>
    db(4).type(`timeout 60 docker run --rm -v lost:/var/lib/postgresql ${flags} tenure ${command}`);
  const refusal = await run('--network host', `init --scope shop --address ${db(4).address}`);
  expect(refusal).toMatchObject({ code: 1, output: expect.stringContaining('has a member at') });
  // No etcd calls here, as after member remove or while the other hosts are off.
  const alone = () =>
    run('--network none -h db4', 'init --scope shop --address 127.0.0.1 --dry-run');
  expect(await alone()).toMatchObject({
    code: 1,
    output: expect.stringContaining('has a member at'),
  });
  await run('', 'rm former-cluster');
  expect((await alone()).code).toBe(0);
});

it('rolls out a new image, and the leader switches over as it stops', {
  timeout: LONG,
}, async () => {
  const running = [db(2), db(3), db(4)];
  for (const host of running)
    await host.run("docker commit -c 'LABEL release=next' $(docker create tenure) tenure");
  const leader = hosts.get((await leaderSeenBy(db(2))) ?? '');
  await follow('Roll out a new image', (command) =>
    command.replace('docker rm', 'docker logs tenure &> former.log && $&'),
  );
  expect(await leader.run('cat former.log')).toContain('[leave.hand-over]');
  for (const host of running)
    expect(await host.run("docker inspect -f '{{.Config.Labels.release}}' tenure")).toBe('next');
  await expectRows();
});

it('rotates the credentials', { timeout: LONG }, async () => {
  expect(await db(3).run(`${EXEC} tenurectl rotate --force`)).toContain('both CAs are valid');
  await db(3).run(`${EXEC} cat /etc/tenure/tls/ca.crt > ca.crt`);
  await db(3).run(`${EXEC} tenurectl rotate --finish --force`);
  await expectRows();
  expect(await rowsOf('SELECT', await trusting(db(3)))).toHaveLength(1);
  await expect(query({ ...login(), ...(await trusting(db(2))) }, 'SELECT')).rejects.toThrow(
    /certificate/,
  );
});

it('restores in place, with every row up to the target', { timeout: LONG }, async () => {
  await eventually(db(2), `${EXEC} tenurectl backup list`, /\d{8}-\d{6}F/);
  await writer.acknowledges(20);
  const target = new Date().toISOString();
  await writer.acknowledges(5);
  await rowsOf('DELETE FROM orders');
  for (const options of [`--time '${target}'`, '--finish'])
    await db(2).run(`${EXEC} tenurectl backup restore --in-place ${options} --force`);
  await writer.acknowledges(5);
  await writer.stop();
  await expectRows(target);
  expect(await rowsOf('TABLE orders')).toHaveLength(100);
});

it('recovers from the loss of two hosts, with a clean doctor', {
  timeout: LONG,
}, async () => {
  await startWriter('before_loss');
  const lost = [db(2), db(4)];
  await Promise.all(lost.map((host) => host.cutPower()));
  await writer.stop();
  await eventually(db(3), `${EXEC} tenurectl recover --dry-run`, /dry run/);
  await follow('Recover from the loss of two hosts');
  await expectRows(/Any commit after (.* UTC)/.exec(tutorial.transcript.at(-1) ?? '')?.[1] ?? '');
  await startWriter('after_recovery');
  await Promise.all(lost.map((host) => host.powerOn()));
  for (const host of lost)
    await eventually(
      host,
      `! ${EXEC} tenure-health && ! ${EXEC} pgrep -x postgres`,
      /was recovered on db3/,
    );
  await follow('Use a removed host again');
  await expectRows();
  expect(await rowsOf('TABLE orders')).toHaveLength(100);
});

it('admits only the listed clients through published ports', async () => {
  const admit = (networks: string) =>
    db(3).run(`${EXEC} tenurectl edit-config --force -s 'tenure.client_networks=[${networks}]'`);
  const admitted = () =>
    Promise.all(
      [5000, 5432, 6432].map(async (port) => {
        const client = new pg.Client({ ...login(), port, user: 'postgres' });
        return await client.connect().then(
          () => client.end().then(() => true),
          () => false,
        );
      }),
    );
  await admit('');
  await expect.poll(admitted, POLL).toEqual([false, false, false]);
  for (const host of [db(2), db(3)])
    await host.run(
      `${EXEC} psql postgresql://postgres:${PASSWORD}@${db(3).address}:6432 -c SELECT`,
    );
  await admit(`${hosts.subnet}1`);
  await expect.poll(admitted, POLL).toEqual([true, true, true]);
});

it('gives the host with published ports a new address', { timeout: LONG }, async () => {
  await db(3).run(`${EXEC} tenurectl switchover --force`);
  await expectRows();
  await writer.stop();
  await db(3).changeAddress(`${hosts.subnet}33`);
  await db(3).run(`${EXEC} tenurectl member set-address ${db(3).address} --force`);
  await db(3).run(`${EXEC} tenure-health --wait`);
  await expectRows(new Date().toISOString());
  await eventually(db(2), `${EXEC} tenurectl doctor`, /0 errors, 0 warnings, 0 incomplete/);
});
