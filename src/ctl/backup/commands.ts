/** `tenurectl backup`. `list` and `restore` read the repository themselves, so they work when the cluster is gone. */
import { resolve } from 'node:path';
import { withTool } from '../../backup/access-check.ts';
import { otherRepositoryWarning } from '../../backup/other-repository.ts';
import type { PgBackRest } from '../../backup/pgbackrest.ts';
import { restoreCluster } from '../../backup/restore.ts';
import { type State, stateSchema, TURNED_OFF } from '../../backup/state.ts';
import { backupKey, StateKey } from '../../backup/state-key.ts';
import { parseTarget } from '../../backup/target.ts';
import type { Task } from '../../backup/task.ts';
import { RealClock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { isObject, type Tree } from '../../base/objects.ts';
import { asPostgresExample } from '../../base/system-commands.ts';
import { repoOf, repositoriesOf } from '../../config/backup.ts';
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
import { overlay } from '../../config/merge.ts';
import { type Repo, STANZA_NAME } from '../../config/schema/backup.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import { isDrill } from '../../core/model/settings.ts';
import { NoClusterName } from '../../procedures/errors.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { type Keys, keysOf } from '../../store/codec/keys.ts';
import { EtcdKeyValueStore } from '../../store/etcd/etcd.ts';
import type {
  BackupCommands,
  DiscardedOptions,
  JobOptions,
  ListOptions,
  RepoOption,
  RestoreOptions,
} from './arguments.ts';
import { restoreDiscarded } from './discarded.ts';
import { printBackups } from './listing.ts';
import { progressOn } from './progress.ts';
import { awaitSetup, cancelJob, requestJob } from './request.ts';

const ETCD_MS = 10_000;
const GLANCE_MS = 2000;
const NO_SECOND = '--repo 2 needs tenure.backup.second';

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
    const [etcd, keys] = this.#etcd(cluster);
    const both = [new StateKey(etcd, keys), new StateKey(etcd, keys, 2)] as const;
    const { hasBackupSection, hasSecondRepository } = loadClient(this.#options, this.#env);
    const dynamic = await this.#dynamicOf(cluster);
    if (isDrill(dynamic))
      throw new Error('this site is in a drill, and the repository belongs to the primary site');
    const shared = sharedBackup(dynamic);
    // This command's own file may lack the section that the members have in theirs.
    const hasSecond =
      hasSecondRepository ||
      shared?.second !== undefined ||
      (options.repo === '2' && (await both[1].read()) !== null);
    // A label belongs to one repository, and the other one's stanza may only be unmounted.
    const isForOne = options.backup !== undefined || options.newStanza === true;
    await this.#inEach(
      hasSecond ? 2 : 1,
      options.repo ?? (isForOne ? '1' : undefined),
      async (repo) => {
        const [key, other] = repo === 1 ? both : [both[1], both[0]];
        if (hasBackupSection || shared) await awaitSetup(this.#task, key);
        else if ((await key.read())?.problem === TURNED_OFF) throw new Error(TURNED_OFF);
        this.#terminal.say(await requestJob(this.#task, key, options, other));
      },
    );
  }

  /** The failure of one repository does not keep the other from its turn. */
  async #inEach(
    count: number,
    only: RepoOption['repo'],
    work: (repo: Repo) => Promise<void>,
  ): Promise<void> {
    if (only === '2' && count < 2) throw new Error(NO_SECOND);
    if (only !== undefined || count < 2) return await work(only === '2' ? 2 : 1);
    const failures: string[] = [];
    for (const repo of [1, 2] as const) {
      this.#terminal.say(`Repository ${repo}:`);
      await work(repo).catch((error: unknown) =>
        failures.push(`repository ${repo}: ${messageOf(error)}`),
      );
    }
    if (failures.length > 0) throw new Error(failures.join('; '));
  }

  async cancel(cluster: string | undefined): Promise<void> {
    const [etcd, keys] = this.#etcd(cluster);
    this.#terminal.say(
      await cancelJob(this.#task, new StateKey(etcd, keys), new StateKey(etcd, keys, 2)),
    );
  }

  async list(given: string | undefined, { format, repo: only }: ListOptions): Promise<void> {
    checkName('stanza', given);
    const config = await this.#memberConfig();
    const count = repositoriesOf(config).length;
    await this.#inEach(count, only ?? (format === 'pretty' ? undefined : '1'), (repo) =>
      withRepository(config, repo, async (own, config) => {
        const tool = own.withStanza(given ?? own.stanza);
        const state = tool.stanza === own.stanza ? await this.#state(config.scope, repo) : null;
        await printBackups(this.#task, this.#terminal, { config, tool, format, state });
      }),
    );
  }

  /** Null: there is none, or etcd does not answer. The list does not depend on etcd. */
  async #state(scope: string, repo: Repo): Promise<State | null> {
    try {
      const [etcd, keys] = this.#etcd(scope);
      const get = [{ get: backupKey(keys, repo) }];
      const [found] = (await etcd.transact([], get, [], { timeoutMs: GLANCE_MS })).reads;
      return found ? stateSchema.parse(JSON.parse(found.value)) : null;
    } catch (error) {
      this.#terminal.warn(`The repository is not compared with the primary: ${messageOf(error)}`);
      return null;
    }
  }

  async restore(options: RestoreOptions): Promise<void> {
    const { from, backup: label, tablespaceDir } = options;
    const target = parseTarget(options);
    checkName('stanza', from);
    checkName('backup label', label);
    refuseRoot();
    const config = await this.#memberConfig(from);
    await withRepository(config, options.repo === '2' ? 2 : 1, async (tool, used) => {
      const [etcd, keys] = this.#etcd(config.scope);
      // tenure-machine writes these again after `tenurectl remove`.
      const ofMachines = [keys.machines, keys.removed, keys.secrets];
      const { kvs } = await etcd.range(keys.prefix, { timeoutMs: ETCD_MS });
      if (kvs.some(({ key }) => !ofMachines.includes(key)))
        throw new Error(
          `cluster ${config.scope} already exists in etcd; take it back in time with tenurectl backup restore --in-place, or restore with the configuration file of a new cluster`,
        );
      for (const other of repositoriesOf(config).filter((one) => repoOf(one) !== tool.repo)) {
        const source = { config: used, tool: tool.withStanza(from) };
        const choice = `--repo ${repoOf(other)}`;
        const warning = await otherRepositoryWarning(this.#task, source, other, choice);
        if (warning !== null) this.#terminal.warn(`Warning: ${warning}.`);
      }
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
    });
  }

  async restoreDiscarded(id: string | undefined, options: DiscardedOptions): Promise<void> {
    checkName('backup label', options.backup);
    refuseRoot();
    const config = await this.#memberConfig();
    const repo = options.repo === '2' ? 2 : 1;
    await restoreDiscarded(this.#task, this.#terminal, {
      config,
      id,
      label: options.backup,
      withTool: (work) => withRepository(config, repo, work),
      onRestored: (label) =>
        new StateKey(...this.#etcd(config.scope), repo).noteRestore(
          { label, at: this.#task.clock.wall().getTime(), by: 'restore-discarded' },
          (text) => this.#terminal.warn(`Warning: ${text}`),
        ),
    });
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

  async #memberConfig(restoredFrom?: string): Promise<Config> {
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
    return config;
  }
}

async function withRepository(
  config: Config,
  repo: Repo,
  work: (tool: PgBackRest, config: Config) => Promise<void>,
): Promise<void> {
  const own = repo === 1 ? config : repositoriesOf(config)[1];
  if (own === undefined) throw new Error(NO_SECOND);
  await withTool(own, (tool) => work(tool, own));
}

function refuseRoot(): void {
  if (process.geteuid?.() === 0)
    throw new Error(
      `cannot restore as root; run this as the user of the daemon (${asPostgresExample('tenurectl')})`,
    );
}

function checkName(what: string, name: string | undefined): void {
  if (name !== undefined && (!STANZA_NAME.test(name) || name.length > 200))
    throw new Error(`${JSON.stringify(name)} is not a valid ${what}`);
}
