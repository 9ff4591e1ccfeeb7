/** Implements {@link Store} on a {@link KeyValueStore}. Writes by the leader compare the leader key (rule S2). */

import type { Clock } from '../base/clock.ts';
import type { Drain } from '../core/model/drain.ts';
import type { HealthLists } from '../core/model/health-lists.ts';
import type { HistoryEntry } from '../core/model/history.ts';
import type {
  ClusterView,
  Handover,
  SyncContent,
  SyncWrite,
  TimelineReservations,
  Unconfirmed,
} from '../core/model/model.ts';
import type { ProcedureWrite } from '../core/model/procedure.ts';
import type { Takeover } from '../core/model/takeover.ts';
import type { ConfigAuthor, ConfigVersion } from '../protocol/config-history.ts';
import * as winning from './acquire-leader.ts';
import { Calls } from './calls.ts';
import { encodeHistory, encodeStatus, NO_FAILOVER, type StatusContent } from './codec/codecs.ts';
import { LIST_PARSERS } from './codec/health-lists.ts';
import { compactJson } from './codec/json.ts';
import { keysOf, memberKey } from './codec/keys.ts';
import { encodeMember, type PublishedMember } from './codec/members.ts';
import { encodeHandover, encodeUnconfirmed } from './codec/tenure-keys.ts';
import { decodeView, ViewCache } from './codec/view.ts';
import { ConfigHistory, type Recording } from './config-history.ts';
import { writeDrained } from './drained.ts';
import { FailoversKey } from './failovers-key.ts';
import { Hints } from './hints.ts';
import type { KeyValueStore } from './keyvalue.ts';
import { leadershipCompares, refresh, renew } from './lease-renewal.ts';
import { grantLease, leaseRemaining } from './leases.ts';
import { LoginKey } from './login-key.ts';
import * as operators from './operators.ts';
import { writeProcedure } from './procedure.ts';
import { putIfUnchanged } from './put-if-unchanged.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';
import { FormerReservations, restoreReservations } from './reset/former-reservations.ts';
import { LastElection } from './reset/last-election.ts';
import { dropLeaderKey, FormerSync, type SavedSync } from './reset/restored.ts';
import { RestoreKey } from './restore-key.ts';
import type {
  CampaignResult,
  Leadership,
  LeaseLife,
  NewVote,
  Renewal,
  RenewOptions,
  Store,
} from './store.ts';
import { writeSync } from './sync.ts';
import { deleteTakeover, deleteVote, sendLargeRequest, writeVote } from './takeover.ts';
import { UpgradeKey } from './upgrade-key.ts';
import { WriteCache, writeOnce } from './write-cache.ts';

export interface ClusterStoreOptions {
  /** Patroni's default is `service`. */
  readonly namespace: string;
  readonly scope: string;
  readonly clock: Clock;
  readonly retryTimeoutMs: number;
  /** The member's REST API URL. It is written to `tenure/elected`, which outlives the member key. */
  readonly apiUrl?: string;
  /** The URL of the member's PostgreSQL, which is written there too. */
  readonly connUrl?: string;
  /** Lets several clients of one etcd in one process share decoded values. */
  readonly before?: ViewCache;
  /** Saves the last known `/sync` for the next run of the daemon. Without it, nothing is saved. */
  readonly written?: SavedSync;
  /** Without it, changes of `/config` are not recorded. */
  readonly configHistory?: Recording;
}

/** A daemon uses two leases at most, while `ttl` changes; a few more may be granted and dropped. */
const KEPT_GRANTS = 8;

export class ClusterStore implements Store {
  readonly failovers: FailoversKey;
  readonly tokens: LoginKey;
  readonly restPassword: LoginKey;
  readonly upgrade: UpgradeKey;
  readonly restore: RestoreKey;
  readonly #store: KeyValueStore;
  readonly #calls: Calls;
  readonly #configHistory: ConfigHistory;
  readonly #written = new WriteCache();
  readonly #viewCache: ViewCache;
  readonly #reservations = new FormerReservations();
  readonly #sync: FormerSync;
  readonly #lastElection: LastElection;
  #apiUrl: string | null;
  readonly #connUrl: string | undefined;
  #grants: readonly Awaited<ReturnType<Store['grantLease']>>[] = [];

