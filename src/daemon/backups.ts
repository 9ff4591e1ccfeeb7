/** Loads and runs the backup service while `tenure.backup` is configured. */
import type { BackupService } from '../backup/service.ts';
import { type Clock, within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import type { Config } from '../config/index.ts';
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
}

export class Backups {
  readonly #options: BackupsOptions;
  readonly #policy: Policy;
  #config: Config;
  #wanted = false;
  #closed = false;
  #service: BackupService | null = null;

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
    if (!this.#wanted) {
      if (!this.#closed) void this.#service?.turnOff();
      this.#service = null;
      return;
    }
    // Addresses and paths of PostgreSQL do not follow a reload.
    const { authentication } = config.postgresql;
    this.#config = {
      ...config,
      postgresql: { ...this.#options.config.postgresql, authentication },
    };
    if (this.#service !== null) return this.#service.reload();
    await this.#load().catch((error: unknown) =>
      this.#options.log('error', `cannot set up backups: ${messageOf(error)}`),
    );
  }

  async #load(): Promise<void> {
    const { BackupService, LocalWork, RecoveryWatch, StateKey, sectionOf } = await import(
      '../backup/index.ts'
    );
    if (!this.#wanted || this.#service !== null) return;
    const { config, clock, etcd, status, log } = this.#options;
    const work = new LocalWork(
      () => this.#config,
      log,
      () => status.snapshot().cluster?.restore,
      () => this.#policy.seenConfig,
    );
    const key = new StateKey(etcd, keysOf(config.namespace, config.scope));
    this.#service = new BackupService({
      clock,
      log,
      work,
      key,
      section: () => sectionOf(this.#config),
      dataDir: config.postgresql.data_dir,
      snapshot: () => status.snapshot(),
    });
    const closed = new AbortController();
    void this.#service.run().finally(() => closed.abort());
    void new RecoveryWatch(
      {
        clock,
        log,
        key,
        config: () => this.#config,
        tool: () => work.configure(),
        snapshot: () => status.snapshot(),
        status: () => this.status(),
      },
      closed.signal,
    ).run();
    await work.configure();
  }

  async planReplica(request: PlanRequest): Promise<ReplicaPlan> {
    const { planReplica } = await import('../backup/replica-plan.ts');
    return await planReplica(this.#config, this.#options.status.snapshot().cluster, request);
  }

  async diagnose(): Promise<Diagnostics['backup']> {
    if (!this.#wanted) return { enabled: false, problem: { known: true, value: null } };
    const { backupProblem, noAnswer } = await import('../backup/access-check.ts');
    const value = await backupProblem(this.#options.clock, this.#config, {
      expectsStanza: Boolean(this.status()?.last),
      limitMs: DIAGNOSIS_MS,
    });
    const isLate = value === noAnswer(DIAGNOSIS_MS);
    return {
      enabled: true,
      problem: isLate ? { known: false, why: value } : { known: true, value },
    };
  }

  /** A standby cluster takes no backups, so those from its time as the primary site are not its concern. */
  status(): BackupStatus | undefined {
    const { standbyCluster } = this.#options.status.snapshot().settings;
    return standbyCluster ? undefined : this.#service?.status();
  }

  close(): void {
    this.#closed = true;
    this.#wanted = false;
    this.#service?.close();
  }
}
