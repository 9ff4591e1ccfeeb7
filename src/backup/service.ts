/** A member's backup loop. It runs beside the HA loop, which never waits for it. */

import { untilTick } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { BackupSection } from '../config/schema/backup.ts';
import type { BackupStatus } from '../protocol/backup-status.ts';
import type { Snapshot } from '../status/status.ts';
import { type AttemptContext, RunningAttempt } from './attempt.ts';
import { Coordinator, type LeaderFacts } from './coordinator.ts';
import { PromotionDelay } from './promotion-delay.ts';
import { statusOf } from './schedule.ts';
import { type Attempt, changeAttempt, failAttempt, type State, turnedOff } from './state.ts';

const CYCLE_MS = 1000;
const RETRY_MS = 5000;
/** In case the watch misses a change, and to pick up rotated secrets. */
const REFRESH_MS = 10_000;

export interface ServiceOptions extends AttemptContext {
  readonly section: () => BackupSection;
  readonly dataDir?: string;
  /** The other repository's service. Their jobs take turns, because they share a port and the disks. */
  readonly other?: () => BackupService | undefined;
  readonly snapshot: () => Pick<Snapshot, 'name' | 'role' | 'state' | 'cluster'>;
}

interface Activity {
  readonly attemptId: string;
  readonly stop: AbortController;
}

