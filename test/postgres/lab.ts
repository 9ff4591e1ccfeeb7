/** Real servers for the tests in this folder, with their directories, ports and guaranteed cleanup. */
import {
  mkdtempSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from 'pg';
import { RealClock } from '../../src/base/clock.ts';
import type { Upstream } from '../../src/core/model/model.ts';
import { Tools } from '../../src/postgres/exec/tools.ts';
import { LocalPostgres } from '../../src/postgres/local.ts';
import type { LocalPostgresOptions } from '../../src/postgres/options.ts';
import type { ServerSettings } from '../../src/postgres/postgres.ts';
import { reservePort } from '../support/lab/ports.ts';
import { freeSharedMemory } from '../support/lab/shared-memory.ts';
import { intervalAfter } from '../support/lab/wait.ts';

export const clock = new RealClock();
export const noProgress = (): void => undefined;
export const granted = async (): Promise<void> => undefined;
export const never = new AbortController().signal;

const HBA = [
  'local all all trust',
  'host all all 127.0.0.1/32 trust',
  'host replication all 127.0.0.1/32 trust',
];

/** The port stays reserved while this process lives, even when its server is stopped. */
export async function freePort(): Promise<number> {
  return (await reservePort()).port;
}

/** Waits for a condition. @throws when it does not hold after `ms` */
export async function until(
  what: string,
  holds: () => boolean | Promise<boolean>,
  ms = 60_000,
  lookMs?: number,
): Promise<void> {
  const begun = clock.now();
  while (!(await holds())) {
    const waitedMs = clock.now() - begun;
    if (waitedMs > ms) throw new Error(`not in ${ms} ms: ${what}`);
    await clock.wait(lookMs ?? intervalAfter(waitedMs, 10));
  }
}

export interface Node {
  readonly name: string;
  readonly port: number;
  readonly postgres: LocalPostgres;
  readonly options: LocalPostgresOptions;
  readonly dataDir: string;
  readonly upstream: Upstream;
  readonly said: string[];
  readonly hints: string[];
}

export class PostgresLab {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), 'tenure-pg.')));
  readonly #open: LocalPostgres[] = [];
  readonly #clients: Client[] = [];

  async node(name: string, more: Partial<LocalPostgresOptions> = {}): Promise<Node> {
    const port = await freePort();
    const said: string[] = [];
    const options: LocalPostgresOptions = {
      name,
      scope: 'lab',
      dataDir: join(this.folder, name),
      listen: `127.0.0.1:${port}`,
      connectAddress: `127.0.0.1:${port}`,
      pgpassPath: join(this.folder, `${name}.pgpass`),
      superuser: { username: 'postgres', password: 'super secret' },
      replication: { username: 'replicator', password: "rep'l:\\secret" },
      rewind: { username: 'rewinder', password: 'rewind secret' },
      initdb: [{ encoding: 'UTF8' }, 'data-checksums'],
      clock,
      log: (level, text) => said.push(`${level}: ${text}`),
      ...more,
    };
    return this.agent(options, port, said);
  }

  /** Simulates a restarted daemon: a new object for the same server. */
  restarted(node: Node): Node {
    return this.agent(node.options, node.port, node.said);
  }

  async sql(node: Node): Promise<Client> {
    const client = new Client({
      host: '127.0.0.1',
      port: node.port,
      user: 'postgres',
      password: 'super secret',
      database: 'postgres',
      // Overrides what a test has set for the user, so that the test can undo it.
      options: '-c statement_timeout=0',
    });
    client.on('error', () => undefined);
    await client.connect();
    this.#clients.push(client);
    return client;
  }

  /** One query on a connection of its own. */
  async ask(node: Node, query: string): Promise<Record<string, unknown>[]> {
    const client = await this.sql(node);
    try {
      return (await client.query<Record<string, unknown>>(query)).rows;
    } finally {
      await client.end();
    }
  }

  async close(): Promise<void> {
    for (const client of this.#clients) client.end().catch(() => undefined);
    await Promise.all(this.#open.map(async (postgres) => await postgres.close()));
    await until('no process left in the lab', () => {
      const left = this.#processes();
      for (const pid of left) {
        try {
          process.kill(pid, 'SIGKILL');
        } catch {
          // Gone already.
        }
      }
      return left.length === 0;
    });
    freeSharedMemory(this.folder);
    rmSync(this.folder, { recursive: true, force: true });
  }

  agent(options: LocalPostgresOptions, port: number, said: string[]): Node {
    const postgres = new LocalPostgres(options);
    this.#open.push(postgres);
    const hints: string[] = [];
    postgres.onHint((why) => hints.push(why));
    const upstream = { name: options.name, host: '127.0.0.1', port };
    return {
      name: options.name,
      port,
      postgres,
      options,
      dataDir: options.dataDir,
      upstream,
      said,
      hints,
    };
  }

  #processes(): number[] {
    return readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
      .map(Number)
      .filter((pid) => {
        try {
          return readlinkSync(`/proc/${pid}/cwd`).startsWith(`${this.folder}/`);
        } catch {
          return false;
        }
      });
  }
}

