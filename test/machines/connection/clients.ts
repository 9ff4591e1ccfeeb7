/**
 * Runs the text of `tenurectl connection` in each real driver. A client repeats a statement until it is ended, through
 * its driver's pool if there is one. For each, it prints `12 ms: ANSWER` or `12 ms: failed: REASON`.
 */
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Driver } from '../../../src/ctl/machines/arguments.ts';
import { binDir, CHECKOUT, type Lab, type LabProcess, waitFor } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';

export const PYTHON = '/usr/bin/python3';
const JDBC = '/usr/share/java/postgresql.jar';
/** From scripts/env/drivers.sh. */
const UNPACKED = process.env.TENURE_LAB_DRIVERS_DIR ?? '';
const unpacked = (program: string): string => join(UNPACKED, 'bin', program);
const source = (file: string): string => join(import.meta.dirname, 'clients', file);

export const NEEDED = 'SQLAlchemy, Django, psycopg2, a JDK, JDBC and scripts/env/drivers.sh';
export const HAS_DRIVERS = [
  UNPACKED,
  JDBC,
  '/usr/bin/javac',
  ...['sqlalchemy', 'django', 'psycopg2'].map((name) => `/usr/lib/python3/dist-packages/${name}`),
].every((path) => existsSync(path));

interface Work {
  readonly text: string;
  /** A file with that text. */
  readonly file: string;
  readonly query: string;
}

type Command = (work: Work) => string[];

const PSQL_LOOP = `while :; do
  start=$(date +%s%3N)
  answer=$("$0" -XAtwc "$2" "$1" 2>&1) || answer="failed: $(echo $answer)"
  echo "$(($(date +%s%3N) - start)) ms: $answer"
  sleep 1
done`;

const psql: Command = ({ text, query }) => [
  'sh',
  '-c',
  PSQL_LOOP,
  join(binDir(), 'psql'),
  text,
  query,
];

const python =
  (program: string, driver: string): Command =>
  ({ file, query }) => [program, source('client.py'), driver, file, query];

const go =
  (driver: string): Command =>
  ({ text, query }) => [unpacked('go-client'), driver, text, query];

/**
 * @param postgres the package that stands for postgres.js
 * @param pg the module that stands for pg
 */
const node =
  (postgres = 'postgres', pg = import.meta.resolve('pg')): Command =>
  ({ text, query }) => [
    ...[process.execPath, '--input-type=module', '-e'],
    `${text
      .replace("'tenure-client'", `'${CHECKOUT}/src/client/index.ts'`)
      .replace("from 'pg'", `from '${pg}'`)
      .replace(
        "from 'postgres'",
        `from '${UNPACKED}/postgres_js/node_modules/${postgres}/src/index.js'`,
      )}
const statement = ${JSON.stringify(`${query} WHERE 1 = $1`)};
const ask = async () =>
  typeof sql === 'undefined' ? (await pool.query(statement, [1])).rows : sql.unsafe(statement, [1], { prepare: true });
for (;; await new Promise((resolve) => setTimeout(resolve, 300))) {
  const start = performance.now();
  const answer = await ask().then(([row]) => Object.values(row)[0], (error) => 'failed: ' + error.message);
  console.log(Math.round(performance.now() - start) + ' ms: ' + answer);
}`,
  ];

const java: Command = ({ text, query }) => [
  ...['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', `${JDBC}:..`],
  ...['Client', text, query],
];

interface Client {
  readonly driver: Driver;
  readonly command: Command;
  /** What the application writes around the printed text. */
  readonly around?: (text: string) => string;
}

export const CLIENTS = {
  psql: { driver: 'libpq', command: psql },
  SQLAlchemy: { driver: 'sqlalchemy', command: python(PYTHON, 'sqlalchemy') },
  'Django on psycopg2': { driver: 'django', command: python(PYTHON, 'django') },
  'Django on psycopg 3': { driver: 'django', command: python(unpacked('python3'), 'django') },
  asyncpg: { driver: 'asyncpg', command: python(unpacked('python3'), 'asyncpg') },
  Rails: {
    driver: 'rails',
    command: ({ file, query }) => [unpacked('ruby'), source('client.rb'), file, query],
  },
  JDBC: { driver: 'jdbc', command: java },
  pgx: { driver: 'pgx', command: go('pgx') },
  'postgres.js': { driver: 'postgres.js', command: node() },
  'postgres.js 3': { driver: 'postgres.js', command: node('postgres3') },
  'node-postgres': { driver: 'node-postgres', command: node() },
  'node-postgres 8.16': {
    driver: 'node-postgres',
    command: node('postgres', `${UNPACKED}/oldest_pg/node_modules/pg/lib/index.js`),
  },
  'tenure-client': { driver: 'tenure-client', command: node() },
  'lib/pq': { driver: 'url', command: go('postgres') },
  'lib/pq for PgBouncer': {
    driver: 'url',
    command: go('postgres'),
    around: (url) => `${url}&binary_parameters=yes`,
  },
  'the plain URL in psql': { driver: 'url', command: psql },
  'the plain URL in pgx': { driver: 'url', command: go('pgx') },
  'the plain URL in asyncpg': {
    driver: 'url',
    command: python(unpacked('python3'), 'asyncpg'),
    around: (url) =>
      `import asyncpg\nconnect = lambda *_, **more: asyncpg.connect('${url}', **more)`,
  },
  'the plain URL in postgres.js': {
    driver: 'url',
    command: node(),
    around: (url) => `import postgres from 'postgres';\nconst sql = postgres('${url}');`,
  },
  'the plain URL in node-postgres': {
    driver: 'url',
    command: node(),
    around: (url) =>
      `import pg from 'pg';\nconst pool = new pg.Pool({ connectionString: '${url}' }).on('error', () => {});`,
  },
} as const satisfies Record<string, Client>;

