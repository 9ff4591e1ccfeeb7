/**
 * Holds the latest observation, decision and outcome. The REST API, the member key and the log are derived
 * from it, and reading it causes no I/O (rule F6).
 */

import type { Clock } from '../base/clock.ts';
import type { Measures } from '../base/measures.ts';
import { PATRONI_PROTOCOL_VERSION, THIS_RELEASE } from '../base/version.ts';
import { type EtcdResetMemory, NO_ETCD_RESET } from '../core/dcs-reset/detection.ts';
import { promotionObstacle } from '../core/election/own-obstacle.ts';
import { hadCrashLoop } from '../core/leader/crashes.ts';
import { degradationReport } from '../core/leader/degradations.ts';
import { degradationToLeaveFor } from '../core/leader/degraded-primary.ts';
import { mayTakeWrites } from '../core/leader/pending-promotion.ts';
import { isLeaderDiskHung } from '../core/leader/stalled-disks.ts';
import {
  type LastServerAnswer,
  lateAnswer,
  rememberServerAnswer,
} from '../core/memory/last-answer.ts';
import { unverifiedMs, walEndObstacle } from '../core/memory/verified-wal.ts';
import { isOutdated } from '../core/model/binaries.ts';
import { PRIMARY_COLLATIONS } from '../core/model/collations.ts';
import type { DamageReport } from '../core/model/damage.ts';
import type { PeerReport } from '../core/model/dcs-records.ts';
import type { Pace } from '../core/model/degradation.ts';
import { isEnding, type MemberFacts, memberRole, memberState } from '../core/model/member-state.ts';
import type { Memory } from '../core/model/memory.ts';
import type {
  ClusterView,
  Decision,
  FailsafePromise,
  GuardFacts,
  JobState,
  Known,
  LeaseFacts,
  MemberRecord,
  MemberRole,
  MemberState,
  PendingSetting,
  PostgresFacts,
  ScheduledRestart,
  SqlFacts,
  TenureRecord,
  WatchdogFacts,
} from '../core/model/model.ts';
import { pendingReasons, scheduledFields } from '../core/model/published.ts';
import { replayObstacle } from '../core/model/replay-obstacle.ts';
import { replicationState } from '../core/model/replication-state.ts';
import type { Settings } from '../core/model/settings.ts';
import type { StreamObstacle } from '../core/model/stream-obstacle.ts';
import type { Unreachable } from '../core/model/takeover.ts';
import { whyUnusable } from '../core/model/unusable-data.ts';
import { standbyLsn } from '../core/model/wal-position.ts';
import { streamObstacle } from '../core/replica/obstacles.ts';
import { usableSlots } from '../core/slots/logical-slots.ts';
import { wasDeposed } from '../core/takeover/deposed.ts';
import { knownElections } from '../core/timeline/timeline-owner.ts';
import type { DecisionSummary, JobProgress } from '../protocol/cluster-status.ts';
import { withDamagedTags } from './damage.ts';
import { knowsLeaderPosition, NO_READ_LAG, readVerdict, rememberReadLag } from './read-lag.ts';
import { SortOrder, type SortVerdict } from './sort-order.ts';

