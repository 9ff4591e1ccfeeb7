/** Three nodes with the sample's settings behind HAProxy and PgBouncer, a load on them, and `tenurectl`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type pg from 'pg';
import { expect } from 'vitest';
import {
  ACCOUNTS,
  binDir,
  CHECKOUT,
  Cluster,
  type ClusterOptions,
  guarantee,
  type Lab,
  type LabProcess,
  type Node,
  pause,
  query,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { disconnect } from '../../support/lab/postgres.ts';
import { sampleSettings } from '../../support/lab/sample.ts';

export const DEADLINE_MS = 180_000;

export function until<T>(
  what: string,
  probe: Parameters<typeof waitFor<T>>[2],
  intervalMs = 100,
): Promise<T> {
  return waitFor(what, DEADLINE_MS, probe, intervalMs);
}

/** `options.dcs` is merged into the sample's settings. */
export async function startSite(lab: Lab, options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await Cluster.create(lab, {
    pgbouncer: true,
    ...options,
    dcs: sampleSettings(options.dcs),
  });
  await cluster.startDaemons();
  await cluster.healthy(DEADLINE_MS);
  return cluster;
}

/** Waits until `/sync` lists both standbys, so that either could take over. @returns the primary first */
export async function rolesIn(cluster: Cluster): Promise<[primary: Node, one: Node, two: Node]> {
  const primary = await cluster.healthy(DEADLINE_MS);
  await until('both standbys in /sync', async () => {
    const key = await cluster.etcd.get(`/service/${cluster.scope}/sync`);
    const sync = JSON.parse(key?.value ?? '{}');
    return sync.leader === primary.name && sync.sync_standby?.includes(',');
  });
  return [primary, ...(cluster.others(primary.name) as [Node, Node])];
}

let commands = 0;

/** A running `tenurectl`. Its standard output and error go to one log. */
export class Ctl {
  readonly process: LabProcess;

  private constructor(process: LabProcess) {
    this.process = process;
  }

  static async start(
    lab: Lab,
    node: Node,
    args: readonly string[],
    env: Readonly<Record<string, string>> = {},
  ): Promise<Ctl> {
    commands += 1;
    const command = [join(CHECKOUT, 'bin', 'tenurectl'), '-c', node.configFile, ...args];
    // Outside the node's folder, whose processes end with the node.
    const options = { name: `tenurectl-${commands}`, cwd: lab.path('ctl'), env };
    return new Ctl(await lab.spawn(command, options));
  }

  get output(): string {
    return readFileSync(this.process.log, 'utf8');
  }

  async ended(): Promise<{ readonly code: number | null; readonly output: string }> {
    await until('tenurectl to end', (seen) => {
      seen(this.output);
      return !this.process.isAlive();
    });
    return { code: (await this.process.exited).code, output: this.output };
  }

  /** @throws Error it ended without printing the line */
  async prints(line: RegExp): Promise<void> {
    const printed = (seen: (found: string) => void) => {
      seen(this.output);
      return line.test(this.output) || !this.process.isAlive();
    };
    await until(`tenurectl to print ${line}`, printed, 10);
    expect(this.output).toMatch(line);
  }

  /** SIGKILL as soon as it prints the line. @returns its output */
  async killAt(line: RegExp): Promise<string> {
    await this.prints(line);
    await this.process.end('SIGKILL', DEADLINE_MS);
    return this.output;
  }
}

/** Runs `tenurectl` to its end. */
export async function tenurectl(lab: Lab, node: Node, ...args: string[]): ReturnType<Ctl['ended']> {
  return (await Ctl.start(lab, node, args)).ended();
}

/** pgbench and a writer that remembers its acknowledged rows, both through PgBouncer, and a watch for two primaries. */
export class Load {
  readonly #cluster: Cluster;
  readonly #pgbench: LabProcess;
  readonly #writer: SteadyWriter;
  readonly #watch: Promise<string[]>;
  #running = true;

  private constructor(cluster: Cluster, pgbench: LabProcess, writer: SteadyWriter) {
    this.#cluster = cluster;
    this.#pgbench = pgbench;
    this.#writer = writer;
    this.#watch = watchPrimaries(cluster.nodes, () => this.#running);
  }