  constructor(store: KeyValueStore, options: ClusterStoreOptions) {
    const keys = keysOf(options.namespace, options.scope);
    this.#store = store;
    this.failovers = new FailoversKey(store, keys, options.clock);
    this.#configHistory = new ConfigHistory(store, keys, options.clock, options.configHistory);
    this.#apiUrl = options.apiUrl ?? null;
    this.#connUrl = options.connUrl;
    this.#lastElection = new LastElection(keys.elected);
    this.#viewCache = options.before ?? new ViewCache();
    this.#sync = new FormerSync(options.written);
    this.#calls = new Calls(store, keys, options.clock, options.retryTimeoutMs, () => {
      this.#written.forgetAll();
      this.#sync.replaced();
      this.#lastElection.forget();
      this.#reservations.replaced();
      this.#configHistory.forget();
    });
    this.tokens = new LoginKey(this.#calls, keys.tokens);
    this.restPassword = new LoginKey(this.#calls, keys.restPassword);
    this.upgrade = new UpgradeKey(this.#calls);
    this.restore = new RestoreKey(this.#calls);
  }

  /** Applies from the next election on. */
  set apiUrl(url: string) {
    this.#apiUrl = url;
  }

  get retryTimeoutMs(): number {
    return this.#calls.retryTimeoutMs;
  }

  set retryTimeoutMs(ms: number) {
    this.#calls.retryTimeoutMs = ms;
  }

  get forgetAfterMs(): number {
    return this.#calls.forgetAfterMs;
  }

  set forgetAfterMs(ms: number) {
    this.#calls.forgetAfterMs = ms;
  }

  async read(): Promise<ClusterView> {
    const onRead = this.failovers.beginRead();
    const onTokens = this.tokens.beginRead();
    const onPassword = this.restPassword.beginRead();
    const { kvs, revision } = await this.#calls.range(this.#calls.budget());
    onRead(kvs);
    onTokens(kvs);
    onPassword(kvs);
    this.#configHistory.onRead(kvs);
    this.#written.verify(kvs, revision);
    const found = this.#lastElection.among(kvs);
    const view = decodeView(
      this.#calls.keys,
      revision,
      found,
      this.#calls.resetWarning,
      this.#viewCache,
    );
    if (this.#sync.recall(view))
      this.#calls.noteReset(
        'etcd is missing data that this member wrote: it was restored or wiped',
      );
    const { replaced, resetWarning: wentBack, full } = this.#calls;
    const timelines = this.#reservations.of(view);
    const sync = this.#sync.of(view, wentBack === null, timelines);
    if (replaced === 0 && !full && sync === view.sync && timelines === view.timelines) return view;
    const store = { ...(replaced > 0 && { replaced }), ...(full && { full }) };
    return Object.freeze({ ...view, ...store, timelines, sync });
  }

  async grantLease(ttlSeconds: number): ReturnType<Store['grantLease']> {
    const granted = await grantLease(this.#calls, ttlSeconds);
    this.#grants = [...this.#grants, granted].slice(-KEPT_GRANTS);
    return granted;
  }

  async keepAlive(leaseId: string): Promise<{ readonly ttlSeconds: number }> {
    const budget = this.#calls.budget();
    // A campaign whose response was lost may have attached the leader key to this lease. A daemon that cannot read must
    // let the lease expire, or no other member could ever acquire the key.
    if (this.#calls.needsReadBeforeKeepAlive)
      await this.#calls.get([this.#calls.keys.leader], budget);
    const { ttlSeconds } = await this.#store.keepAlive(leaseId, this.#calls.options(budget));
    return { ttlSeconds };
  }

  refresh(
    leaseId: string,
    options?: { readonly timeoutMs: number },
  ): Promise<{ readonly ttlSeconds: number }> {
    return refresh(this.#calls, leaseId, this.#calls.budget(options?.timeoutMs));
  }

  renew(name: string, leadership: Leadership, options?: RenewOptions): Promise<Renewal> {
    const budget = this.#calls.budget(options?.timeoutMs);
    return renew(this.#calls, name, leadership, budget, options?.lapsed === true);
  }

  leaseRemaining(leaseId: string): Promise<LeaseLife> {
    return leaseRemaining(this.#calls, leaseId);
  }

  async campaign(
    name: string,
    leaseId: string,
    claim: number | null,
    seenTimelinesRevision: number,
    sync: SyncWrite | null = null,
    takeover?: Takeover,
  ): Promise<CampaignResult> {
    const seen = {
      revision: seenTimelinesRevision,
      remembered: this.#reservations.last,
      sync,
      takeover,
    };
    const contender = this.#contender(name, leaseId);
    const budget = this.#calls.budget();
    const { revision } = this.#calls;
    this.#calls.campaignUnanswered = true;
    const result = await winning.campaign(this.#calls, contender, claim, seen, budget);
    if (result.won) this.#reservations.won(name, claim);
    if (result.won && sync !== null) this.#sync.wrote(sync.content, revision, claim);
    return result;
  }

  writeVote(vote: NewVote, modRevision: number | null): Promise<number | null> {
    return writeVote(this.#calls, vote, modRevision);
  }

  deleteTakeover(timeline: number, modRevision: number): Promise<void> {
    return deleteTakeover(this.#calls, timeline, modRevision);
  }

  sendLargeRequest(timeoutMs: number): Promise<void> {
    return sendLargeRequest(this.#calls, timeoutMs);
  }

  deleteVote(name: string): Promise<void> {
    return deleteVote(this.#calls, name);
  }

  async reserveTimeline(
    name: string,
    leadership: Leadership,
    claim: number,
    seenTimelinesRevision: number,
  ): Promise<boolean> {
    const seen = { revision: seenTimelinesRevision, remembered: this.#reservations.last };
    const budget = this.#calls.budget();
    const done = await winning.reserveTimeline(this.#calls, name, leadership, claim, seen, budget);
    if (done) this.#reservations.won(name, claim);
    return done;
  }

  async releaseTimeline(leadership: Leadership, seenTimelinesRevision: number): Promise<boolean> {
    const seen = { revision: seenTimelinesRevision, remembered: this.#reservations.last };
    const done = await winning.releaseTimeline(this.#calls, leadership, seen, this.#calls.budget());
    if (done) this.#sync.onReservationReleased();
    return done;
  }

  moveLeaderKey(
    name: string,
    leaseId: string,
    seen: { readonly modRevision: number },
  ): Promise<CampaignResult> {
    const contender = this.#contender(name, leaseId);
    return winning.moveLeaderKey(this.#calls, contender, seen.modRevision, this.#calls.budget());
  }

  finishBootstrap(
    name: string,
    leaseId: string,
    systemIdentifier: string,
    config: Readonly<Record<string, unknown>>,
  ): Promise<CampaignResult> {
    const contender = this.#contender(name, leaseId);
    const text = compactJson(config);
    this.#configHistory.expectOwnWrite(text, 'the bootstrap');
    const budget = this.#calls.budget();
    return winning.finishBootstrap(this.#calls, contender, systemIdentifier, text, budget);
  }

  dropLeaderKey(found: Leadership): Promise<boolean> {
    return dropLeaderKey(this.#calls, found);
  }

  restoreReservations(claims: TimelineReservations): Promise<boolean> {
    return restoreReservations(this.#calls, claims);
  }

  /**
   * The transaction is safe to repeat: it compares a mod_revision, so it can delete only the key of this leadership.
   */
  async resign(
    leadership: Leadership,
    marker: Omit<Handover, 'modRevision'>,
    status: StatusContent | null,
  ): Promise<boolean> {
    const { leader, handover, floor, status: statusKey } = this.#calls.keys;
    const value = encodeHandover({ ...marker, note: this.failovers.releaseNote() });
    const statusValue = status && encodeStatus(status);
    const then = [
      { delete: leader },
      { put: handover, value },
      ...(marker.floorLsn === null ? [] : [{ put: floor, value }]),
      ...(statusValue === null ? [] : [{ put: statusKey, value: statusValue }]),
    ];
    const budget = this.#calls.budget();
    this.#written.forget(statusKey);
    return repeatIfOutcomeUnknown(budget, async (repeated) => {
      const otherwise = [{ get: handover }];
      const guards = leadershipCompares(leader, leadership);
      const answer = await this.#calls.transact(guards, then, otherwise, budget);
      return answer.succeeded || (repeated && answer.reads[0]?.value === value);
    });
  }

  async raceInitialize(name: string): Promise<boolean> {
    const { initialize, bootstrap } = this.#calls.keys;
    const budget = this.#calls.budget();
    return repeatIfOutcomeUnknown(budget, async (repeated) => {
      const answer = await this.#calls.transact(
        [{ key: initialize, createRevision: 0 }],
        [
          { put: initialize, value: '' },
          { put: bootstrap, value: name },
        ],
        [{ get: initialize }, { get: bootstrap }],
        budget,
      );
      if (answer.succeeded) return true;
      const [begun, owner] = answer.reads;
      return repeated && begun?.value === '' && owner?.value === name;
    });
  }

  async restoreInitialize(systemIdentifier: string): Promise<void> {
    const { initialize } = this.#calls.keys;
    await this.#calls.transact(
      [{ key: initialize, createRevision: 0 }],
      [{ put: initialize, value: systemIdentifier }],
      [{ get: initialize }],
      this.#calls.budget(),
    );
  }

  /** @returns false if the key has changed, or the cluster has a leader */
  async replaceInitialize(modRevision: number, systemIdentifier: string): Promise<boolean> {
    const { initialize, leader } = this.#calls.keys;
    const answer = await this.#calls.transact(
      [
        { key: initialize, modRevision },
        { key: leader, createRevision: 0 },
      ],
      [{ put: initialize, value: systemIdentifier }],
      [],
      this.#calls.budget(),
    );
    return answer.succeeded;
  }

  /** Does nothing while the cluster has a leader. */
  async dropStatus(): Promise<void> {
    const { status, leader } = this.#calls.keys;
    const vacant = { key: leader, createRevision: 0 };
    await this.#calls.transact([vacant], [{ delete: status }], [], this.#calls.budget());
  }

  async releaseInitialize(name: string, modRevision: number, value?: string): Promise<boolean> {
    const { initialize, bootstrap } = this.#calls.keys;
    const ending = value === undefined ? { delete: initialize } : { put: initialize, value };
    const budget = this.#calls.budget();
    return repeatIfOutcomeUnknown(budget, async (repeated) => {
      const answer = await this.#calls.transact(
        [
          { key: initialize, value: '' },
          { key: initialize, modRevision },
          { key: bootstrap, value: name },
        ],
        [ending, { delete: bootstrap }],
        [{ get: initialize }],
        budget,
      );
      return answer.succeeded || (repeated && answer.reads[0]?.modRevision !== modRevision);
    });
  }

  async writeMember(name: string, leaseId: string, record: PublishedMember): Promise<void> {
    const put = { key: memberKey(this.#calls.keys, name), value: encodeMember(record), leaseId };
    await writeOnce(this.#calls, this.#written, [], put);
  }

  writeStatus(leadership: Leadership, status: StatusContent): Promise<boolean> {
    return this.#writeAsLeader(leadership, this.#calls.keys.status, encodeStatus(status));
  }

  writeHistory(leadership: Leadership, history: readonly HistoryEntry[]): Promise<boolean> {
    return this.#writeAsLeader(leadership, this.#calls.keys.history, encodeHistory(history));
  }

  writeInitialize(leadership: Leadership, systemIdentifier: string): Promise<boolean> {
    return this.#writeAsLeader(leadership, this.#calls.keys.initialize, systemIdentifier);
  }

  /** @param isFirst the cluster begins with existing data, so no bootstrap has written `/config` */
  writeConfig(
    leadership: Leadership,
    config: Readonly<Record<string, unknown>>,
    isFirst = false,
  ): Promise<boolean> {
    const text = compactJson(config);
    const via = isFirst ? 'the bootstrap' : 'the replacement of a lost /config';
    this.#configHistory.expectOwnWrite(text, via);
    return this.#writeAsLeader(leadership, this.#calls.keys.config, text);
  }

  writeFailsafe(
    leadership: Leadership,
    members: Readonly<Record<string, string>>,
  ): Promise<boolean> {
    return this.#writeAsLeader(leadership, this.#calls.keys.failsafe, compactJson(members));
  }

  writeDemotion(leadership: Leadership, marker: Omit<Handover, 'modRevision'>): Promise<boolean> {
    return this.#writeAsLeader(leadership, this.#calls.keys.demotion, encodeHandover(marker));
  }

  writeUnconfirmed(leadership: Leadership, unconfirmed: Unconfirmed | null): Promise<boolean> {
    const key = this.#calls.keys.unconfirmed;
    return this.#writeAsLeader(leadership, key, encodeUnconfirmed(unconfirmed));
  }

  /** A newer request is left in place. That counts as success, because the request to be cleared is gone. */
  async clearFailover(leadership: Leadership, modRevision: number): Promise<boolean> {
    const { failover, leader } = this.#calls.keys;
    const answer = await this.#calls.transact(
      [...leadershipCompares(leader, leadership), { key: failover, modRevision }],
      [{ put: failover, value: NO_FAILOVER }],
      [{ get: leader }],
      this.#calls.budget(),
    );
    const found = answer.reads[0];
    const stillLeader =
      found?.leaseId === leadership.leaseId && found.modRevision === leadership.modRevision;
    return answer.succeeded || stillLeader;
  }

  async writeSync(
    leadership: Leadership,
    content: SyncContent | null,
    modRevision: number,
  ): Promise<boolean> {
    const budget = this.#calls.budget();
    const { revision } = this.#calls;
    const done = await writeSync(this.#calls, leadership, content, modRevision, budget);
    if (done) this.#sync.wrote(content, revision);
    return done;
  }

  writeFailover(request: operators.NewFailover): Promise<boolean> {
    return operators.writeFailover(this.#calls, request);
  }

  deleteFailover(modRevision: number): Promise<boolean> {
    return operators.deleteFailover(this.#calls, modRevision);
  }

  async replaceConfig(
    config: Readonly<Record<string, unknown>>,
    modRevision: number,
    author?: ConfigAuthor,
  ): Promise<boolean> {
    // The cached value of the leader's last write no longer describes the key.
    this.#written.forget(this.#calls.keys.config);
    const budget = this.#calls.budget();
    const change = await operators.replaceConfig(this.#calls, config, modRevision, budget);
    if (change && author) await this.#configHistory.wrote(change.before, change.after, author);
    return change !== null;
  }

  /** Names the author of a change that was written in a transaction with other keys. Never rejects. */
  recordConfig(...change: Parameters<ConfigHistory['wrote']>): Promise<void> {
    return this.#configHistory.wrote(...change);
  }

  readConfigHistory(): Promise<readonly ConfigVersion[]> {
    return this.#configHistory.read();
  }

  writeDrained(name: string, drain: Drain | null): Promise<void> {
    return writeDrained(this.#calls, name, drain);
  }

  /** False: the key has another revision. @throws TypeError the value is invalid */
  async writeList(list: keyof HealthLists, value: unknown, modRevision: number): Promise<boolean> {
    const record = LIST_PARSERS[list](value);
    if (record === null) throw new TypeError(`the record is not valid for tenure/${list}`);
    const key = this.#calls.keys[list];
    return await putIfUnchanged(this.#calls, { key, value: JSON.stringify(record), modRevision });
  }

  writeProcedure(write: ProcedureWrite): Promise<number | null> {
    return writeProcedure(this.#calls, write);
  }

  /** Only operator commands call this. See {@link operators.removeCluster}. */
  removeCluster(): Promise<void> {
    this.#written.forgetAll();
    return operators.removeCluster(this.#calls, this.#calls.budget());
  }

  watch(onHint: (why: string) => void): { stop(): void } {
    const { keys } = this.#calls;
    const hints = new Hints(keys, (key, value) => this.#written.isOwn(key, value));
    return this.#store.watch(
      keys.prefix,
      (changes) => {
        this.#lastElection.onWatchEvents(changes);
        this.failovers.onWatchEvents(changes);
        this.#configHistory.onWatchEvents(changes);
        const why = hints.of(changes);
        if (why !== null) onHint(why);
      },
      (why) => {
        hints.forget();
        onHint(why);
      },
    );
  }

  close(): void {
    this.#configHistory.close();
    this.#store.close();
  }

  #contender(name: string, leaseId: string): winning.Contender {
    const ttlSeconds = this.#grants.find((grant) => grant.leaseId === leaseId)?.ttlSeconds;
    return { name, leaseId, apiUrl: this.#apiUrl, connUrl: this.#connUrl, ttlSeconds };
  }

  #writeAsLeader(leadership: Leadership, key: string, value: string): Promise<boolean> {
    const guards = leadershipCompares(this.#calls.keys.leader, leadership);
    return writeOnce(this.#calls, this.#written, guards, { key, value, leaseId: null });
  }
}
