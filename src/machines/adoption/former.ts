/** Reads the former daemon's configuration, and talks to its REST API, its store and its PostgreSQL. */

import { join, resolve } from 'node:path';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { readIfThere } from '../../base/files.ts';
import { decodeJson } from '../../base/json-file.ts';
import type { Tree } from '../../base/objects.ts';
import { apiUrl, peerCredentials } from '../../config/component-options.ts';
import type { Config } from '../../config/config.ts';
import { readDynamic } from '../../config/dynamic.ts';
import { readSource } from '../../config/input/read.ts';
import { parseYaml } from '../../config/input/yaml.ts';
import { type Loaded, loadTree } from '../../config/load.ts';
import { isWildcard } from '../../config/schema/address.ts';
import { peerTls } from '../../config/tls.ts';
import { type Answer, HttpMemberApi } from '../../peers/member-api.ts';
import { runOrThrow } from '../../postgres/exec/run.ts';
import { rulesIn } from '../../postgres/probe/inventory.ts';
import { type Sql, superuserSql } from '../postgres/sql.ts';
import { sha256 } from '../registry.ts';
import type { Former } from './files.ts';

const REQUEST_MS = 5000;
const CTL_MS = 60_000;

export const STORES = ['etcd3', 'etcd', 'consul', 'zookeeper', 'exhibitor', 'kubernetes', 'raft'];

const clusterSchema = z.object({
  members: z.array(
    z.object({
      name: z.string(),
      role: z.string(),
      state: z.string(),
      api_url: z.string(),
      host: z.string().default(''),
      port: z.int().default(5432),
      tags: z.looseObject({}).default({}),
      pending_restart: z.boolean().optional(),
      scheduled_restart: z.unknown().optional(),
    }),
  ),
  scheduled_switchover: z.unknown().optional(),
});

/** The body of `/patroni` and of the health checks. */
export const memberStatusSchema = z.object({
  state: z.string(),
  role: z.string().default(''),
  cluster_unlocked: z.boolean().default(false),
  pause: z.boolean().default(false),
  dcs_last_seen: z.number().optional(),
  replication: z.array(z.object({ application_name: z.string() })).default([]),
  patroni: z.object({ version: z.string() }),
  tenure: z.looseObject({}).optional(),
});

export type FormerCluster = z.infer<typeof clusterSchema>;
export type MemberStatus = z.infer<typeof memberStatusSchema>;

export interface Rules {
  readonly hba: readonly string[];
  readonly ident: readonly string[];
}

/** Like Patroni's members, it does not verify certificates. It changes nothing. */
export function askDaemon(config: Config, path: string, url = apiUrl(config)): Promise<Answer> {
  const tls = { ...peerTls(config), insecure: true };
  const credentials = config.restapi.protect_reads === false ? null : peerCredentials(config);
  const member = { name: url, apiUrl: url };
  return new HttpMemberApi({ tls, credentials }).send(member, 'GET', path, REQUEST_MS);
}

export class FormerDaemon {
  readonly former: Former;
  /** The files and variables as they are written. */
  readonly tree: Tree;
  readonly config: Config;
  readonly warnings: Loaded['warnings'];

  /** @throws ConfigError Tenure cannot use the configuration, apart from the sections that an adoption drops */
  constructor(former: Former) {
    const source = readSource(former.file, former.environment);
    const dropped = [...STORES, 'bootstrap'];
    const kept = Object.entries(source.tree).filter(([key]) => !dropped.includes(key));
    const tree = { ...Object.fromEntries(kept), etcd3: { host: 'unused.invalid' } };
    const { config, warnings } = loadTree({ ...source, tree }, former.environment);
    this.former = former;
    this.tree = source.tree;
    this.config = config;
    this.warnings = warnings;
  }

