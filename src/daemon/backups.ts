/** Loads and runs a backup service for each repository of `tenure.backup`. */
import type { LocalWork } from '../backup/local-work.ts';
import type { BackupService } from '../backup/service.ts';
import type { StateKey } from '../backup/state-key.ts';
import { type Clock, within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { repoOf, repositoriesOf } from '../config/backup.ts';
import type { Config } from '../config/index.ts';
import { HttpMemberApi } from '../peers/member-api.ts';
import type { PeerAccess } from '../peers/peers.ts';
import type { PlanRequest, ReplicaPlan } from '../postgres/provision/repository.ts';
import type { BackupStatus } from '../protocol/backup-status.ts';
import type { Diagnostics } from '../protocol/diagnostics.ts';
import type { StatusSource } from '../status/status.ts';
import { keysOf } from '../store/codec/keys.ts';
import type { KeyValueStore } from '../store/keyvalue.ts';
import type { Policy } from './policy.ts';

const FIRST_WRITE_MS = 5000;
/** Below the time for which `tenurectl doctor` waits. */
const DIAGNOSIS_MS = 4500;

export interface BackupsOptions {
  /** The configuration at the daemon's start. */
  readonly config: Config;
  readonly clock: Clock;
  readonly etcd: KeyValueStore;
  readonly status: StatusSource;
  readonly log: Log;
  readonly access: () => PeerAccess;
}

interface Repository {
  config: Config;
  readonly work: LocalWork;
  readonly service: BackupService;
  readonly key: StateKey;
}

export class Backups {
  readonly #options: BackupsOptions;
  readonly #policy: Policy;
  #config: Config;
  #wanted = false;
  #closed = false;
  readonly #repositories: Repository[] = [];

  constructor(options: BackupsOptions, policy: Policy) {
    this.#policy = policy;
    this.#options = options;
    this.#config = options.config;
  }

  /** Waits only if the first HA cycle may need pgBackRest's configuration for a clone. Never rejects. */
  async start(): Promise<void> {
    const follow = (): Promise<void> | null => {
      const applied = this.apply();
      return this.#wanted && this.#config.tenure.backup?.create_replicas ? applied : null;
    };
    this.#policy.onDynamicChange = follow;
    const started = follow();
    if (started !== null)
      await within(this.#options.clock, FIRST_WRITE_MS, 'pgbackrest.conf', started).catch(
        () => undefined,
      );
  }

  /** Never rejects. */
  async apply(): Promise<void> {
    const { config } = this.#policy;
    this.#wanted = config.tenure.backup !== undefined && !this.#closed;
    if (this.#closed) return;
    // Addresses and paths of PostgreSQL do not follow a reload.
    const { authentication } = config.postgresql;
    const postgresql = { ...this.#options.config.postgresql, authentication };
    const wanted = repositoriesOf({ ...config, postgresql });
    this.#config = wanted[0] ?? this.#config;
    for (const { service } of this.#repositories.splice(wanted.length)) void service.turnOff();
    for (const [index, one] of this.#repositories.entries()) {
      one.config = wanted[index] ?? one.config;
      one.service.reload();
    }
    if (wanted.length > this.#repositories.length)
      await this.#load().catch((error: unknown) =>
        this.#options.log('error', `cannot set up backups: ${messageOf(error)}`),
      );
  }

  async #load(): Promise<void> {
    const parts = await import('../backup/index.ts');
    if (!this.#wanted) return;
    const added = repositoriesOf(this.#config).slice(this.#repositories.length);
    for (const config of added) this.#repositories.push(this.#run(parts, config));
    await Promise.all(this.#repositories.map(({ work }) => work.configure()));
  }

  #run(parts: typeof import('../backup/index.ts'), initial: Config): Repository {
    const { BackupService, LocalWork, RecoveryWatch, StateKey, sectionOf } = parts;
    const {
      config: { namespace, scope },
      clock,
      etcd,
      status,
    } = this.#options;
    const repo = repoOf(initial);
    const log: Log = (level, text, ...rest) =>
      this.#options.log(level, repo === 1 ? text : `repository 2: ${text}`, ...rest);
    const config = (): Config => own.config;
    const other = (): Repository | undefined => this.#repositories.find((one) => one !== own);
    const work = new LocalWork(
      config,
      log,
      () => status.snapshot().cluster,
      () => this.#policy.seenConfig,
      () => new HttpMemberApi(this.#options.access()),
    );
    const key = new StateKey(etcd, keysOf(namespace, scope), repo);
    const common = { clock, log, key, snapshot: () => status.snapshot() };
    const service = new BackupService({
      ...common,
      work,
      section: () => sectionOf(config()),
      dataDir: initial.postgresql.data_dir,
      other: () => other()?.service,
    });
    const own: Repository = { config: initial, work, service, key };
    const closed = new AbortController();
    void service.run().finally(() => closed.abort());
    void new RecoveryWatch(
      {
        ...common,
        config,
        tool: () => work.configure(),
        otherTool: () => other()?.work.configure(),
        status: () => service.status(),
      },
      closed.signal,
    ).run();
    return own;
  }

  async planReplica(request: PlanRequest): Promise<ReplicaPlan> {
    const { planReplica } = await import('../backup/replica-plan.ts');
    const plan = await planReplica(this.#config, this.#options.status.snapshot().cluster, request);
    return { ...plan, onRestored: () => this.noteRestore(plan.label, 'clone') };
  }

  /** For `backup list`. The daemon restores only from the first repository. The restore does not wait for etcd. */
  noteRestore(label: string, by: string): void {
    const { clock, log } = this.#options;
    const restore = { label, at: clock.wall().getTime(), by };
    void this.#repositories[0]?.key.noteRestore(restore, (text) => log('warning', text));
  }

  async diagnose(): Promise<Diagnostics['backup']> {
    if (!this.#wanted) return { enabled: false, problem: { known: true, value: null } };
    const { repositoryProblem, noAnswer, noRoom } = await import('../backup/access-check.ts');
    const [problem = { known: true, value: null } as const, secondProblem] = await Promise.all(
      repositoriesOf(this.#config).map(async (config, index) => {
        const value = await repositoryProblem(this.#options.clock, config, {
          expectsStanza: Boolean(this.#repositories[index]?.service.status()?.last),
          limitMs: DIAGNOSIS_MS,
          withArchiver: true,
        });
        const isOpen = value === noAnswer(DIAGNOSIS_MS) || value === noRoom();
        return isOpen ? ({ known: false, why: value } as const) : ({ known: true, value } as const);
      }),
    );
    return { enabled: true, problem, ...(secondProblem && { secondProblem }) };
  }

  /** A standby cluster takes no backups, so those from its time as the primary site are not its concern. */
  status(): BackupStatus | undefined {
    if (this.#options.status.snapshot().settings.standbyCluster) return undefined;
    const [first, second] = this.#repositories.map(({ service }) => service.status());
    // A drain and a rolling restart wait for the job of either repository.
    return first && second ? { ...first, running: first.running ?? second.running, second } : first;
  }

  close(): void {
    this.#closed = true;
    this.#wanted = false;
    for (const { service } of this.#repositories) service.close();
  }
}
