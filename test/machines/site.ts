/** Machines for `init` and `join`: each is a directory and a loopback address, and this file stands in for systemd. */
import { randomInt } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import pg from 'pg';
import { parse } from 'yaml';
import type { DoctorReport } from '../../src/ctl/doctor/with-history.ts';
import { hostPort, type Layout, layoutOf, portsOf } from '../../src/machines/layout.ts';
import { type RestartRule, servicesOf } from '../../src/machines/system/services.ts';
import { CHECKOUT, killAllIn, type Lab, type LabProcess, waitFor } from '../support/lab/index.ts';
import type { ConnectOptions } from '../support/lab/postgres.ts';
import { run } from '../support/lab/run.ts';

/** Keeps every port below those that the lab hands out, and away from the usual ones. */
export const OFFSET = 1100;
export const PORTS = portsOf({ port_offset: OFFSET });
export const INIT = ['init', '--scope', 'shop', '--port-offset', String(OFFSET)];

/** The units' RestartSec. */
const RESTART_MS = 500;
const ETCD_STOP_MS = 1000;

type Environment = Readonly<Record<string, string>>;

export interface Outcome {
  readonly code: number | null;
  readonly text: string;
}

/** Returns a function that makes machines in a network of their own. Their services get `env`. */
export function siteIn(lab: Lab, env: Environment = {}): (name: string) => TestMachine {
  const network = `127.${randomInt(10, 250)}.${randomInt(250)}`;
  let count = 0;
  return (name) => new TestMachine(lab, name, `${network}.${++count}`, env);
}

/** Runs `init` on the first machine, and joins the others at the same time. @returns the join token */
export async function found(
  [first, ...others]: readonly [TestMachine, ...TestMachine[]],
  ...options: readonly string[]
): Promise<string> {
  const token = tokenIn(await first.setUp(...INIT, ...options));
  await first.admit(token, ...others);
  return token;
}

export class TestMachine {
  readonly name: string;
  readonly address: string;
  readonly layout: Layout;
  /** The words before a command that runs in this machine's network. */
  readonly enter: readonly string[];
  readonly #lab: Lab;
  readonly #env: Environment;
  #commands: readonly string[][] = [];
  #services: LabProcess[] = [];
  /** The process of each service that should run. */
  readonly #wanted = new Map<readonly string[], LabProcess>();
  #runs = 0;

  constructor(lab: Lab, name: string, address: string, env: Environment, enter: string[] = []) {
    this.enter = enter;
    this.#lab = lab;
    this.#env = env;
    this.name = name;
    this.address = address;
    this.layout = layoutOf(lab.path(name));
  }

  get contact(): string {
    return hostPort(this.address, PORTS.machine);
  }

  get identity(): string[] {
    return ['--name', this.name, '--address', this.address, '--memory', '256MB'];
  }

  /** Runs a command that takes `--root`. */
  run(...args: readonly string[]): Promise<Outcome> {
    return this.tenurectl([...args, '--root', this.layout.root]);
  }

  /** Runs a command that takes `-c`. */
  ctl(...args: readonly string[]): Promise<Outcome> {
    return this.tenurectl(['-c', this.layout.tenure, ...args]);
  }

  /** Runs `init` or `join`, starts the commands that it prints, and runs it again. @returns the second output */
  async setUp(...args: readonly string[]): Promise<string> {
    const printed = succeeded(await this.run(...args, ...this.identity));
    this.#commands = (printed.match(/(?<=^ {2})\/.*/gm) ?? []).map((line) => line.split(' '));
    await this.powerOn();
    return succeeded(await this.run(...args, ...this.identity));
  }

  join(through: TestMachine, token: string, ...more: readonly string[]): Promise<string> {
    return this.setUp('join', through.contact, '--token', token, ...more);
  }

