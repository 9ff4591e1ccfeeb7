/**
 * The latest observation, decision and outcome. Everything that is shown (REST, member key, log)
 * is a view of it; nothing here asks anybody anything (rule F6).
 */

import type { Clock } from '../base/clock.ts';
import type { Measures } from '../base/measures.ts';
import { PATRONI_PROTOCOL_VERSION, TENURE_VERSION } from '../base/version.ts';
import { FIRST_STORE, type StoreMemory } from '../core/dcs-reset/detection.ts';
import { hadCrashLoop } from '../core/leader/crashes.ts';
import { mayTakeWrites } from '../core/leader/pending-promotion.ts';
import { type LastHeard, lateAnswer, rememberHeard } from '../core/memory/last-answer.ts';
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
import { standbyLsn } from '../core/model/wal-position.ts';
import { streamObstacle } from '../core/replica/obstacles.ts';
import { wasDeposed } from '../core/takeover/deposed.ts';
import { knownElections } from '../core/timeline/timeline-owner.ts';
import type { DecisionSummary, JobProgress } from '../protocol/cluster-status.ts';

export interface Snapshot {
  /** Monotonic ms of now, from the agent's clock: deadlines below are compared with it. */
  readonly now: number;
  readonly scope: string;
  readonly name: string;
  readonly settings: Settings;
  /** Last view of the store that could be read, null before the first. */
  readonly cluster: ClusterView | null;
  /** Monotonic ms of the read behind `cluster`. */
  readonly clusterReadAt: number | null;
  /** Epoch seconds of the same, for `dcs_last_seen`. */
  readonly storeLastSeen: number | null;
  /** Null before the first observation. */
  readonly postgres: PostgresFacts | null;
  /** What PostgreSQL said last, while it is late with one answer; for health checks alone. Null: it is not. */
  readonly lastHeard: PostgresFacts | null;
  /** Why this standby will not stream soon. */
  readonly streamObstacle?: StreamObstacle | null;
  readonly state: MemberState;
  readonly role: MemberRole;
  readonly paused: boolean;
  /** Rule S1 deadline while this agent holds the leader key; null otherwise. */
  readonly leaderDeadline: number | null;
  /** Despite that deadline, a takeover has replaced this leader or may have. */
  readonly deposed?: boolean;
  /** Monotonic ms since when this synchronous standby has found the leader unreachable. */
  readonly unreachableSince?: number | undefined;
  /** False only on proof: the server is stopped or a standby, or has been killed at its deadline (rule S1). */
  readonly mayTakeWrites: boolean;
  /** Monotonic ms since when nobody holds the leader key, as far as is known; null: somebody does. */
  readonly leaderlessSince: number | null;
  readonly decision: Pick<Decision, 'rule' | 'why'> | null;
  readonly job: JobState | null;
  /** Monotonic ms when the next tick is due at the latest. */
  readonly nextTickDue: number;
  readonly pendingRestart: readonly PendingSetting[];
  readonly scheduledRestart: ScheduledRestart | null;
  /** Timelines that somebody was elected for, as this node remembers by itself. */
  readonly elections: readonly number[];
  /** Since when this node has seen another store in the place of the one before, and who led there. */
  readonly newStore: Pick<StoreMemory, 'since' | 'leader'>;
  /** A leader goes on without the store: this node, or one that it has agreed to (contract 5.4). */
  readonly failsafeActive: boolean;
  /** To whom this node has promised that it may go on without the store; null: to nobody. */
  readonly promisedTo: string | null;
  readonly systemIdentifier: string | null;
  readonly guard: GuardFacts;
  readonly watchdog: WatchdogFacts;
  /** Counts and times since this agent began; they go on changing. */
  readonly measures: Measures;
}

export interface StatusSource {
  /** The latest; never waits. */
  snapshot(): Snapshot;
}

/** What only readers of the member key itself care about. */
interface Published {
  readonly extra?: Readonly<Record<string, unknown>>;
}

interface LeaseSource {
  facts(): LeaseFacts;
}

interface FailsafeFacts {
  readonly active: boolean;
  readonly standing: FailsafePromise | null;
}

interface TakeoverFacts {
  readonly isolated: boolean;
  readonly unreachable: Unreachable | undefined;
}

export interface Identity {
  readonly scope: string;
  readonly name: string;
  readonly connUrl: string;
  readonly apiUrl: string;
  /** A pool or proxy in front of PostgreSQL, for clients; absent: none. */
  readonly proxyUrl?: string;
}

const NOTHING_PENDING: readonly PendingSetting[] = [];
const KEPT_DECISIONS = 20;