  static async start(lab: Lab, cluster: Cluster): Promise<Load> {
    commands += 1;
    const { port } = cluster.pgbouncer;
    const [table, bench] = [`steady${commands}`, `bench${commands}`];
    // A login that PgBouncer tries too early would block its pool for server_login_retry.
    const proxy = { port: cluster.haproxy.ports.primary };
    await until('HAProxy', () => query(proxy, `CREATE TABLE IF NOT EXISTS ${bench} (client int)`));
    const writer = await SteadyWriter.start({ port, pooled: true, everyMs: 50, table });
    const script = join(lab.path('ctl'), `${bench}.sql`);
    writeFileSync(script, `BEGIN;\nINSERT INTO ${bench} VALUES (:client_id);\nEND;\n`);
    const options = `-n -c 4 -R 20 -T 3600 -h 127.0.0.1 -p ${port} -U postgres -f`.split(' ');
    const pgbench = await lab.spawn([join(binDir(), 'pgbench'), ...options, script, 'postgres'], {
      name: `pgbench-${commands}`,
      cwd: lab.path('ctl'),
      env: { PGPASSWORD: ACCOUNTS.superuser.password },
    });
    await until('pgbench', async () => (await query(proxy, `TABLE ${bench} LIMIT 1`)).length > 0);
    return new Load(cluster, pgbench, writer);
  }

  /**
   * Stops the load and checks that there never were two primaries and that no acknowledged row is lost.
   * @returns the errors that the clients saw
   */
  async finish(): Promise<string[]> {
    const writer = this.#writer;
    await writer.acknowledges(3, DEADLINE_MS);
    await this.stop();
    const together = await this.#watch;
    await guarantee('two writers', () => expect(together).toEqual([]));
    const client = await (await this.#cluster.waitForPrimary()).connect();
    const missing = await writer.missing(client);
    await client.end();
    await guarantee('lost commit', () => expect(missing).toEqual([]));
    const { code } = await this.#pgbench.exited;
    return [
      ...(code === 0 ? [] : [`pgbench: ${this.#pgbench.tail()}`]),
      ...(writer.lastError === 'none' ? [] : [`writer: ${writer.lastError}`]),
    ];
  }

  /** Stops the load without any check. Safe to call twice. */
  async stop(): Promise<void> {
    this.#running = false;
    // pgbench's timer for -T sends this signal.
    await Promise.all([this.#writer.stop(), this.#pgbench.end('SIGALRM', DEADLINE_MS)]);
  }
}

/** Asks PostgreSQL itself, because a daemon may be dead. @returns the servers that were primary together */
export async function watchPrimaries(
  all: readonly Node[],
  goesOn: () => boolean,
): Promise<string[]> {
  const sessions = new Map<Node, pg.Client>();
  const isPrimary = async (node: Node): Promise<boolean> => {
    // A drain does not wait for sessions of this name.
    const session = sessions.get(node) ?? (await node.connect({ applicationName: 'Tenure' }));
    sessions.set(node, session);
    const answer = await session.query('SELECT WHERE NOT pg_is_in_recovery()').catch((error) => {
      disconnect(session);
      sessions.delete(node);
      throw error;
    });
    return answer.rowCount === 1;
  };
  const primaries = async (nodes: readonly Node[]): Promise<Node[]> => {
    // The second attempt has a new session, for a server that has restarted.
    const ask = (node: Node) =>
      isPrimary(node)
        .catch(() => isPrimary(node))
        .catch(() => false);
    const answers = await Promise.all(nodes.map(ask));
    return nodes.filter((_node, index) => answers[index]);
  };
  let together: Node[] = [];
  while (goesOn() && together.length < 2) {
    await pause(250);
    const first = await primaries(all);
    // The answers of one round are not simultaneous.
    if (first.length > 1) together = await primaries(first);
  }
  for (const session of sessions.values()) disconnect(session);
  return together.length > 1 ? together.map(({ name }) => name) : [];
}