  /** Joins machines at the same time. Those whose name begins with `w` become witnesses. */
  async admit(token: string, ...others: readonly TestMachine[]): Promise<void> {
    const joins: Promise<string>[] = [];
    for (const one of others) {
      const joined = one.join(this, token, ...(one.name.startsWith('w') ? ['--witness'] : []));
      joins.push(joined);
      // Commands list the machines in the order of their admission.
      const isAdmitted = (): boolean => existsSync(one.layout.machine);
      await Promise.race([joined, waitFor(`the admission of ${one.name}`, 120_000, isAdmitted)]);
    }
    await Promise.all(joins);
  }

  async edit(...args: readonly string[]): Promise<string> {
    return succeeded(await this.ctl('edit-config', '--force', ...args));
  }

  async doctor(): Promise<DoctorReport> {
    return JSON.parse((await this.ctl('doctor', '-f', 'json')).text);
  }

  /** Kills a command that takes `--root` as soon as `reached` holds for its output. The code is then null. */
  runUntil(args: readonly string[], reached: (text: string) => boolean): Promise<Outcome> {
    return this.killWhen([...args, '--root', this.layout.root], reached);
  }

  async killWhen(args: readonly string[], reached: (text: string) => boolean): Promise<Outcome> {
    const running = await this.#spawnCommand(args);
    const output = (): string => readFileSync(running.log, 'utf8');
    await waitFor(`a step of ${args[0]}`, 180_000, () => !running.isAlive() || reached(output()));
    await running.end('SIGKILL', 10_000);
    return { code: (await running.exited).code, text: output() };
  }

  async newToken(...args: readonly string[]): Promise<string> {
    return tokenIn(succeeded(await this.run('join-token', 'create', ...args)));
  }

  /** Each machine's name and its part in etcd. */
  async etcdRoles(): Promise<Record<string, string>> {
    const rows = JSON.parse(succeeded(await this.run('member', 'list', '-f', 'json')));
    return Object.fromEntries(rows.map((row: Record<string, string>) => [row.Member, row.etcd]));
  }

  /** The superuser's login, with verified TLS. */
  login(port: number): ConnectOptions {
    const { superuser } = parse(readFileSync(this.layout.passwords, 'utf8'));
    const ssl = { ca: readFileSync(this.layout.caCert), checkServerIdentity: () => undefined };
    return { host: this.address, port, user: userInfo().username, password: superuser, ssl };
  }

  async values(sql: string, port = PORTS.postgres): Promise<unknown[]> {
    const client = await this.connect(port);
    return (await client.query(sql).finally(() => client.end())).rows.flatMap(Object.values);
  }

  /** Unlike the lab's connections, it sets no statement_timeout, which PgBouncer would refuse. */
  async connect(port: number): Promise<pg.Client> {
    const limits = { connectionTimeoutMillis: 20_000, query_timeout: 20_000 };
    const client = new pg.Client({ ...this.login(port), ...limits, database: 'postgres' });
    client.on('error', () => undefined);
    await client.connect();
    return client;
  }

  /** Copies the files of this machine, which must be off. The copy has the same name and address in them. */
  async copyTo(folder: string, enter: readonly string[]): Promise<TestMachine> {
    const copy = new TestMachine(this.#lab, folder, this.address, this.#env, [...enter]);
    const [from, to] = [this.layout.root, copy.layout.root];
    await run(['cp', '-aT', from, to]);
    const naming = await run(['grep', '-rlIF', '--exclude=*.log', from, to]);
    for (const file of naming.trim().split('\n'))
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll(from, to));
    copy.#commands = this.#commands.map((words) => words.map((word) => word.replace(from, to)));
    return copy;
  }

  /** @param commands by default, those that `init` or `join` has printed */
  async powerOn(commands = this.#commands): Promise<void> {
    this.#commands = commands;
    for (const command of commands) await this.#start(command);
  }

  /** Starts the services that have one of `words` in their command. */
  async start(...words: readonly string[]): Promise<void> {
    for (const word of words) await this.#start(this.#commandWith(word));
  }

