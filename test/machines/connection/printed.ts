/** The clients of a cluster, each with the text that `tenurectl connection` prints for its driver. */
import { expect } from 'vitest';
import { DRIVERS, type Driver } from '../../../src/ctl/machines/arguments.ts';
import { DRIVER_SETTINGS } from '../../../src/ctl/machines/connection/drivers.ts';
import type { Lab } from '../../support/lab/index.ts';
import { succeeded, type TestMachine } from '../site.ts';
import {
  CLIENTS,
  type ClientName,
  firstResult,
  isFailure,
  type Result,
  type RunningClient,
  type Surroundings,
  startClient,
  startExporter,
} from './clients.ts';

export const APP = { user: "o'app@shop", database: 'a b/c?d&e+%', password: 'secret' };
/** For Prometheus's exporter, which cannot parse a name with a space. */
export const MONITOR = 'monitor';

/** These take several hosts, and can choose a server by its role. */
export const CHOOSING: readonly ClientName[] = [
  'psql',
  'SQLAlchemy',
  'Django on psycopg2',
  'Django on psycopg 3',
  'asyncpg',
  'Rails',
  'JDBC',
  'pgx',
  'postgres.js',
];
export const SINGLE_HOST: readonly ClientName[] = [
  'node-postgres',
  'lib/pq',
  'the plain URL in psql',
  'the plain URL in pgx',
  'the plain URL in asyncpg',
  'the plain URL in postgres.js',
];
export const POOLED: readonly ClientName[] = [...CHOOSING, 'node-postgres', 'lib/pq for PgBouncer'];

const STATE = `concat_ws('|', current_user, current_database(), pg_is_in_recovery(), current_setting('default_transaction_read_only'))`;
const SERVER = 'host(inet_server_addr())';
/** A driver's timeout of 2 s can also end a login that is only slow, so a loaded machine needs several tries. */
const PATIENTLY = { timeout: 120_000, interval: 500 };
/** Far above every wait of the printed settings, and below the kernel's and the drivers' own. */
const IN_TIME_MS = 20_000;
const SIDE_BY_SIDE = 5;

export class Applications {
  readonly #lab: Lab;
  readonly #machine: TestMachine;
  readonly #surroundings: Surroundings;
  readonly #running = new Map<string, RunningClient>();
  #exporter: Awaited<ReturnType<typeof startExporter>> | undefined;

  /** @param hosts the clients' /etc/hosts */
  constructor(lab: Lab, machine: TestMachine, hosts?: string) {
    this.#lab = lab;
    this.#machine = machine;
    this.#surroundings = { password: APP.password, ...(hosts !== undefined && { hosts }) };
  }

  /** Each driver's section of the overview. */
  async printed(flags: readonly string[]): Promise<Record<Driver, string>> {
    const login = ['-U', APP.user, '--dbname', APP.database];
    const overview = succeeded(await this.#machine.run('connection', ...login, ...flags));
    const sections = DRIVERS.map((driver) => {
      const { title, note } = DRIVER_SETTINGS[driver];
      const [body = ''] = overview.split(`${title}:\n`)[1]?.split(/\n\n(?=\S)/) ?? [];
      return [driver, body.replace(/^ {2}/gm, '').replace(`\n${note}`, '')];
    });
    return Object.fromEntries(sections);
  }

  /** @param state `t` or `f` for a server in recovery, and `|on` or `|off` for a read-only session. @returns the times */
  expectToConnect(
    flags: readonly string[],
    names: readonly ClientName[],
    state: string,
  ): Promise<string> {
    return this.#expectFirst(flags, names, `${APP.user}|${APP.database}|${state}`);
  }

  expectToGiveUp(flags: readonly string[], names: readonly ClientName[]): Promise<string> {
    return this.#expectFirst(flags, names, expect.stringMatching(/^failed: /));
  }

  async #expectFirst(
    flags: readonly string[],
    names: readonly ClientName[],
    answer: unknown,
  ): Promise<string> {
    const texts = await this.printed(flags);
    const [waiting, times, errors] = [[...names], [] as string[], [] as unknown[]];
    const check = async (name: ClientName) => {
      let last: Result | undefined;
      const attempt = async () => {
        const text = texts[CLIENTS[name].driver];
        last = await firstResult(this.#lab, name, text, `SELECT ${STATE}`, this.#surroundings);
        return { answer: last.answer, inTime: last.ms < IN_TIME_MS };
      };
      const message = [name, ...flags].join(' ');
      await expect
        .poll(attempt, { ...PATIENTLY, timeout: 60_000, message })
        .toEqual({ answer, inTime: true });
      times.push(`${name} ${last?.ms} ms`);
    };
    const worker = async () => {
      for (let name = waiting.shift(); name; name = waiting.shift())
        await check(name).catch((error) => errors.push(error));
    };
    await Promise.all(Array.from({ length: SIDE_BY_SIDE }, worker));
    if (errors.length > 0) throw new AggregateError(errors);
    return `${flags.join(' ') || 'port 5000'}: ${times.join(', ')}`;
  }

  /** Starts clients that go on until `end`. */
  async start(flags: readonly string[], names: readonly ClientName[]): Promise<void> {
    const texts = await this.printed(flags);
    for (const name of names) {
      const text = texts[CLIENTS[name].driver];
      const client = await startClient(
        this.#lab,
        name,
        text,
        `SELECT ${SERVER}`,
        this.#surroundings,
      );
      this.#running.set([name, ...flags].join(' '), client);
    }
  }

  async startExporter(): Promise<void> {
    const { url } = await this.printed(['-U', MONITOR, '--dbname', 'postgres']);
    this.#exporter = await startExporter(this.#lab, url, this.#surroundings);
  }

  /** JDBC names a statement when it runs for the fifth time, so each client needs six answers in a row. */
  async expectAnswersFrom({ address }: TestMachine): Promise<void> {
    const others = () =>
      [...this.#running].flatMap(([name, client]) => {
        const last = client
          .results()
          .slice(-6)
          .map(({ answer }) => answer);
        return last.filter((one) => one === address).length === 6 ? [] : `${name}: ${last}`;
      });
    await expect.poll(others, PATIENTLY).toEqual([]);
    if (this.#exporter) await expect.poll(this.#exporter.isUp, PATIENTLY).toBe(true);
  }

  /** Those of the clients that were started with this flag. */
  failures(flag: string): string[] {
    return [...this.#running]
      .filter(([name]) => name.includes(flag))
      .flatMap(([name, client]) =>
        client
          .results()
          .filter(isFailure)
          .map(({ answer }) => `${name}: ${answer}`),
      );
  }

  async end(): Promise<void> {
    await Promise.all([...this.#running.values(), this.#exporter].map((one) => one?.end()));
  }
}