export class Status implements StatusSource {
  readonly #identity: Identity;
  readonly #clock: Clock;
  readonly #lease: LeaseSource;
  readonly #job: () => JobState | null;
  readonly #guard: () => GuardFacts;
  readonly #watchdog: () => WatchdogFacts;
  readonly #scheduledRestart: () => ScheduledRestart | null;
  readonly #failsafe: FailsafeFacts;
  readonly #takeover: TakeoverFacts | undefined;
  readonly #measures: Measures;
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
  #lastHeard: LastHeard | null = null;
  #gone: string | null = null;
  #withdrawing = false;
  #fenced = false;
  #goneAt: number | null = null;
  #seenSince = Number.NEGATIVE_INFINITY;
  /**
   * A pause has ended, and what this node's server writes is not bounded by a lease again. Its record says
   * `pause` for as long: nobody may take its place on its word that it has heard (rule S1).
   */
  writesUnbounded: () => boolean = () => false;

  constructor(
    identity: Identity,
    settings: Settings,
    sources: {
      readonly clock: Clock;
      readonly lease: LeaseSource;
      readonly job: () => JobState | null;
      readonly guard: () => GuardFacts;
      readonly watchdog: () => WatchdogFacts;
      readonly scheduledRestart: () => ScheduledRestart | null;
      readonly failsafe: FailsafeFacts;
      readonly takeover?: TakeoverFacts;
      readonly measures: Measures;
      readonly mask?: ((text: string) => string) | undefined;
    },
  ) {
    this.#identity = identity;
    this.#settings = settings;
    this.#clock = sources.clock;
    this.#lease = sources.lease;
    this.#job = sources.job;
    this.#guard = sources.guard;
    this.#watchdog = sources.watchdog;
    this.#scheduledRestart = sources.scheduledRestart;
    this.#failsafe = sources.failsafe;
    this.#takeover = sources.takeover;
    this.#measures = sources.measures;
    this.#mask = sources.mask ?? ((text) => text);
    this.#nextTickDue = sources.clock.now();
  }

  set settings(settings: Settings) {
    this.#settings = settings;
  }

  /** This member asks not to be a synchronous standby, whatever its tags say (contract 5.12). */
  set withdrawing(withdrawing: boolean) {
    this.#withdrawing = withdrawing;
  }

  /** Calls `listener` whenever there may be something new to see; the returned function ends that. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }

  /** A tick has looked. */
  looked(cluster: Known<ClusterView>, memory: Memory): void {
    if (cluster.known) {
      this.#cluster = cluster.value;
      this.#clusterReadAt = this.#clock.now();
      this.#storeLastSeen = Math.floor(this.#clock.wall().getTime() / 1000);
    }
    this.#clusterUnreadable = !cluster.known;
    this.#memory = memory;
    this.#elections = knownElections(memory);
    this.changed();
  }