  async stop(...words: readonly string[]): Promise<void> {
    for (const command of words.map((word) => this.#commandWith(word))) {
      const running = this.#wanted.get(command);
      this.#wanted.delete(command);
      // As its unit does. Since 1.23, SIGTERM alone waits for all clients, and tenure-machine is one.
      if (command[0]?.endsWith('tenure-pgbouncer')) running?.signal('SIGINT');
      // As the container does. etcd passes on its leadership at once, and would then wait 6 s for its clients.
      if (command[0]?.endsWith('tenure-etcd'))
        void setTimeout(ETCD_STOP_MS).then(() => running?.signal('SIGKILL'));
      await running?.end('SIGTERM', 60_000);
    }
  }

  runs(word: string): boolean {
    return this.#wanted.get(this.#commandWith(word))?.isAlive() === true;
  }

  signal(word: string, signal: NodeJS.Signals): void {
    this.#wanted.get(this.#commandWith(word))?.signal(signal);
  }

  /** The output of tenure-etcd and tenure-machine. */
  logs(): string {
    const files = ['tenure-etcd.log', 'tenurectl.log'].map((name) => join(this.layout.root, name));
    return files.map((file) => readFileSync(file, 'utf8')).join('');
  }

  #commandWith(word: string): readonly string[] {
    return this.#commands.find((command) => command.some((one) => one.endsWith(word))) ?? [];
  }

  async stopped(): Promise<void> {
    await waitFor(`the services of ${this.name} to stop`, 60_000, (seen) => {
      this.#services = this.#services.filter((one) => one.isAlive());
      seen(this.#services.map(({ name }) => name).join());
      return this.#services.length === 0;
    });
  }

  async powerOff(): Promise<void> {
    this.#wanted.clear();
    await killAllIn(this.layout.root);
  }

  /** Restarts a service that exits, as its unit does. */
  async #start(command: readonly string[]): Promise<void> {
    const name = command[0]?.split('/').at(-1) ?? '';
    const running = await this.#lab.spawn([...this.enter, ...command], {
      name,
      cwd: this.layout.root,
      env: this.#env,
    });
    this.#services.push(running);
    this.#wanted.set(command, running);
    void running.exited
      .then(async ({ code, signal }) => {
        const { when, success, thenRestart } = this.#restartRule(name);
        const clean = code === 0 || code === success || signal === 'SIGTERM' || signal === 'SIGINT';
        const override = code === success ? thenRestart : undefined;
        if (!(override ?? (when === 'always' || !clean))) return;
        await setTimeout(RESTART_MS);
        if (this.#wanted.get(command) === running && !existsSync(this.layout.removed))
          await this.#start(command);
      })
      // The lab refuses to start anything while it closes.
      .catch(() => undefined);
  }

  #restartRule(program: string): RestartRule {
    const all = servicesOf({ layout: this.layout, witness: false, cluster: { own_etcd: true } });
    const service = all.find(({ command }) => basename(command[0] ?? '') === program);
    return service?.restart ?? { when: 'on-failure' };
  }

  #spawnCommand(args: readonly string[]): Promise<LabProcess> {
    const options = { name: `${this.name}-${++this.#runs}`, cwd: this.#lab.path('commands') };
    return this.#lab.spawn([...this.enter, join(CHECKOUT, 'bin/tenurectl'), ...args], options);
  }

  async tenurectl(args: readonly string[]): Promise<Outcome> {
    const running = await this.#spawnCommand(args);
    const { code } = await running.exited;
    return { code, text: readFileSync(running.log, 'utf8') };
  }
}

export function succeeded({ code, text }: Outcome): string {
  if (code !== 0) throw new Error(`tenurectl exited with ${code}:\n${text}`);
  return text;
}

export function tokenIn(text: string): string {
  const token = /(tenure1\.\S+)/.exec(text)?.[1];
  if (token === undefined) throw new Error(`no token in:\n${text}`);
  return token;
}