export interface Snapshot {
  /** The time of this snapshot in monotonic ms, for comparison with the deadlines below. */
  readonly now: number;
  readonly scope: string;
  readonly name: string;
  readonly settings: Settings;
  /** The last successful read of etcd, or null before the first. */
  readonly cluster: ClusterView | null;
  /** When `cluster` was read, in monotonic ms. */
  readonly clusterReadAt: number | null;
  /** When `cluster` was read, in epoch seconds, for `dcs_last_seen`. */
  readonly storeLastSeen: number | null;
  /** Null before the first observation. */
  readonly postgres: PostgresFacts | null;
  /** PostgreSQL's previous answer while a single answer is late, otherwise null. Only health checks use it. */
  readonly lastHeard: PostgresFacts | null;
  /** Why this standby will not stream soon. */
  readonly streamObstacle?: StreamObstacle | null;
  /** As in the peer report. */
  readonly walUnverifiedMs?: PeerReport['unverifiedMs'];
  readonly walEnd?: PeerReport['walEnd'];
  /** This standby is behind and gets no WAL. */
  readonly stuck?: boolean;
  /** This leader's data disk has hung for `hang_timeout`. */
  readonly diskHangs?: boolean;
  /** This standby is beyond `tenure.maximum_lag_on_reads`. */
  readonly lagsForReads?: boolean;
  /** It has been for so long that its sessions must end. */
  readonly overdueForReads?: boolean;
  /** Whether this standby sorts text as the primary does. */
  readonly sortOrder?: SortVerdict;
  /** Why this member refuses clients as the primary, if it does so for its indexes. */
  readonly indexHold?: SortOrder['hold'];
  /** This member's data are damaged, or its new copy has not passed a scan yet. */
  readonly isDamaged?: boolean;
  /** When a query of the HA loop last timed out, in monotonic ms. */
  readonly timedOutAt?: number | undefined;
  readonly state: MemberState;
  readonly role: MemberRole;
  readonly paused: boolean;
  /** The fencing deadline (rule S1) while this node holds the leader key, otherwise null. */
  readonly leaderDeadline: number | null;
  /** Despite that deadline, a takeover has replaced this leader or may have. */
  readonly deposed?: boolean;
  /** Since when this synchronous standby has found the leader unreachable, in monotonic ms. */
  readonly unreachableSince?: number | undefined;
  /** False only if the server is known to be stopped, a standby, or past its fencing deadline (rule S1). */
  readonly mayTakeWrites: boolean;
  /** Since when the leader key has been seen vacant, in monotonic ms. Null while a member holds it. */
  readonly leaderlessSince: number | null;
  readonly decision: Pick<Decision, 'rule' | 'why'> | null;
  readonly job: JobState | null;
  /** Why the latest clone of this daemon failed. */
  readonly cloneError?: string | undefined;
  /** When the next HA cycle is due at the latest, in monotonic ms. */
  readonly nextTickDue: number;
  readonly pendingRestart: readonly PendingSetting[];
  /** The mod_revision of the `/config` that `pendingRestart` reflects. Absent: none yet. */
  readonly configRevision?: number | undefined;
  readonly scheduledRestart: ScheduledRestart | null;
  /** The timelines for which this node remembers an election, independently of etcd. */
  readonly elections: readonly number[];
  /** When this node noticed that etcd was reset or restored, and who was the leader. */
  readonly newStore: Pick<EtcdResetMemory, 'since' | 'leader'>;
  /** True while this node leads in failsafe mode, or has accepted such a leader's request. */
  readonly failsafeActive: boolean;
  /** The leader that holds this node's failsafe promise, or null. */
  readonly promisedTo: string | null;
  readonly systemIdentifier: string | null;
  readonly guard: GuardFacts;
  readonly watchdog: WatchdogFacts;
  /** The live counters and histograms since the daemon started. They are not a copy. */
  readonly measures: Measures;
}

export interface StatusSource {
  /** Returns the current state without blocking. */
  snapshot(): Snapshot;
}

/** Fields of the member key that only external readers use. */
interface Published {
  readonly extra?: Readonly<Record<string, unknown>>;
}

interface LeaseSource {
  facts(): LeaseFacts;
  readonly releasing?: boolean;
}

interface FailsafeFacts {
  readonly active: boolean;
  readonly standing: FailsafePromise | null;
}

interface TakeoverFacts {
  readonly isolated: boolean;
  readonly unreachable: Unreachable | undefined;
}

