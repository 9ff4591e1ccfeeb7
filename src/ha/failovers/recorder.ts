/**
 * Records changes of the primary in etcd and keeps a local copy. The HA loop waits for nothing here,
 * and a failure is only logged; a write that failed is repeated after the next cycle.
 */
import type { Clock } from '../../base/clock.ts';
import type { CommitCount } from '../../base/discarded-commits.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import type {
  ClusterView,
  Decision,
  JobState,
  Observation,
  ReleaseNote,
} from '../../core/model/model.ts';
import type { Postgres } from '../../postgres/postgres.ts';
import type { FailoversFile } from '../../state/failovers.ts';
import type { FailoversKey } from '../../store/failovers-key.ts';
import type { LoopObserver } from '../loop.ts';
import { decodeFailovers, decodeLocalCopy, type LocalCopy } from './codec.ts';
import { type FailoverHistory, failoverHistory, timelineRecords } from './list.ts';
import { NO_OWN_WAL, trackOwnWal } from './own-wal.ts';
import {
  KEPT_RECORDS,
  noFailovers,
  recordOf,
  type StoredFailovers,
  type StoredRecord,
  withCommits,
  withRecord,
  withWalEnd,
} from './records.ts';
import {
  MAX_CAUSE_LENGTH,
  type Promotion,
  promotionOf,
  takeoverVacancy,
  trackVacancy,
  type Vacancy,
  withRequester,
} from './vacancy.ts';

export interface FailoverStorage {
  readonly key: FailoversKey;
  readonly file: Pick<FailoversFile, 'read' | 'write'>;
  /** What this member's rewinds and clones have discarded. */
  readonly commitCounts?: () => readonly CommitCount[];
}

interface RecorderOptions extends FailoverStorage {
  readonly name: string;
  readonly clock: Pick<Clock, 'now' | 'wall'>;
  readonly postgres: Pick<Postgres, 'history'>;
  readonly job: () => JobState | null;
  readonly mask?: ((text: string) => string) | undefined;
  readonly log: Log;
}

export class FailoverRecorder implements LoopObserver {
  readonly #options: RecorderOptions;
  readonly #publish = this.#background('update tenure/failovers in etcd', () => this.#writeKey());
  readonly #save = this.#background('write failovers.json', () => this.#writeFile());
  #seen: Observation | null = null;
  #vacancy: Vacancy | null = null;
  #readFailedAt: number | undefined;
  #ownWal = NO_OWN_WAL;
  /** The reason of the last decision that leads to a release of the leader key. */
  #release: Omit<ReleaseNote, 'downMs'> | null = null;
  /** This member's promotion, until its history file has been read. */
  #promotion: Promotion | null = null;
  /** This member's records, until they are seen in etcd. */
  #pending: readonly StoredRecord[] = [];
  #loaded = false;
  #copy: LocalCopy | null = null;
  #saved: LocalCopy | null = null;
  /** What `#copy` was derived from. */
  #source: { readonly text: string | null; readonly history: ClusterView['history'] } | null = null;
  /** Null: the key is absent or invalid. */
  #inEtcd: StoredFailovers | null = null;

  constructor(options: RecorderOptions) {
    this.#options = options;
    options.key.releaseNote = () => this.#releaseNote();
    options.key.onChange = () => this.cycleEnded();
  }

  /** Reads the local copy. Never rejects. */
  async load(): Promise<void> {
    const text = await this.#options.file.read().catch(() => null);
    this.#copy = text === null ? null : decodeLocalCopy(text);
    this.#loaded = true;
    this.cycleEnded();
  }

