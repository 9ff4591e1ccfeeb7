/** `tenurectl backup`. `list` and `restore` read the repository themselves, so they work when the cluster is gone. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { PgBackRest } from '../../backup/pgbackrest.ts';
import { restoreCluster } from '../../backup/restore.ts';
import { stateSchema, TURNED_OFF } from '../../backup/state.ts';
import { StateKey } from '../../backup/state-key.ts';
import { parseTarget } from '../../backup/target.ts';
import type { Task } from '../../backup/task.ts';
import { RealClock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { isObject } from '../../base/objects.ts';
import { asPostgresExample } from '../../base/system-commands.ts';
import { type ClientOptions, loadClient } from '../../config/client.ts';
import {
  cachedDynamic,
  sharedBackup,
  withClusterBackup,
  withSharedBackup,
} from '../../config/cluster-backup.ts';
import type { Config } from '../../config/config.ts';
import type { Environment } from '../../config/input/file-variables.ts';
import { readSource } from '../../config/input/read.ts';
import { loadTree } from '../../config/load.ts';
import { overlay, type Tree } from '../../config/merge.ts';
import { STANZA_NAME } from '../../config/schema/backup.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import { NoClusterName } from '../../procedures/errors.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import type { RecoveryFault } from '../../protocol/backup-status.ts';
import { type Keys, keysOf } from '../../store/codec/keys.ts';
import { machinesKey, removedKey, secretsKey } from '../../store/codec/machine-keys.ts';
import { EtcdKeyValueStore } from '../../store/etcd/etcd.ts';
import type { Format } from '../formats.ts';
import type { BackupCommands, JobOptions, RestoreOptions } from './arguments.ts';
import { printBackups } from './listing.ts';
import { progressOn } from './progress.ts';
import { awaitSetup, cancelJob, requestJob } from './request.ts';

const ETCD_MS = 10_000;
const GLANCE_MS = 2000;

/** Unused here. In a container only the daemon has them, from the entry point. */
const PLACEHOLDERS = {
  name: 'tenurectl',
  restapi: { connect_address: 'unused.invalid:1' },
  postgresql: { connect_address: 'unused.invalid:1' },
};

export class Commands implements BackupCommands {
  readonly #options: ClientOptions;
  readonly #env: Environment;
  readonly #terminal: Terminal;
  readonly #stop = new AbortController();
  readonly #task: Task;