export function settings(more: Partial<ServerSettings> = {}): ServerSettings {
  return {
    parameters: {
      unix_socket_directories: '',
      shared_buffers: '16MB',
      max_connections: '40',
      ...more.parameters,
    },
    pgHba: more.pgHba === undefined ? HBA : more.pgHba,
    pgIdent: more.pgIdent ?? null,
    recoveryConf: more.recoveryConf ?? {},
    useSlots: more.useSlots ?? true,
    synchronous: more.synchronous ?? false,
    ...(more.admittedNetworks && { admittedNetworks: more.admittedNetworks }),
    ...(more.byRole && { byRole: more.byRole }),
    ...(more.replicaCreation && { replicaCreation: more.replicaCreation }),
  };
}

/** An initdb that keeps its results for the whole test run. */
export function cachedInitdb(lab: PostgresLab, binDir?: string): string {
  const words = [
    join(import.meta.dirname, 'cached-initdb.pl'),
    process.env.TENURE_LAB_CACHE ?? lab.folder,
    new Tools(binDir).find('initdb', null),
  ];
  const file = join(mkdtempSync(join(lab.folder, 'bin-')), 'initdb');
  writeFileSync(file, `#!/bin/sh\nexec perl '${words.join("' '")}' "$@"\n`, { mode: 0o755 });
  return file;
}

/** A bootstrapped primary. */
export async function primary(
  lab: PostgresLab,
  name: string,
  more: Partial<LocalPostgresOptions> = {},
): Promise<Node> {
  const binNames = { initdb: cachedInitdb(lab, more.binDir) };
  const node = await lab.node(name, { binNames, ...more });
  await node.postgres.configure(settings());
  await node.postgres.bootstrap(noProgress, never);
  return node;
}

/** A standby that streams from `from`. */
export async function standby(
  lab: PostgresLab,
  name: string,
  from: Node,
  more: Partial<LocalPostgresOptions> = {},
): Promise<Node> {
  const node = await lab.node(name, more);
  await node.postgres.configure(settings());
  await node.postgres.clone(from.upstream, noProgress, never);
  await node.postgres.start('standby', from.upstream, 20_000, noProgress, never);
  await streaming(node);
  return node;
}

export async function streaming(node: Node): Promise<void> {
  await until(`${node.name} streams`, async () => {
    const { sql } = await node.postgres.observe({ searchWalEnd: false });
    return sql.known && sql.value.walReceiver?.status === 'streaming';
  });
}

/** The standby has replayed what the primary has flushed. */
export async function caughtUp(node: Node, from: Node): Promise<void> {
  const facts = await from.postgres.observe({ searchWalEnd: false });
  const goal = facts.sql.known ? facts.sql.value.currentLsn : null;
  if (goal === null) throw new Error(`${from.name} has no position`);
  await until(`${node.name} has replayed ${goal}`, async () => {
    const { sql } = await node.postgres.observe({ searchWalEnd: false });
    return sql.known && (sql.value.replayLsn ?? 0) >= goal;
  });
}