  history(): FailoverHistory {
    return failoverHistory(this.#copy?.stored ?? null, this.#copy?.timelines ?? []);
  }

  decided(observation: Observation, { rule, steps, why }: Decision): void {
    const previous = this.#seen?.cluster;
    const wasHeld = previous?.known === true && previous.value.leader !== null;
    this.#seen = observation;
    if (!observation.cluster.known) this.#readFailedAt = observation.now;
    this.#contained(() => {
      this.#vacancy =
        takeoverVacancy(observation, steps[0]) ??
        trackVacancy(this.#vacancy, observation, {
          ...this.#options.key.events,
          wasHeld,
          readFailedAt: this.#readFailedAt,
        });
      this.#ownWal = trackOwnWal(this.#ownWal, observation);
    });
    const { cluster } = observation;
    const request = rule === 'hand-over.requested' && cluster.known ? cluster.value.failover : null;
    if (
      steps.some(
        (step) => step.do === 'resign' || (step.do === 'startJob' && step.job.kind === 'handover'),
      )
    )
      this.#release = {
        cause: withRequester(why, request?.requestedBy),
        ...((rule === 'hand-over.damaged' || rule === 'hand-over.degraded') && { forFault: true }),
      };
  }

  /** The local PostgreSQL has begun to accept writes. */
  writable(timeline: number): void {
    const { name, clock } = this.#options;
    const job = this.#options.job();
    if (this.#vacancy === null || job?.kind !== 'promote') return;
    const times = {
      startedAt: job.startedAt,
      writableAt: clock.now(),
      at: clock.wall().toISOString(),
    };
    this.#promotion = promotionOf(this.#vacancy, { name, timeline, ...times });
    this.#vacancy = null;
  }

  cycleEnded(): void {
    const cluster = this.#seen?.cluster;
    if (!this.#loaded || !cluster?.known) return;
    const { initialize } = cluster.value;
    if (initialize.kind !== 'initialized') return;
    this.#contained(() => this.#refresh(cluster.value, initialize.systemIdentifier));
    this.#publish();
    this.#save();
  }

  #releaseNote(): ReleaseNote | undefined {
    const { clock, mask } = this.#options;
    const release = this.#release;
    if (release === null) return undefined;
    const job = this.#options.job();
    const stoppingSince = job?.outcome === null ? job.stoppingSince : undefined;
    const since = stoppingSince ?? this.#seen?.memory.primaryDownSince ?? null;
    return {
      ...release,
      cause: (mask?.(release.cause) ?? release.cause).slice(0, MAX_CAUSE_LENGTH),
      downMs: since === null ? null : Math.round(clock.now() - since),
    };
  }

  /** etcd's value counts if it is valid; otherwise the local copy does, unless it is another cluster's. */
  #refresh(cluster: ClusterView, systemIdentifier: string): void {
    const text = this.#options.key.value;
    const kept =
      this.#copy?.stored.systemIdentifier === systemIdentifier ? this.#copy.stored : null;
    const source = this.#source;
    if (kept !== null && source?.text === text && source.history === cluster.history) return;
    const decoded = text === null ? null : decodeFailovers(text);
    if (text !== null && decoded === null && text !== source?.text)
      this.#options.log(
        'warning',
        'tenure/failovers in etcd is invalid; the leader replaces it with its local copy',
      );
    this.#source = { text, history: cluster.history };
    this.#inEtcd = decoded?.systemIdentifier === systemIdentifier ? decoded : null;
    const stored = this.#inEtcd ?? kept ?? noFailovers(systemIdentifier);
    this.#copy = { stored, timelines: timelineRecords(cluster) };
  }

  async #writeKey(): Promise<void> {
    const { key, name, commitCounts } = this.#options;
    if (this.#promotion !== null) await this.#complete(this.#promotion);
    // The write is conditional on the key's last value, so it must be based on that value.
    if (this.#copy === null || this.#source?.text !== key.value) return;
    const { stored } = this.#copy;
    this.#pending = this.#pending.filter((record) => withRecord(stored, record) !== stored);
    let next = withWalEnd(this.#pending.reduce(withRecord, stored), name, this.#ownWal.end);
    for (const count of commitCounts?.() ?? []) next = withCommits(next, name, count);
    const damaged = this.#inEtcd === null && (key.value !== null || stored.records.length > 0);
    if (next !== stored || (damaged && this.#seen?.lease.holdsLeaderKey))
      await key.replace(JSON.stringify(next), next.systemIdentifier);
  }

  async #complete(promotion: Promotion): Promise<void> {
    this.#promotion = null;
    const fork = (await this.#options.postgres.history(promotion.timeline)).entries.at(-1);
    if (fork !== undefined)
      this.#pending = [...this.#pending, recordOf(promotion, fork)].slice(-KEPT_RECORDS);
  }

  async #writeFile(): Promise<void> {
    while (this.#copy !== this.#saved) {
      const copy = this.#copy;
      await this.#options.file.write(`${JSON.stringify(copy)}\n`);
      this.#saved = copy;
    }
  }

  /** Returns a function that starts `work` unless it is still running. */
  #background(action: string, work: () => Promise<void>): () => void {
    const errors = new WarnOnce((text) => this.#options.log('warning', text));
    let running = false;
    return () => {
      if (running) return;
      running = true;
      void work()
        .then(
          () => errors.see(),
          (error: unknown) => errors.see(`could not ${action}: ${messageOf(error)}`),
        )
        .finally(() => {
          running = false;
        });
    };
  }

  #contained(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#options.log(
        'error',
        `unexpected error in the failover records, please report it as a bug: ${messageOf(error)}`,
      );
    }
  }
}