export type ClientName = keyof typeof CLIENTS;

export interface Surroundings {
  readonly password?: string;
  /** The text of the client's own /etc/hosts. */
  readonly hosts?: string;
}

/** As the note of `connection --driver url` says. */
const PLAIN_URL_TIMEOUT = { PGCONNECT_TIMEOUT: '6' };
const WITH_HOSTS = [
  ...['unshare', '--map-current-user', '--keep-caps', '--mount'],
  ...['sh', '-c', 'mount --bind hosts /etc/hosts && exec "$@"', '-'],
];

function spawnIn(
  lab: Lab,
  cwd: string,
  command: readonly string[],
  { password = '', hosts }: Surroundings,
  more: Readonly<Record<string, string>>,
): Promise<LabProcess> {
  if (hosts !== undefined) writeFileSync(join(cwd, 'hosts'), hosts);
  const env = { PGPASSWORD: password, ...more };
  return lab.spawn([...(hosts === undefined ? [] : WITH_HOSTS), ...command], {
    name: 'client',
    cwd,
    env,
  });
}

export interface Result {
  readonly ms: number;
  readonly answer: string;
}

export const isFailure = ({ answer }: Result): boolean => answer.startsWith('failed: ');

export class RunningClient {
  readonly #process: LabProcess;

  constructor(process: LabProcess) {
    this.#process = process;
  }

  /** @throws Error the client has exited, as when its driver rejects the text */
  results(): Result[] {
    if (!this.#process.isAlive()) throw new Error(this.#process.tail());
    const lines = readFileSync(this.#process.log, 'utf8').matchAll(/^(\d+) ms: (.*)\n/gm);
    return [...lines].map(([, ms, answer = '']) => ({ ms: Number(ms), answer }));
  }

  async end(): Promise<void> {
    await this.#process.end('SIGKILL', 10_000);
  }
}

/** Call it once, before the first client. */
export async function compileClients(lab: Lab): Promise<void> {
  await run(['javac', '-d', lab.path('clients'), source('Client.java')], { deadlineMs: 120_000 });
}

export async function startClient(
  lab: Lab,
  name: ClientName,
  printed: string,
  query: string,
  surroundings: Surroundings = {},
): Promise<RunningClient> {
  const { driver, command, around }: Client = CLIENTS[name];
  const text = around?.(printed) ?? printed;
  const folder = mkdtempSync(join(lab.path('clients'), `${driver}-`));
  const file = join(folder, 'settings');
  writeFileSync(file, text);
  const env = driver === 'url' ? PLAIN_URL_TIMEOUT : {};
  return new RunningClient(
    await spawnIn(lab, folder, command({ text, file, query }), surroundings, env),
  );
}

/** The result of a new client's first statement, with the time that it took to connect. */
export async function firstResult(...args: Parameters<typeof startClient>): Promise<Result> {
  const client = await startClient(...args);
  try {
    return await waitFor(`a result of ${args[1]}`, 45_000, () => client.results()[0]);
  } finally {
    await client.end();
  }
}

/** Starts Prometheus's exporter. `isUp` scrapes it, and says whether it reaches its server. */
export async function startExporter(
  lab: Lab,
  url: string,
  surroundings: Surroundings,
): Promise<{ isUp(): Promise<boolean>; end(): Promise<unknown> }> {
  const address = `127.0.0.1:${await lab.port()}`;
  const folder = mkdtempSync(join(lab.path('clients'), 'exporter-'));
  const command = [unpacked('exporter'), `--web.listen-address=${address}`];
  const env = { DATA_SOURCE_NAME: url, ...PLAIN_URL_TIMEOUT };
  const running = await spawnIn(lab, folder, command, surroundings, env);
  return {
    isUp: async () => /^pg_up 1$/m.test(await (await fetch(`http://${address}/metrics`)).text()),
    end: () => running.end('SIGKILL', 10_000),
  };
}
