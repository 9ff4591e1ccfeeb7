/** Runs the text of `tenurectl connection` in each real driver. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Driver } from '../../../src/ctl/machines/arguments.ts';
import { binDir, CHECKOUT, type Lab, type LabProcess, waitFor } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';

export const PYTHON = '/usr/bin/python3';
export const JDBC = '/usr/share/java/postgresql.jar';
const QUERY = "SELECT concat_ws('|', current_user, current_database(), pg_is_in_recovery())";

/** Redmine uses the settings for Rails, in applications.container.test.ts. */
export type TriedDriver = Exclude<Driver, 'rails'>;

export const HAS_DRIVERS = [
  JDBC,
  '/usr/bin/javac',
  '/usr/lib/python3/dist-packages/sqlalchemy',
  '/usr/lib/python3/dist-packages/psycopg2',
].every((path) => existsSync(path));

const SQLALCHEMY = `import sqlalchemy, sys, time
engine = sqlalchemy.create_engine(sys.argv[1])
start = time.monotonic()
print(engine.connect().execute(sqlalchemy.text("${QUERY}")).scalar())
print((time.monotonic() - start) * 1000)`;

/** The first connection, to the last host alone, loads the classes, which takes seconds on a busy machine. */
const JAVA = `class Ask {
  public static void main(String[] args) throws Exception {
    java.sql.DriverManager.getConnection(args[0].replaceFirst("//[^/]*,", "//"), null, System.getenv("PGPASSWORD")).close();
    long start = System.nanoTime();
    var connection = java.sql.DriverManager.getConnection(args[0], null, System.getenv("PGPASSWORD"));
    var rows = connection.createStatement().executeQuery("${QUERY}");
    rows.next();
    System.out.println(rows.getString(1) + "\\n" + (System.nanoTime() - start) / 1000000);
  }
}`;

const nodeProgram = (text: string, addresses: readonly string[]): string => `
import dns from 'node:dns';
dns.lookup = (_name, _options, done) => process.nextTick(done, null, ${JSON.stringify(addresses.map((address) => ({ address, family: 4 })))});
const start = performance.now();
${text.replace("from 'tenure-client'", "from './src/client/index.ts'")}
console.log((await pool.query("${QUERY}")).rows[0].concat_ws + '\\n' + (performance.now() - start));
process.exit();`;

export interface Client {
  readonly password: string;
  /** Stands in for DNS. libpq gets only the last address. */
  readonly dns?: { readonly name: string; readonly addresses: readonly string[] };
}

/** @returns `user|database|in recovery`, and the time from the driver's first call to that answer */
export async function askWith(
  lab: Lab,
  driver: TriedDriver,
  text: string,
  { password, dns }: Client,
): Promise<{ answer: string; ms: number }> {
  const { name, addresses = [] } = dns ?? {};
  const folder = lab.path('drivers');
  const [source, hosts] = [join(folder, 'Ask.java'), join(folder, 'hosts')];
  if (driver === 'jdbc' && !existsSync(source)) {
    writeFileSync(source, JAVA);
    await run(['javac', source]);
  }
  writeFileSync(hosts, addresses.map((address) => `${address} ${name}\n`).join(''));
  const node = [process.execPath, '--input-type=module', '-e', nodeProgram(text, addresses)];
  const command = {
    libpq: [join(binDir(), 'psql'), '-XAtwc', QUERY, text],
    sqlalchemy: [PYTHON, '-c', SQLALCHEMY, text],
    jdbc: [
      'java',
      '-XX:TieredStopAtLevel=1',
      '-XX:+UseSerialGC',
      `-Djdk.net.hosts.file=${hosts}`,
      '-cp',
      `${JDBC}:${folder}`,
      'Ask',
      text,
    ],
    'node-postgres': node,
    'tenure-client': node,
  }[driver];
  const env = { PGPASSWORD: password, PGHOSTADDR: addresses.at(-1) ?? '' };
  const start = performance.now();
  const [answer = '', ms] = (await run(command, { env, cwd: CHECKOUT, deadlineMs: 30_000 })).split(
    '\n',
  );
  return { answer, ms: Math.round(Number(ms || performance.now() - start)) };
}

/** The kernel drops every SYN for a listener whose queue is full. */
const FULL_QUEUES = `import signal, socket, sys
kept = []
for port in sys.argv[2:]:
    address = (sys.argv[1], int(port))
    kept += [socket.create_server(address, backlog=0), socket.socket()]
    kept[-1].setblocking(False)
    kept[-1].connect_ex(address)
print('ready', flush=True)
signal.pause()`;

/** Makes these free ports behave like those of a machine without power: they neither accept nor refuse. */
export async function dropPackets(
  lab: Lab,
  address: string,
  ports: readonly number[],
): Promise<LabProcess> {
  const command = [PYTHON, '-c', FULL_QUEUES, address, ...ports.map(String)];
  const running = await lab.spawn(command, { name: 'full-queues', cwd: lab.path('commands') });
  await waitFor('the full queues', 30_000, () =>
    readFileSync(running.log, 'utf8').startsWith('ready'),
  );
  return running;
}