interface Sources {
  readonly clock: Clock;
  readonly lease: LeaseSource;
  readonly job: () => JobState | null;
  readonly cloneError?: () => string | undefined;
  readonly guard: () => GuardFacts;
  readonly watchdog: () => WatchdogFacts;
  readonly scheduledRestart: () => ScheduledRestart | null;
  readonly failsafe: FailsafeFacts;
  readonly takeover?: TakeoverFacts;
  readonly measures: Measures;
  readonly mask?: ((text: string) => string) | undefined;
}

export interface Identity {
  readonly scope: string;
  readonly name: string;
  readonly connUrl: string;
  readonly apiUrl: string;
  /** The URL of a pooler or proxy in front of PostgreSQL, if there is one. */
  readonly proxyUrl?: string;
}

const NOTHING_PENDING: readonly PendingSetting[] = [];
const KEPT_DECISIONS = 20;
/** Every member reads the member keys in each cycle. */
const PUBLISHED_MISSING = 10;

export class Status implements StatusSource {
  readonly #identity: Identity;
  readonly #sources: Sources;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  readonly #mask: (text: string) => string;
  #decisions: readonly DecisionSummary[] = [];
  #clusterUnreadable = false;
  #settings: Settings;
  #cluster: ClusterView | null = null;
  #clusterReadAt: number | null = null;
  #storeLastSeen: number | null = null;
  #postgres: PostgresFacts | null = null;
  #decision: Pick<Decision, 'rule' | 'why'> | null = null;
  #awaited: Decision['awaited'];
  #memory: Memory | null = null;
  #elections: readonly number[] = [];
  #nextTickDue: number;
  #lastHeard: LastServerAnswer | null = null;
  #goneReason: string | null = null;
  /** Kept while PostgreSQL does not answer: one slow query must not cost this member an election. */
  #usableSlots: readonly string[] = [];
  #withdrawing = false;
  #readLag = NO_READ_LAG;
  /** When this standby last knew the leader's position. */
  #positionKnownAt = Number.NEGATIVE_INFINITY;
  #fenced = false;
  #timedOutAt: number | undefined;
  #goneAt: number | null = null;
  #configured: { readonly revision: number; readonly loadedAt: number } | null = null;
  #observedSince = Number.NEGATIVE_INFINITY;
  /**
   * True after a pause until a lease limits this server's writes again. The member key keeps `pause` set
   * meanwhile, so that no other member assumes that this node would be fenced (rule S1).
   */
  writesUnbounded: () => boolean = () => false;
  /** What the data or the settings need, and this machine was last found to lack. */
  missing: readonly string[] = [];
  readonly sortOrder = new SortOrder();
  /** What the daemon has found out about the local data. */
  damageReport: DamageReport = {};

  constructor(identity: Identity, settings: Settings, sources: Sources) {
    this.#identity = identity;
    this.#settings = settings;
    this.#sources = sources;
    this.#clock = sources.clock;
    this.#mask = sources.mask ?? ((text) => text);
    this.#nextTickDue = sources.clock.now();
  }

  set settings(settings: Settings) {
    this.#settings = settings;
  }

  /** Records that this revision of `/config` is applied. PostgreSQL has reloaded by `loadedAt`, in monotonic ms. */
  configured(revision: number, loadedAt: number): void {
    if (this.#configured?.revision !== revision) this.#configured = { revision, loadedAt };
  }

  #configRevision(): number | undefined {
    const configured = this.#configured;
    return configured && configured.loadedAt <= this.#observedSince
      ? configured.revision
      : undefined;
  }

  /** While set, this member publishes `nosync` regardless of its tags, as Patroni does. */
  set withdrawing(withdrawing: boolean) {
    this.#withdrawing = withdrawing;
  }

