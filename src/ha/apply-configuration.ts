/** Applies the effective configuration to the etcd client, the lease, the fence and PostgreSQL. */
import { type Clock, within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, PostgresFacts } from '../core/model/model.ts';
import { followsUnknownPrimary, mayBeOurs, perhapsPrimary } from '../core/replica/identity.ts';
import type { Postgres } from '../postgres/postgres.ts';
import type { NodeState } from '../state/state.ts';
import type { Status } from '../status/status.ts';
import type { Store } from '../store/store.ts';
import type { Jobs } from './act/jobs.ts';
import type { Fencing } from './fencing.ts';
import type { LeaseKeeper } from './lease/renewal.ts';
import type { PolicySource } from './policy-source.ts';

export interface ConfigurationOptions {
  readonly name: string;
  readonly clock: Clock;
  readonly store: Store;
  readonly postgres: Postgres;
  readonly nodeState: NodeState;
  readonly policy: PolicySource;
  readonly lease: LeaseKeeper;
  readonly fencing: Fencing;
  readonly jobs: Jobs;
  readonly status: Status;
  readonly log: Log;
  readonly onApplied: () => void;
  /** Wakes the HA loop. */
  readonly hint: (why: string) => void;
}

/** Time for PostgreSQL to reload its settings and report those that need a restart. */
const RELOAD_MS = 250;
/** On a full disk every attempt fails, possibly for hours. */
const RETRY_MS = 2000;
/** A hung disk must not stop the HA loop. */
const PERSIST_MS = 1000;

export class ConfigurationApplier {
  readonly #options: ConfigurationOptions;
  readonly #failure: WarnOnce;
  #applied = false;
  /** etcd has been read, and shows no sign that the local PostgreSQL belongs to another cluster. */
  #adopted = false;

  constructor(options: ConfigurationOptions) {
    this.#options = options;
    this.#failure = new WarnOnce((text) => options.log('warning', text));
  }

  /** Called in each HA cycle that could read etcd. Applies what has changed or has failed before. */
  async update(cluster: ClusterView, postgres: PostgresFacts): Promise<void> {
    const { name, clock, policy, jobs, postgres: server, status, hint } = this.#options;
    if (policy.see(cluster)) this.#applied = false;
    const saving = policy.persist?.() ?? null;
    if (saving !== null)
      await within(clock, PERSIST_MS, 'state_dir', saving).catch(() => undefined);
    // A running server of another cluster must get neither this cluster's settings nor its deadline.
    const ours = mayBeOurs(postgres, cluster);
    this.#adopted ||= ours && !followsUnknownPrimary({ name, postgres, job: jobs.state }, cluster);
    const unreadable = postgres.dataDirectory.kind === 'unreadable';
    if (!this.#applied && (ours || unreadable)) this.#applyToDaemon();
    if (!this.#applied && ours && this.#adopted) {
      // Set first, because a concurrent reload that fails clears it.
      this.#applied = true;
      const waitMs = (await this.apply()) ? RELOAD_MS : RETRY_MS;
      clock.after(waitMs, () => hint('checking the new settings'));
    } else if ((server.needsValidation || (server.needsReload && this.#adopted)) && ours)
      await server.configure(policy.server).catch(() => {
        this.#applied = false;
      });
    if (this.#applied && !server.needsValidation && cluster.config.kind === 'valid')
      status.configured(cluster.config.modRevision, clock.now() + RELOAD_MS);
  }

  /** Returns false if a part could not be applied. A later HA cycle tries again. */
  async apply(): Promise<boolean> {
    const { policy, postgres, lease, status, nodeState, onApplied } = this.#options;
    this.#applyToDaemon();
    try {
      await lease.configure(policy.settings.ttlMs, policy.settings.retryTimeoutMs);
      const { postgres: observed } = status;
      if (!this.#adopted && observed !== null && !perhapsPrimary(observed)) return false;
      await postgres.configure(policy.server);
      // A new ttl moves the leader key to a new lease, which the daemon must recognize after a restart.
      const { holdsLeaderKey, leaseId } = lease.facts();
      if (holdsLeaderKey) await nodeState.recordLease(leaseId);
      onApplied();
      this.#failure.see();
      return true;
    } catch (error) {
      this.#failure.see(`could not apply the configuration: ${messageOf(error)}`);
      this.#applied = false;
      return false;
    }
  }

  /** Needs no disk, so that a hung disk cannot keep the fence disarmed after a pause. */
  #applyToDaemon(): void {
    const { clock, policy, store, status, fencing } = this.#options;
    const { settings } = policy;
    const resumed = status.snapshot().paused && !settings.paused;
    status.settings = settings;
    store.retryTimeoutMs = settings.retryTimeoutMs;
    // After this time, every deadline that was proven earlier has passed (rule S3).
    store.forgetAfterMs = settings.ttlMs + settings.retryTimeoutMs;
    if (resumed) fencing.handle({ kind: 'pause-ended', now: clock.now() });
  }
}
