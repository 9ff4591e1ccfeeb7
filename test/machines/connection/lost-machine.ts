/**
 * Run by lost-machine.real.test.ts inside namespaces. Each client repeats a statement, and the server's
 * machine is unplugged. Prints the clients that still wait after the deadline. Some statements are long, and must end once before.
 */
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DRIVER_SETTINGS } from '../../../src/ctl/machines/connection/drivers.ts';
import type { Target } from '../../../src/ctl/machines/connection/target.ts';
import {
  Authority,
  binDir,
  CHECKOUT,
  Cluster,
  type LabProcess,
  waitFor,
} from '../../support/lab/index.ts';
import { Network } from '../../support/lab/network.ts';
import { runScript } from '../../support/lab/script.ts';
import {
  CLIENTS,
  type ClientName,
  compileClients,
  isFailure,
  type RunningClient,
  startClient,
} from './clients.ts';

/** Without a limit of its own, a client waits for the kernel, which takes 15 minutes. */
const DEADLINE_MS = 90_000;
const QUERY = "SELECT 'answ' || 'ered' AS word";
/** Longer than every limit of the printed settings. */
const LONG_QUERY = `${QUERY} FROM pg_sleep(33)`;
/** pgx and lib/pq have no such setting. */
const WITH_LIMIT = [
  'SQLAlchemy',
  'Django on psycopg 3',
  'asyncpg',
  'Rails',
  'JDBC',
  'node-postgres',
  'postgres.js',
  'tenure-client',
] as const;

await runScript(async (lab) => {
  const network = await Network.create([['n1', 'e1']]);
  const host = network.place('n1').address;
  const authority = new Authority(lab.path('tls'));
  const { certfile, keyfile } = authority.issue('n1', { names: [host] });
  chmodSync(keyfile, 0o600);
  const parameters = { ssl: 'on', ssl_cert_file: certfile, ssl_key_file: keyfile };
  const cluster = await Cluster.start(lab, {
    nodes: 1,
    place: (name) => network.place(name),
    dcs: { ttl: 30, retry_timeout: 10, postgresql: { parameters } },
  });
  const port = cluster.node('n1').postgresPort;
  const login = { user: 'postgres', database: 'postgres' };
  const target: Target = {
    ...{ hosts: [host], fallback: [], single: host, port, servers: { hosts: [host], port } },
    ...{ direct: false, replicas: false, caFile: authority.file, ...login },
  };
  const printed = (driver: keyof typeof DRIVER_SETTINGS, longStatements = false) =>
    DRIVER_SETTINGS[driver].text({ ...target, longStatements });

  await compileClients(lab);
  const drivers = new Map<string, RunningClient>();
  const start = async (name: ClientName, query: string, longStatements = false) => {
    // No other server is promoted, so tenure-client waits for this long. The default is a minute.
    const text = printed(CLIENTS[name].driver, longStatements).replace(
      'createCluster({',
      '$&failoverTimeoutMillis: 9000,',
    );
    drivers.set(
      query === QUERY ? name : `${name}, long`,
      await startClient(lab, name, text, query),
    );
  };
  // These spend nearly all their time in a statement that the server has acknowledged.
  for (const name of ['node-postgres', 'asyncpg'] as const) await start(name, LONG_QUERY);
  for (const name of ['psql', 'JDBC', 'postgres.js'] as const) await start(name, LONG_QUERY, true);
  for (const name of WITH_LIMIT) await start(name, QUERY);

  const folder = lab.path('programs');
  const script = join(folder, 'repeat.sql');
  writeFileSync(script, `${QUERY} \\watch 1\n`);
  const psql = (text: string) => [join(binDir(), 'psql'), '-XAtwf', script, '-U', 'postgres', text];
  const endpoint = { side: 'source', host, port, ...login, user: { username: login.user } };
  // These exit at their first failure.
  const commands = {
    libpq: psql(printed('libpq')),
    'pg_service.conf': psql(`service=primary host=${host} port=${port}`),
    import: [
      ...[process.execPath, '--input-type=module', '-e'],
      `import { Connection } from '${CHECKOUT}/src/importer/connection.ts';
const connection = await Connection.open(${JSON.stringify(endpoint)}, new AbortController().signal);
for (;; await new Promise((resolve) => setTimeout(resolve, 1000)))
  console.log(JSON.stringify(await connection.query("${QUERY}")).match(/answered/)[0]);`,
    ],
    'HAProxy after a reload': psql(`host=127.0.0.1 port=${cluster.haproxy.ports.primary}`),
  };
  const env = { PGSERVICEFILE: join(CHECKOUT, 'deploy/libpq/pg_service.conf') };
  const programs = new Map<string, LabProcess>();
  for (const [name, command] of Object.entries(commands)) {
    const program = await lab.spawn(command, { name: `program${programs.size}`, cwd: folder, env });
    programs.set(name, program);
    await waitFor(`an answer for ${name}`, DEADLINE_MS, (seen) => {
      seen(program.tail());
      return readFileSync(program.log, 'utf8').includes('answered');
    });
  }
  for (const [name, client] of drivers)
    await waitFor(`an answer for ${name}`, DEADLINE_MS, (seen) => {
      seen(JSON.stringify(client.results().at(-1)));
      return client.results().some((one) => !isFailure(one));
    });
  // Without its limit, this driver leaves a lost machine to the kernel.
  drivers.delete('JDBC, long');
  const hasFailed = (client: RunningClient) => client.results().slice(-1).some(isFailure);
  const waiting = () => [
    ...[...programs].flatMap(([name, program]) => (program.isAlive() ? name : [])),
    ...[...drivers].flatMap(([name, client]) => (hasFailed(client) ? [] : name)),
  ];

  // A reload sends this signal to the old process, which then stops its checks and its listeners.
  cluster.haproxy.process.signal('SIGUSR1');
  await waitFor('HAProxy to stop listening', DEADLINE_MS, () =>
    cluster.haproxy.up('primary').then(
      () => false,
      () => true,
    ),
  );
  const connected = waiting();
  await network.unplug('n1');
  await waitFor('all clients to fail', DEADLINE_MS, () => waiting().length === 0).catch(() => {});
  process.stdout.write(JSON.stringify({ connected: connected.length, waiting: waiting() }));
  return 0;
});