  constructor(options: ClientOptions, env: Environment, terminal: Terminal) {
    this.#options = options;
    this.#env = env;
    this.#terminal = terminal;
    const clock = new RealClock();
    this.#task = {
      clock,
      signal: this.#stop.signal,
      progress: progressOn(clock, (line) => terminal.warn(line)),
      warn: (text) => terminal.warn(`Warning: ${text}`),
    };
  }

  async request(cluster: string | undefined, options: JobOptions): Promise<void> {
    checkName('backup label', options.backup);
    const key = new StateKey(...this.#etcd(cluster));
    const { hasBackupSection } = loadClient(this.#options, this.#env);
    if (hasBackupSection || sharedBackup(await this.#dynamicOf(cluster)))
      await awaitSetup(this.#task, key);
    else if ((await key.read())?.problem === TURNED_OFF) throw new Error(TURNED_OFF);
    this.#terminal.say(await requestJob(this.#task, key, options));
  }

  async cancel(cluster: string | undefined): Promise<void> {
    this.#terminal.say(await cancelJob(this.#task, new StateKey(...this.#etcd(cluster))));
  }

  async list(given: string | undefined, format: Format): Promise<void> {
    checkName('stanza', given);
    await this.#withRepository(async (own, config) => {
      const tool = own.withStanza(given ?? own.stanza);
      const mismatches = tool.stanza === own.stanza ? await this.#mismatches(config.scope) : [];
      await printBackups(this.#task, this.#terminal, { config, tool, format, mismatches });
    });
  }

  /** What the primary last found missing from the repository. The list does not depend on etcd. */
  async #mismatches(scope: string): Promise<RecoveryFault[]> {
    try {
      const [etcd, keys] = this.#etcd(scope);
      const get = [{ get: keys.backup }];
      const [found] = (await etcd.transact([], get, [], { timeoutMs: GLANCE_MS })).reads;
      const recovery = found ? stateSchema.parse(JSON.parse(found.value)).recovery : undefined;
      return recovery?.faults.filter(({ kind }) => kind === 'mismatch') ?? [];
    } catch (error) {
      this.#terminal.warn(`The repository is not compared with the primary: ${messageOf(error)}`);
      return [];
    }
  }

  async restore(options: RestoreOptions): Promise<void> {
    const { from, backup: label, tablespaceDir } = options;
    const target = parseTarget(options);
    checkName('stanza', from);
    checkName('backup label', label);
    if (process.geteuid?.() === 0)
      throw new Error(
        `cannot restore as root; run this as the user of the daemon (${asPostgresExample('tenurectl')})`,
      );
    await this.#withRepository(async (tool, config) => {
      const [etcd, keys] = this.#etcd(config.scope);
      // tenure-machine writes these again after `tenurectl remove`.
      const ofMachines = [machinesKey(keys), removedKey(keys), secretsKey(keys)];
      const { kvs } = await etcd.range(keys.prefix, { timeoutMs: ETCD_MS });
      if (kvs.some(({ key }) => !ofMachines.includes(key)))
        throw new Error(
          `cluster ${config.scope} already exists in etcd; take it back in time with tenurectl backup restore --in-place, or restore with the configuration file of a new cluster`,
        );
      const tablespaces = resolve(tablespaceDir || `${config.postgresql.data_dir}.tablespaces`);
      const register = (value: string, dynamic: object): Promise<unknown> =>
        etcd.transact(
          [{ key: keys.initialize, modRevision: 0 }],
          [
            { put: keys.initialize, value },
            { put: keys.config, value: JSON.stringify(dynamic) },
          ],
          [],
          { timeoutMs: ETCD_MS },
        );
      const lines = await restoreCluster(this.#task, {
        register,
        config,
        tool,
        from,
        target,
        label,
        tablespaces,
      });
      this.#terminal.say(
        [
          ...lines,
          `Start Tenure on this member, then on the other members of ${config.scope}.`,
        ].join('\n'),
      );
    }, from);
  }

  /** Null: the cluster has no `/config`, or etcd does not answer. */
  async #dynamicOf(cluster: string | undefined): Promise<Tree | null> {
    try {
      const [etcd, keys] = this.#etcd(cluster);
      const { reads } = await etcd.transact([], [{ get: keys.config }], [], {
        timeoutMs: GLANCE_MS,
      });
      const value = parseJson(reads[0]?.value ?? '');
      return isObject(value) ? value : null;
    } catch {
      return null;
    }
  }

  /** A new cluster without a section of its own gets that of its source, apart from the stanza. */
  async #withSection(local: Config, source: string | undefined): Promise<Config> {
    const dynamic =
      (await this.#dynamicOf(local.scope)) ?? (await cachedDynamic(local).catch(() => null));
    const config = withClusterBackup(local, dynamic);
    if (config.tenure.backup !== undefined || source === undefined) return config;
    const { stanza: _stanza, ...section } = sharedBackup(await this.#dynamicOf(source)) ?? {};
    const bootstrapDynamic = withSharedBackup(local.bootstrapDynamic, section);
    return withClusterBackup({ ...local, bootstrapDynamic }, null);
  }

  #etcd(cluster: string | undefined): [EtcdKeyValueStore, Keys] {
    const { store, namespace, scope } = loadClient(this.#options, this.#env);
    const name = cluster ?? scope;
    if (!name) throw new NoClusterName();
    const etcd = new EtcdKeyValueStore({ ...store, shortLived: true }, this.#task.clock);
    return [etcd, keysOf(namespace, name)];
  }

  async #withRepository(
    work: (tool: PgBackRest, config: Config) => Promise<void>,
    restoredFrom?: string,
  ): Promise<void> {
    const source = readSource(this.#options.path, this.#env);
    if (source.tree.postgresql === undefined)
      throw new Error(
        "this command reads the repository and needs a member's configuration file; use -c FILE",
      );
    const local = loadTree({ ...source, tree: overlay(PLACEHOLDERS, source.tree) }, this.#env);
    const config = await this.#withSection(local.config, restoredFrom);
    // The secrets and an unfinished restore must be removed before the process ends.
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
      process.once(signal, () => this.#stop.abort(new Error(`interrupted by ${signal}`)));
    const folder = await mkdtemp(join(tmpdir(), 'tenure-'));
    try {
      await work(await PgBackRest.open(config, folder), config);
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  }
}

function checkName(what: string, name: string | undefined): void {
  if (name !== undefined && (!STANZA_NAME.test(name) || name.length > 200))
    throw new Error(`${JSON.stringify(name)} is not a valid ${what}`);
}