  /** Calls `listener` whenever the status may have changed. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }

  /** Records what an HA cycle has read from etcd. */
  observedCluster(cluster: Known<ClusterView>, memory: Memory): void {
    if (cluster.known) {
      this.#cluster = cluster.value;
      this.sortOrder.observedCluster(cluster.value, this.#settings);
      this.#clusterReadAt = this.#clock.now();
      this.#storeLastSeen = Math.floor(this.#clock.wall().getTime() / 1000);
    }
    this.#clusterUnreadable = !cluster.known;
    if (this.#knowsLeaderPosition()) this.#positionKnownAt = this.#clock.now();
    this.#memory = memory;
    this.#elections = knownElections(memory);
    this.changed();
  }

  #knowsLeaderPosition(): boolean {
    const sql = this.#postgres?.sql;
    return knowsLeaderPosition({
      isStreaming: sql?.known === true && sql.value.walReceiver?.status === 'streaming',
      cluster: this.#clusterUnreadable ? null : this.#cluster,
      paused: this.#settings.paused,
      failsafe: this.#sources.failsafe.active,
    });
  }

  /** Also while a job is about to stop the server, or a client that waits for the restart would go on too early. */
  #pendingRestart(): readonly PendingSetting[] {
    const sql = this.#postgres?.sql;
    return sql?.known ? sql.value.pendingRestart : NOTHING_PENDING;
  }

  #reads(now: number): Required<Pick<Snapshot, 'lagsForReads' | 'overdueForReads'>> {
    const limitMs = this.#settings.maximumLagOnReadsMs;
    const sql = this.#postgres?.sql;
    if (limitMs === undefined || (sql?.known && !sql.value.inRecovery))
      return { lagsForReads: false, overdueForReads: false };
    const knownAt = this.#knowsLeaderPosition() ? now : this.#positionKnownAt;
    const verdict = readVerdict(this.#readLag, now, limitMs, knownAt);
    return { lagsForReads: verdict !== 'fresh', overdueForReads: verdict === 'overdue' };
  }