export class BackupService {
  readonly #options: ServiceOptions;
  readonly #closed = new AbortController();
  readonly #promotionDelay = new PromotionDelay();
  #wake = new AbortController();
  #state: State | null = null;
  #readAt = Number.NEGATIVE_INFINITY;
  /** etcd's revision, as the HA loop had seen it before the last read. */
  #revision: number | undefined;
  #coordinator: Coordinator | null = null;
  /** The last job that this member, as the leader, has assigned. etcd shows that only later. */
  #assigned: string | null = null;
  /** The job or the TLS server that runs on this member. */
  #activity: Activity | null = null;
  readonly #failures = new WarnOnce((what, error: unknown) => {
    if (!this.#closed.signal.aborted)
      this.#options.log('warning', `cannot ${what}: ${messageOf(error)}`);
  });

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** Runs until {@link close}. Never rejects. */
  async run(): Promise<void> {
    const { clock, key, work } = this.#options;
    const watch = key.watch(() => this.#refresh());
    this.#closed.signal.addEventListener('abort', () => watch.stop());
    await this.#try('remove the files of an interrupted backup job', () => work.cleanUp());
    while (!this.#closed.signal.aborted) {
      this.#wake = new AbortController();
      const ok = await this.#try('coordinate backups', () => this.#cycle());
      if (ok) await clock.wait(untilTick(clock, CYCLE_MS), this.#wake.signal);
      else await clock.wait(RETRY_MS, this.#closed.signal);
    }
  }

  /** Signals the running programs, and does not wait for them. */
  close(): void {
    this.#closed.abort();
    this.#activity?.stop.abort(new Error('its daemon stopped'));
    this.#wake.abort();
  }

  /** Like {@link close}. The leader also records it, so that no command waits for a job. Never rejects. */
  async turnOff(): Promise<void> {
    const { clock, key } = this.#options;
    this.close();
    if (this.#leaderFacts() === null) return;
    await this.#try('record that backups are off', () =>
      key.update((state) => turnedOff(state, clock.wall().getTime())),
    );
  }

  reload(): void {
    this.#coordinator = null;
    this.#refresh();
  }

  status(): BackupStatus | undefined {
    const { section, clock } = this.#options;
    return this.#state
      ? statusOf(this.#state, section().schedule, clock.wall().getTime())
      : undefined;
  }

  #refresh(): void {
    this.#readAt = Number.NEGATIVE_INFINITY;
    this.#revision = undefined;
    this.#wake.abort();
  }

  /** Logs the first failure of a series. */
  async #try(what: string, work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work();
      this.#failures.forget(what);
      return true;
    } catch (error) {
      this.#failures.warn(what, error);
      return false;
    }
  }

  async #cycle(): Promise<void> {
    const { clock, work } = this.#options;
    if (clock.now() - this.#readAt >= REFRESH_MS) {
      this.#readAt = clock.now();
      await this.#try("write pgBackRest's configuration", () => work.configure());
      await this.#readIfChanged();
    }
    if (this.#closed.signal.aborted) return;
    await this.#takePart();
    const facts = this.#leaderFacts();
    const isDelayed =
      this.#promotionDelay.holds(clock, this.#options.snapshot()) && this.#state?.job === null;
    if (facts === null) this.#coordinator = null;
    else if (!isDelayed) {
      const leads = (): boolean => this.#leaderFacts() !== null;
      this.#coordinator ??= new Coordinator(this.#options, this.#closed.signal, leads);
      await this.#coordinator.step(this.#state, facts, () => this.#takeTurn());
    }
  }

  #takeTurn(): boolean {
    const other = this.#options.other?.();
    if (!this.#hasTurn() && (other ? other.#hasTurn() : false)) return false;
    this.#assigned = this.#state?.job?.id ?? null;
    return true;
  }

  #hasTurn(): boolean {
    const job = this.#state?.job;
    return job ? job.attempt !== null || job.id === this.#assigned : false;
  }

  async #readIfChanged(): Promise<void> {
    const { key, snapshot } = this.#options;
    const revision = snapshot().cluster?.revision;
    if (revision !== undefined && revision === this.#revision) return;
    this.#revision = revision;
    this.#state = await key.read().catch((error: unknown) => {
      this.#refresh();
      throw error;
    });
  }

  #leaderFacts(): LeaderFacts | null {
    const { name, role, state, cluster } = this.#options.snapshot();
    if (cluster?.leader?.name !== name || cluster.initialize.kind !== 'initialized') return null;
    if (role !== 'primary' || state !== 'running') return null;
    const { schedule, from_replica: fromReplica } = this.#options.section();
    return {
      primary: name,
      members: cluster.members,
      synchronous: cluster.sync?.standbys ?? [],
      schedule,
      fromReplica,
      dataDir: this.#options.dataDir,
    };
  }

  async #takePart(): Promise<void> {
    const job = this.#state?.job;
    const attempt = job?.attempt;
    const { name, state } = this.#options.snapshot();
    if (this.#activity !== null) {
      const { attemptId, stop } = this.#activity;
      if (attemptId !== attempt?.id) stop.abort(new Error('the job was cancelled or reassigned'));
      // A rewind or a clone may follow, and would change the files under the backup.
      else if (job?.kind !== 'verify' && state !== 'running')
        stop.abort(new Error(`the state of ${name} changed to ${state}`));
      return;
    }
    if (!job || !attempt) return;
    const { id, member, primary, beat, certificate, endpoint } = attempt;
    if (member === name && beat === 0)
      this.#begin(id, (signal) => new RunningAttempt(this.#options, job, attempt, signal).run());
    else if (member === name || (primary === name && endpoint))
      await this.#options.key.update((before) =>
        failAttempt(before, id, `the daemon of ${name} was interrupted`, true),
      );
    else if (primary === name && certificate)
      this.#begin(id, (signal) => this.#serve(attempt, certificate, signal));
  }

  #begin(attemptId: string, work: (signal: AbortSignal) => Promise<void>): void {
    const stop = new AbortController();
    this.#activity = { attemptId, stop };
    void this.#try('record the end of a backup job', () => work(stop.signal)).then(() => {
      stop.abort();
      this.#activity = null;
      this.#refresh();
    });
  }

  async #serve({ id, primary }: Attempt, certificate: string, signal: AbortSignal): Promise<void> {
    const { clock, key, work, log } = this.#options;
    try {
      await work.serve(
        { clock, signal, progress: () => undefined, warn: (text) => log('warning', text) },
        {
          certificate,
          onListening: (endpoint) => key.update((state) => changeAttempt(state, id, { endpoint })),
        },
      );
    } catch (error) {
      const why = `no TLS server on ${primary}: ${messageOf(error)}`;
      await key.update((state) => failAttempt(state, id, why, signal.aborted));
    }
  }
}
