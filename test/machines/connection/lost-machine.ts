/**
 * Run by lost-machine.real.test.ts inside namespaces. Each client repeats a statement until it fails, and the server's
 * machine is unplugged. Prints the clients that still wait after the deadline. Some statements are long, and must end once before.
 */
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DRIVER_SETTINGS } from '../../../src/ctl/machines/connection/drivers.ts';
import type { Target } from '../../../src/ctl/machines/connection/target.ts';
import { Authority, binDir, CHECKOUT, Cluster, waitFor } from '../../support/lab/index.ts';
import { Network } from '../../support/lab/network.ts';
import { run } from '../../support/lab/run.ts';
import { runScript } from '../../support/lab/script.ts';
import { JDBC, PYTHON } from './drivers.ts';

/** Without a limit of its own, a client waits for the kernel, which takes 15 minutes. */
const DEADLINE_MS = 90_000;
const QUERY = "SELECT 'answ' || 'ered' AS word";
/** Longer than every limit of the printed settings. */
const LONG_QUERY = `${QUERY} FROM pg_sleep(33)`;

const SQLALCHEMY = `import sqlalchemy, sys, time
connection = sqlalchemy.create_engine(sys.argv[1]).connect()
while True:
    print(connection.execute(sqlalchemy.text("${QUERY}")).scalar(), flush=True)
    time.sleep(1)`;

const JAVA = `class Repeat {
  public static void main(String[] args) throws Exception {
    var statement = java.sql.DriverManager.getConnection(args[0]).createStatement();
    for (;; Thread.sleep(1000)) {
      var rows = statement.executeQuery(args[1]);
      rows.next();
      System.out.println(rows.getString(1));
    }
  }
}`;

const node = (text: string, query = QUERY): string[] => [
  ...[process.execPath, '--input-type=module', '-e'],
  `${text.replace("'tenure-client'", `'${CHECKOUT}/src/client/index.ts'`).replace("'pg'", `'${import.meta.resolve('pg')}'`)}
for (;; await new Promise((resolve) => setTimeout(resolve, 1000)))
  console.log(JSON.stringify(await pool.query("${query}")).match(/answered/)[0]);`,
];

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

  const folder = lab.path('clients');
  const [script, source] = [join(folder, 'repeat.sql'), join(folder, 'Repeat.java')];
  writeFileSync(script, `${QUERY} \\watch 1\n`);
  writeFileSync(source, JAVA);
  await run(['javac', source], { deadlineMs: DEADLINE_MS });
  const psql = (text: string) => [join(binDir(), 'psql'), '-XAtwf', script, '-U', 'postgres', text];
  const java = ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', `${JDBC}:${folder}`];
  const endpoint = { side: 'source', host, port, ...login, user: { username: login.user } };
  // These spend nearly all their time in a statement that the server has acknowledged.
  const long = {
    'node-postgres, long': node(printed('node-postgres'), LONG_QUERY),
    'libpq, long': [
      ...psql(printed('libpq', true)).with(1, '-XAtwc').with(2, LONG_QUERY),
      '-c',
      'SELECT pg_sleep(600)',
    ],
    'jdbc, long': [...java, 'Repeat', printed('jdbc', true), LONG_QUERY],
  };
  const commands = {
    libpq: psql(printed('libpq')),
    sqlalchemy: [PYTHON, '-c', SQLALCHEMY, printed('sqlalchemy')],
    jdbc: [...java, 'Repeat', printed('jdbc'), QUERY],
    'node-postgres': node(printed('node-postgres')),
    // No other server is promoted, so the library waits for this long. The default is a minute.
    'tenure-client': node(printed('tenure-client').replace('({', '({failoverTimeoutMillis: 9000,')),
    'pg_service.conf': psql(`service=primary host=${host} port=${port}`),
    import: node(`import { Connection } from '${CHECKOUT}/src/importer/connection.ts';
const pool = await Connection.open(${JSON.stringify(endpoint)}, new AbortController().signal);`),
    'HAProxy after a reload': psql(`host=127.0.0.1 port=${cluster.haproxy.ports.primary}`),
  };
  const env = { PGSERVICEFILE: join(CHECKOUT, 'deploy/libpq/pg_service.conf') };
  const clients = new Map<string, Awaited<ReturnType<typeof lab.spawn>>>();
  const start = async (name: string, command: string[]) => {
    const client = await lab.spawn(command, { name: `client${clients.size}`, cwd: folder, env });
    clients.set(name, client);
  };
  const answer = (name: string) =>
    waitFor(`an answer for ${name}`, DEADLINE_MS, (seen) => {
      const text = readFileSync(clients.get(name)?.log ?? '', 'utf8');
      seen(text);
      return text.includes('answered');
    });
  for (const [name, command] of Object.entries(long)) await start(name, command);
  for (const [name, command] of Object.entries(commands)) {
    await start(name, command);
    await answer(name);
  }
  for (const name of Object.keys(long)) await answer(name);
  // Without its limit, this driver leaves a lost machine to the kernel.
  clients.delete('jdbc, long');
  const waiting = () => [...clients].flatMap(([name, client]) => (client.isAlive() ? name : []));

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