  /** Records an observation of PostgreSQL that began at `since` (monotonic ms). */
  observedPostgres(postgres: PostgresFacts, since: number): void {
    // An observation that began before the server exited may still show it as running.
    if (this.#goneAt !== null && since < this.#goneAt) return;
    if (since < this.#observedSince) return;
    this.#postgres = postgres;
    // A server that is being started or stopped is not expected to answer.
    if (postgres.silent !== undefined && this.#sources.job()?.outcome !== null)
      this.#timedOutAt = this.#clock.now();
    this.#lastHeard = rememberServerAnswer(this.#lastHeard, this.#clock.now(), postgres, since);
    this.#observedSince = since;
    this.#goneReason = null;
    this.#goneAt = null;
    if (postgres.postmaster.kind === 'none') this.#readLag = NO_READ_LAG;
    if (!postgres.sql.known) return;
    this.#fenced = false;
    this.#readLag = rememberReadLag(
      this.#readLag,
      this.#clock.now(),
      this.#settings.maximumLagOnReadsMs,
      this.#cluster?.status.optime ?? null,
      postgres.sql.value,
    );
  }

  /**
   * Publishes a completed promotion at once, because load balancers wait for it and a full observation
   * takes longer. The other facts stay unchanged until the next observation (rule F4).
   * @returns false if there are no facts to update, so that an observation is needed
   */
  promoted(timeline: number): boolean {
    const seen = this.#postgres;
    if (seen?.sql.known !== true || this.#goneReason !== null) return false;
    const { replayLsn, ...was } = seen.sql.value;
    const value = { ...was, inRecovery: false, timeline, currentLsn: replayLsn, replayLsn };
    // The current time makes observations that are still in progress count as outdated.
    this.observedPostgres(
      { ...seen, sql: { known: true, value: { ...value, walReceiver: null } } },
      this.#clock.now(),
    );
    this.changed();
    return true;
  }

  /**
   * The mean of `cpuWaitRatio`, if this leader would give way for that.
   * @param pace the present one, because the HA loop of a starved daemon may not have run for a long time
   */
  starvation(pace: Pace | undefined): number | undefined {
    const [cluster, memory, seen] = [this.#cluster, this.#memory, this.#postgres];
    if (pace?.starved === undefined || !cluster || !memory || !seen) return undefined;
    const local = {
      ...this.#identity,
      settings: this.#settings,
      memory,
      postgres: { ...seen, pace },
    };
    return degradationToLeaveFor(local, cluster)?.cause === 'starved'
      ? pace.starved.cpuWaitRatio
      : undefined;
  }

  /** The HA loop's last read from etcd failed. */
  get clusterUnreadable(): boolean {
    return this.#clusterUnreadable;
  }

  get apiUrl(): string {
    return this.#identity.apiUrl;
  }

  /** When the current observation of PostgreSQL began, in monotonic ms. */
  get seenSince(): number {
    return this.#observedSince;
  }

  decided(decision: Pick<Decision, 'rule' | 'why' | 'awaited'>, nextTickDue: number): void {
    this.#awaited = decision.awaited;
    this.#decision = { rule: decision.rule, why: decision.why };
    this.#nextTickDue = nextTickDue;
    this.changed();
  }

  /** Records a decision that differs from the previous one in more than its measurements. */
  decisionChanged(
    { rule, why }: Pick<Decision, 'rule' | 'why'>,
    level: DecisionSummary['level'],
  ): void {
    const at = this.#clock.wall().toISOString();
    this.#decisions = [{ at, rule, why, level }, ...this.#decisions].slice(0, KEPT_DECISIONS);
  }

  /** Newest first, with secrets masked. */
  recentDecisions(): readonly DecisionSummary[] {
    return this.#decisions.map((decision) => ({ ...decision, why: this.#mask(decision.why) }));
  }

  /** Returns null if no job is running. */
  jobProgress(): JobProgress | null {
    const job = this.#sources.job();
    if (job === null || job.outcome !== null) return null;
    const elapsedMs = this.#clock.now() - job.startedAt;
    return {
      kind: job.kind,
      phase: this.#mask(job.phase),
      startedAt: new Date(this.#clock.wall().getTime() - elapsedMs).toISOString(),
      percent: job.percent ?? null,
    };
  }

  /** Marks the server's state as unknown until the next observation (field D7). */
  serverGone(why: string, cause?: 'fenced'): void {
    if (cause === 'fenced') this.#fenced = true;
    this.#lastHeard = null;
    this.#goneReason = why;
    this.#goneAt = this.#clock.now();
    this.changed();
  }

  /** Unchanged parts keep their object identity, which the REST API uses to reuse cached responses. */
  snapshot(): Snapshot {
    const { postgres } = this;
    const lease = this.#sources.lease.facts();
    // Unlike a primary, a standby leader goes on running while it releases the key.
    const stepsDown = this.#settings.standbyCluster && this.#sources.lease.releasing === true;
    const now = this.#clock.now();
    const sql = postgres?.sql.known === true ? postgres.sql.value : null;
    const member = this.#member(postgres);
    const memory = this.#memory;
    const cloneError = this.#sources.cloneError?.();
    const sortOrder = this.sortOrder.verdict(sql);
    const isDamaged = this.damageReport.damage !== undefined;
    const settings = isDamaged ? withDamagedTags(this.#settings) : this.#settings;
    const wal = this.#walReport(postgres, now);
    const reads = this.#reads(now);
    // Every health check takes a snapshot. After a spread, V8 would add each further field by a slow call.
    return {
      now,
      scope: this.#identity.scope,
      name: this.#identity.name,
      settings: sortOrder === 'different' ? this.sortOrder.withoutReads(settings) : settings,
      sortOrder,
      indexHold: this.sortOrder.hold,
      isDamaged,
      cluster: this.#cluster,
      clusterReadAt: this.#clusterReadAt,
      storeLastSeen: this.#storeLastSeen,
      postgres,
      lastHeard: lateAnswer(this.#lastHeard, now, this.#sources.job()),
      streamObstacle: postgres && memory && streamObstacle({ postgres, memory, now }),
      walUnverifiedMs: wal.walUnverifiedMs,
      walEnd: wal.walEnd,
      stuck: memory?.streamAttempts?.stuck !== undefined && memory.notStreamingSince !== null,
      diskHangs:
        postgres !== null &&
        memory !== null &&
        isLeaderDiskHung({ postgres, memory, lease, settings, now }),
      lagsForReads: reads.lagsForReads,
      overdueForReads: reads.overdueForReads,
      timedOutAt: this.#timedOutAt,
      state: memberState(member),
      role: memberRole(member),
      paused: this.#settings.paused,
      leaderDeadline: lease.holdsLeaderKey && !stepsDown ? lease.deadline : null,
      deposed: this.#isDeposed(lease),
      unreachableSince: this.#sources.takeover?.unreachable?.detectedAt,
      mayTakeWrites: this.#mayTakeWrites(postgres, now),
      leaderlessSince: this.#memory?.leaderlessSince ?? null,
      decision: this.#decision,
      job: this.#sources.job(),
      cloneError: cloneError && this.#mask(cloneError),
      nextTickDue: this.#nextTickDue,
      pendingRestart: this.#pendingRestart(),
      configRevision: this.#configRevision(),
      scheduledRestart: this.#sources.scheduledRestart(),
      elections: this.#elections,
      newStore: this.#memory?.store ?? NO_ETCD_RESET,
      failsafeActive: this.#sources.failsafe.active,
      promisedTo: this.#sources.failsafe.standing?.leader ?? null,
      systemIdentifier:
        sql?.systemIdentifier ??
        (postgres?.control.known === true ? postgres.control.value.systemIdentifier : null),
      guard: this.#sources.guard(),
      watchdog: this.#sources.watchdog(),
      measures: this.#sources.measures,
    };
  }

  #walReport(
    postgres: PostgresFacts | null,
    now: number,
  ): Pick<Snapshot, 'walUnverifiedMs' | 'walEnd'> {
    const memory = this.#memory;
    if (postgres === null || memory === null) return { walUnverifiedMs: 0, walEnd: 'recovering' };
    const walEnd = walEndObstacle({ postgres, job: this.#sources.job(), memory, now });
    return { walUnverifiedMs: unverifiedMs(memory, now), walEnd };
  }

  #isDeposed({ leaderModRevision }: LeaseFacts): boolean {
    const cluster = this.#cluster;
    if (leaderModRevision === null || cluster === null) return false;
    const replaced = (cluster.leader?.modRevision ?? 0) > leaderModRevision;
    return (
      (replaced && wasDeposed(this.#identity.name, cluster)) ||
      this.#sources.takeover?.isolated === true
    );
  }

  /**
   * Returns false after the fencing deadline. With a hung disk no observation can show that the server is
   * gone, and the other members would keep waiting for this report.
   */
  #mayTakeWrites(postgres: PostgresFacts | null, now: number): boolean {
    const { deadline } = this.#sources.lease.facts();
    if (!this.#settings.paused && (deadline === null || now >= deadline)) return false;
    const promotionAsked = this.#memory?.promotionAsked ?? null;
    return mayTakeWrites({
      postgres,
      job: this.#sources.job(),
      seenSince: this.#observedSince,
      promotionAsked,
    });
  }

  /** Returns the value for the key `members/<name>`. */
  record(checkpointDone: boolean): MemberRecord & Published {
    const now = this.snapshot();
    const sql = now.postgres?.sql.known === true ? now.postgres.sql.value : null;
    const received = sql === null ? null : standbyLsn(sql);
    const positive = (lsn: number | null): number | null =>
      lsn === null || lsn === 0 ? null : lsn;
    return {
      connUrl: this.#identity.connUrl,
      apiUrl: this.#identity.apiUrl,
      // Other members decide by this state, and read `stopped` as a planned stop.
      state: memberState({ ...this.#member(now.postgres), fenced: false }),
      role: now.role,
      version: PATRONI_PROTOCOL_VERSION,
      checkpointAfterPromote: checkpointDone || now.role !== 'primary',
      tags: this.#withdrawing ? withdrawn(now.settings.tags) : now.settings.tags,
      pendingRestart: now.pendingRestart.length > 0,
      pendingRestartReason: pendingReasons(now.pendingRestart),
      scheduledRestart:
        now.scheduledRestart === null ? null : scheduledFields(now.scheduledRestart),
      position: sql === null ? null : sql.inRecovery ? positive(received) : sql.currentLsn,
      replayLsn: sql?.inRecovery === true ? positive(sql.replayLsn) : null,
      receiveLsn: sql?.inRecovery === true ? positive(sql.receiveLsn) : null,
      replicationState: sql && replicationState(sql),
      timeline: sql?.timeline ?? null,
      pause: now.paused || this.writesUnbounded(),
      tenure: this.#tenureRecord(now, sql),
      ...(this.#identity.proxyUrl && { extra: { proxy_url: this.#identity.proxyUrl } }),
    };
  }

  #tenureRecord(now: Snapshot, sql: SqlFacts | null): TenureRecord {
    if (sql !== null) this.#usableSlots = usableSlots(sql);
    const replay = sql && replayObstacle(sql);
    const [{ postgres }, memory] = [now, this.#memory];
    const binaries = postgres?.binaries;
    const isBusy = this.#withdrawing || this.#sources.job()?.outcome === null;
    const obstacle = postgres && memory && promotionObstacle({ ...now, postgres, memory });
    const unusable = whyUnusable({ postgres, memory });
    const missing = [
      ...(now.sortOrder === 'different' ? [PRIMARY_COLLATIONS] : []),
      ...this.missing,
    ];
    const collations = this.sortOrder.published();
    return {
      ...THIS_RELEASE,
      standbyCluster: now.settings.standbyCluster,
      ...(now.settings.takeover && { takeover: true }),
      usableSlots: this.#usableSlots,
      missing: missing.slice(0, PUBLISHED_MISSING),
      ...(collations && { collations }),
      ...(postgres?.copyableSlots && { slotCopy: isBusy ? 'restarting' : 'waiting' }),
      ...(replay && { replay }),
      ...(now.streamObstacle && { streamObstacle: now.streamObstacle }),
      ...(obstacle && { promotionObstacle: obstacle }),
      ...(unusable && { unusable }),
      ...(this.#awaited && { awaited: this.#awaited }),
      ...(binaries && isOutdated(binaries) && { outdated: binaries }),
      ...(postgres && memory && degradationReport({ ...now, postgres, memory }, now.cluster)),
      ...this.damageReport,
      incarnation: now.postgres?.incarnation ?? null,
      ...(this.#memory !== null && hadCrashLoop(this.#memory, now.now) && { crashLoop: true }),
    };
  }

  /** The `postgres` field of {@link snapshot}, without the cost of the others. */
  get postgres(): PostgresFacts | null {
    const why =
      this.#goneReason ?? (isEnding(this.#sources.job()) ? 'PostgreSQL is being stopped' : null);
    if (this.#postgres === null || why === null) return this.#postgres;
    return { ...this.#postgres, ready: 'no answer', sql: { known: false, why } };
  }

  #member(postgres: PostgresFacts | null): MemberFacts {
    return {
      postgres,
      observedAt: this.#observedSince,
      job: this.#sources.job(),
      memory: this.#memory,
      gone: this.#goneReason !== null,
      fenced: this.#fenced,
      paused: this.#settings.paused,
      standbyCluster: this.#settings.standbyCluster,
      holdsLeaderKey: this.#sources.lease.facts().holdsLeaderKey,
    };
  }
}

/** The tags that Patroni publishes while a synchronous standby shuts down or restarts. */
function withdrawn(tags: Settings['tags']): Settings['tags'] {
  const raw = { ...tags.raw, nosync: true, sync_priority: 0 };
  return { ...tags, nosync: true, syncPriority: 0, raw };
}