  async get<T>(path: string, schema: z.ZodType<T>, url = apiUrl(this.config)): Promise<T> {
    const { status, text } = await askDaemon(this.config, path, url);
    const value = decodeJson(text, schema);
    if (status === 200 && value !== undefined) return value;
    throw new Error(`${new URL(`/${path}`, url)} gave an unusable answer, with status ${status}`);
  }

  cluster(): Promise<FormerCluster> {
    return this.get('cluster', clusterSchema);
  }

  dynamic(): Promise<Tree> {
    return this.get('config', z.looseObject({}));
  }

  /** Runs a command of patronictl or tenurectl on the former cluster. */
  async ctl(command: string, ...more: readonly string[]): Promise<string> {
    const { ctl, file, product, environment } = this.former;
    // On an adopted member, tenurectl ignores Patroni's names for its variables.
    const renamed = Object.entries(product === 'Tenure' && !file ? environment : {}).map(
      ([name, value]) => [name.replace(/^PATRONI_/, 'TENURE_'), value],
    );
    const env = { ...Object.fromEntries(renamed), ...environment };
    const args = [...(file ? ['-c', file] : []), command, this.config.scope, ...more];
    const request = { file: ctl, args, env, clock, timeoutMs: CTL_MS, cwd: '/' };
    return (await runOrThrow({ ...request, locale: 'inherited' })).stdout;
  }

  /** Unlike `dynamic`, it needs no daemon. */
  async storedConfig(): Promise<Tree> {
    const stored = parseYaml(await this.ctl('show-config'), 'show-config');
    // patronictl prints nothing, and exits with 0, if it finds no keys. That must not read as "not paused".
    if (Object.keys(stored).length === 0) throw new Error('the former store has no configuration');
    return stored;
  }

  /** Writes to the store, because the REST API may admit no change from this machine. */
  async setPause(paused: boolean): Promise<void> {
    await this.ctl('edit-config', '--force', '-q', '-s', `pause=${paused || null}`);
  }

  async setParameter(name: string, value: string): Promise<void> {
    await this.ctl('edit-config', '--force', '-q', '-p', `${name}=${value}`);
  }

  ruleFiles(): [hba: string, ident: string] {
    const { config_dir: folder } = this.config.postgresql;
    return [join(folder, 'pg_hba.conf'), join(folder, 'pg_ident.conf')];
  }

  async rules(dynamic: Tree): Promise<Rules> {
    const [own, shared] = [this.config.postgresql, readDynamic(dynamic).postgresql];
    const [hba, ident] = await Promise.all(this.ruleFiles().map(readIfThere));
    const first = (...lists: readonly (readonly string[] | undefined)[]): readonly string[] =>
      lists.find((list) => list?.length) ?? [];
    return {
      hba: first(own.pg_hba, shared.pg_hba, rulesIn(hba ?? '', true)),
      ident: first(own.pg_ident, shared.pg_ident, rulesIn(ident ?? '', true)),
    };
  }

  async digest(dynamic: Tree): Promise<string> {
    return sha256(JSON.stringify([this.tree, await this.rules(dynamic)]));
  }

  /** Null: PostgreSQL is stopped, or has no Unix socket. */
  async socketDirectory(): Promise<string | null> {
    const { data_dir: dataDir } = this.config.postgresql;
    const folder = (await readIfThere(join(dataDir, 'postmaster.pid')))?.split('\n')[4]?.trim();
    return folder ? resolve(dataDir, folder) : null;
  }

  /** The superuser's session, by default on the route that the daemon takes. */
  async sql(overSocket = this.config.postgresql.use_unix_socket): Promise<Sql> {
    const { listen, authentication } = this.config.postgresql;
    const [first = ''] = listen.hosts;
    const isLocal = listen.hosts.some(
      (one) => isWildcard(one) || /^(127.0.0.1|localhost)$/.test(one),
    );
    const host = (overSocket && (await this.socketDirectory())) || (isLocal ? '127.0.0.1' : first);
    return superuserSql(host, listen.port, authentication.superuser);
  }
}