  /** Facts about the local server, from a look that began at `since` (monotonic ms). */
  sawPostgres(postgres: PostgresFacts, since: number): void {
    // A look that began before the server went may bring back what is over.
    if (this.#goneAt !== null && since < this.#goneAt) return;
    if (since < this.#seenSince) return;
    this.#postgres = postgres;
    this.#lastHeard = rememberHeard(this.#lastHeard, this.#clock.now(), postgres, since);
    this.#seenSince = since;
    this.#gone = null;
    if (postgres.sql.known) this.#fenced = false;
    this.#goneAt = null;
  }

  /**
   * PostgreSQL has just said that it takes writes, on this timeline. Balancers wait to hear it, and a look asks for
   * much more; what else is known of the server stays as it was until the next one (F4).
   * @returns false: nothing is known of it, and only a look can tell
   */
  promoted(timeline: number): boolean {
    const seen = this.#postgres;
    if (seen?.sql.known !== true || this.#gone !== null) return false;
    const { replayLsn, ...was } = seen.sql.value;
    const value = { ...was, inRecovery: false, timeline, currentLsn: replayLsn, replayLsn };
    // A look that began before says the past.
    this.sawPostgres(
      { ...seen, sql: { known: true, value: { ...value, walReceiver: null } } },
      this.#clock.now(),
    );
    this.changed();
    return true;
  }

  /** The HA loop's last read from etcd failed. */
  get clusterUnreadable(): boolean {
    return this.#clusterUnreadable;
  }

  get apiUrl(): string {
    return this.#identity.apiUrl;
  }

  /** When the look began that the present facts about the local server come from, monotonic ms. */
  get seenSince(): number {
    return this.#seenSince;
  }

  decided(decision: Pick<Decision, 'rule' | 'why' | 'awaited'>, nextTickDue: number): void {
    this.#awaited = decision.awaited;
    this.#decision = { rule: decision.rule, why: decision.why };
    this.#nextTickDue = nextTickDue;
    this.changed();
  }

  /** The decision differs from the previous one in more than its measurements. */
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

  /** Null: no job is running. */
  jobProgress(): JobProgress | null {
    const job = this.#job();
    if (job === null || job.outcome !== null) return null;
    const elapsedMs = this.#clock.now() - job.startedAt;
    return {
      kind: job.kind,
      phase: this.#mask(job.phase),
      startedAt: new Date(this.#clock.wall().getTime() - elapsedMs).toISOString(),
      percent: job.percent ?? null,
    };
  }

  /** What was seen of the server is over; until it is looked at again nothing is known of it (field D7). */
  serverGone(why: string, cause?: 'fenced'): void {
    if (cause === 'fenced') this.#fenced = true;
    this.#lastHeard = null;
    this.#gone = why;
    this.#goneAt = this.#clock.now();
    this.changed();
  }

  /** What has not changed is the same object as before: by that answers are known to be still true. */
  snapshot(): Snapshot {
    const { postgres } = this;
    const lease = this.#lease.facts();
    const now = this.#clock.now();
    const sql = postgres?.sql.known === true ? postgres.sql.value : null;
    const member = this.#member(postgres);
    const memory = this.#memory;
    return {
      now,
      scope: this.#identity.scope,
      name: this.#identity.name,
      settings: this.#settings,
      cluster: this.#cluster,
      clusterReadAt: this.#clusterReadAt,
      storeLastSeen: this.#storeLastSeen,
      postgres,
      lastHeard: lateAnswer(this.#lastHeard, now, this.#job()),
      streamObstacle: postgres && memory && streamObstacle({ postgres, memory, now }),
      state: memberState(member),
      role: memberRole(member),
      paused: this.#settings.paused,
      leaderDeadline: lease.holdsLeaderKey ? lease.deadline : null,
      deposed: this.#isDeposed(lease),
      unreachableSince: this.#takeover?.unreachable?.detectedAt,
      mayTakeWrites: this.#mayTakeWrites(postgres, now),
      leaderlessSince: this.#memory?.leaderlessSince ?? null,
      decision: this.#decision,
      job: this.#job(),
      nextTickDue: this.#nextTickDue,
      pendingRestart: sql?.pendingRestart ?? NOTHING_PENDING,
      scheduledRestart: this.#scheduledRestart(),
      elections: this.#elections,
      newStore: this.#memory?.store ?? FIRST_STORE,
      failsafeActive: this.#failsafe.active,
      promisedTo: this.#failsafe.standing?.leader ?? null,
      systemIdentifier:
        sql?.systemIdentifier ??
        (postgres?.control.known === true ? postgres.control.value.systemIdentifier : null),
      guard: this.#guard(),
      watchdog: this.#watchdog(),
      measures: this.#measures,
    };
  }

  #isDeposed({ leaderModRevision }: LeaseFacts): boolean {
    const cluster = this.#cluster;
    if (leaderModRevision === null || cluster === null) return false;
    const replaced = (cluster.leader?.modRevision ?? 0) > leaderModRevision;
    return (
      (replaced && wasDeposed(this.#identity.name, cluster)) || this.#takeover?.isolated === true
    );
  }

  /** Beside a disk that hangs nothing proves a server to be gone, and others would wait for its word (simulator, hand-2). */
  #mayTakeWrites(postgres: PostgresFacts | null, now: number): boolean {
    const { deadline } = this.#lease.facts();
    if (!this.#settings.paused && (deadline === null || now >= deadline)) return false;
    const promotionAsked = this.#memory?.promotionAsked ?? null;
    return mayTakeWrites({
      postgres,
      job: this.#job(),
      seenSince: this.#seenSince,
      promotionAsked,
    });
  }

  /** What `members/<name>` should say (contract 2.5). */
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
    const replay = sql && replayObstacle(sql);
    return {
      version: TENURE_VERSION,
      standbyCluster: now.settings.standbyCluster,
      ...(now.settings.takeover && { takeover: true }),
      fastForward: true,
      ...(replay && { replay }),
      ...(now.streamObstacle && { streamObstacle: now.streamObstacle }),
      ...(this.#awaited && { awaited: this.#awaited }),
      incarnation: now.postgres?.incarnation ?? null,
      ...(this.#memory !== null && hadCrashLoop(this.#memory, now.now) && { crashLoop: true }),
    };
  }

  /** What is known of the local server: of a {@link snapshot}, this alone. */
  get postgres(): PostgresFacts | null {
    const why = this.#gone ?? (isEnding(this.#job()) ? 'PostgreSQL is being stopped' : null);
    if (this.#postgres === null || why === null) return this.#postgres;
    return { ...this.#postgres, ready: 'no answer', sql: { known: false, why } };
  }

  #member(postgres: PostgresFacts | null): MemberFacts {
    return {
      postgres,
      job: this.#job(),
      memory: this.#memory,
      gone: this.#gone !== null,
      fenced: this.#fenced,
      paused: this.#settings.paused,
      standbyCluster: this.#settings.standbyCluster,
      holdsLeaderKey: this.#lease.facts().holdsLeaderKey,
    };
  }
}

/** As Patroni publishes it while a synchronous standby shuts down or restarts (contract 5.12). */
function withdrawn(tags: Settings['tags']): Settings['tags'] {
  const raw = { ...tags.raw, nosync: true, sync_priority: 0 };
  return { ...tags, nosync: true, syncPriority: 0, raw };
}
