/** Runs the watch that this member's role needs while `tenure.takeover_after` is set, and none otherwise. */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { hungAfterMs } from '../../core/memory/unresponsive.ts';
import type { ClusterView, Member } from '../../core/model/model.ts';
import { slotName } from '../../core/model/names.ts';
import type { Settings } from '../../core/model/settings.ts';
import type { LeaderReport, Unreachable } from '../../core/model/takeover.ts';
import { memberNamed, upstreamOf } from '../../core/situation.ts';
import { isSynchronous } from '../../core/sync/eligibility.ts';
import { takeoverObstacle } from '../../core/takeover/conditions.ts';
import { openVotes } from '../../core/takeover/votes.ts';
import type { ProbeTarget } from '../../peers/leader-probe.ts';
import type { Peers } from '../../peers/peers.ts';
import type { Postgres } from '../../postgres/postgres.ts';
import type { Store } from '../../store/store.ts';
import { EtcdTrial } from './etcd-trial.ts';
import { IsolationWatch } from './isolation-watch.ts';
import { LeaderWatch } from './leader-watch.ts';
import { LinkWatch } from './link-watch.ts';
import { StandbyWatches, type WatchedStandby } from './standby-watches.ts';
import { StarvationReport } from './starvation-report.ts';
import { StarvationWatch } from './starvation-watch.ts';

const CUT_OFF = 'this primary is cut off from its synchronous standbys, and may have been replaced';
const STARVED = 'this primary gets too little processor time, and asks its standbys to take over';

export interface WatchesOptions {
  readonly name: string;
  readonly clock: Clock;
  readonly peers: Peers;
  readonly store: Pick<Store, 'read' | 'sendLargeRequest'>;
  readonly postgres: Pick<Postgres, 'observe' | 'suspension' | 'commitsWereHeld' | 'pace'>;
  /** The mean of `cpuWaitRatio`, if this leader is starved and wants to give way. */
  readonly starvation?: () => number | undefined;
  /** A job such as a switchover is under way, and needs a PostgreSQL that answers. */
  readonly runsJob?: () => boolean;
  /** False as soon as this member has released the key, even before the HA loop reads etcd again. */
  readonly holdsLeaderKey: () => boolean;
  /** PostgreSQL may accept writes, and its standbys have not agreed to failsafe mode, which rules a takeover out. */
  readonly needsSuspension: () => boolean;
  readonly onChange: (why: string) => void;
  readonly log: Log;
}

interface Wanted {
  readonly afterMs: number;
  readonly hangMs: number;
  readonly leaderRevision: number;
  /** Null: this member is the leader. */
  readonly target: ProbeTarget | null;
}

export class TakeoverWatches {
  readonly standbys: StandbyWatches;
  readonly #options: WatchesOptions;
  readonly #etcdTrial: EtcdTrial;
  #wanted = '';
  #lastRead: {
    readonly cluster: ClusterView;
    readonly settings: Settings;
    readonly at: number;
  } | null = null;
  #leader: LeaderWatch | null = null;
  #link: LinkWatch | null = null;
  #starvation: StarvationWatch | null = null;
  #isolation: IsolationWatch | null = null;
  #starvationReport: StarvationReport | null = null;

  constructor(options: WatchesOptions) {
    this.#options = options;
    this.standbys = new StandbyWatches(options);
    this.#etcdTrial = new EtcdTrial(options.clock, options.store);
  }

  get unreachable(): Unreachable | undefined {
    const sick = this.#link?.unreachable ?? this.#starvation?.unreachable;
    return this.#leader?.unreachable ?? sick ?? undefined;
  }

  /** This standby has found the leader sick, and may be about to vote. */
  get suspectsLeader(): boolean {
    return this.#link?.suspectsLeader === true || this.#starvation?.suspectsLeader === true;
  }

  /** This leader has to assume that it has been replaced. */
  get isolated(): boolean {
    return this.#isolation?.isolated === true;
  }

  /** False in a daemon that has not read etcd yet, because it does not know its standbys. */
  get reachesStandbys(): boolean {
    return this.#isolation?.isolated === false;
  }

  /** This leader has suspended PostgreSQL and reported that it is starved, so its standbys may be about to vote. */
  get awaitsVotes(): boolean {
    return this.#starvationReport?.awaitsVotes === true;
  }

  /** After each successful read of the HA loop. */
  see(cluster: ClusterView, settings: Settings): void {
    const { name, clock, peers, store, onChange } = this.#options;
    const read = { cluster, settings, at: clock.now() };
    this.#lastRead = read;
    const wanted = wantedWatch(name, cluster, settings);
    const text = wanted === null ? '' : JSON.stringify(wanted);
    this.standbys.set(wanted?.target === null ? standbysToWatch(name, cluster, wanted) : []);
    if (text === this.#wanted) return;
    this.#stopOwn();
    this.#wanted = text;
    if (wanted === null) return;
    const { target } = wanted;
    const common = { ...wanted, clock, readEtcd: () => store.read() };
    if (target === null) {
      this.#starvationReport = new StarvationReport({
        clock,
        starvation: () => this.#options.starvation?.(),
        suspend: () => this.#mayBeTakenOver() && this.#suspend(STARVED),
      });
      this.#isolation = new IsolationWatch({
        ...common,
        peers,
        accepts: async (standby, timeoutMs) => {
          const address = targetOf(standby);
          return address === null || (await peers.accepts(address, timeoutMs));
        },
        lastRead: () => this.#lastRead ?? read,
        onChange: (isolated) => this.#reportIsolation(isolated),
        onCutOff: () => this.#suspend(CUT_OFF),
      });
    } else {
      this.#link = new LinkWatch({
        ...common,
        peers,
        leader: target,
        others: () => this.#otherStandbys().flatMap((member) => targetOf(member) ?? []),
        reachesEtcdWell: () => this.#etcdTrial.passes(),
        onChange,
      });
      const ownCpuWaitRatio = (): number | undefined =>
        this.#options.postgres.pace?.()?.cpuWaitRatio;
      this.#starvation = new StarvationWatch({ ...common, ownCpuWaitRatio, onChange });
      this.#leader = new LeaderWatch({
        ...common,
        connect: (onClosed) => peers.probe(target, onClosed, (report) => this.#heard(report)),
        streamedLsn: () => this.#streamedLsn(),
        onChange,
      });
    }
  }

  #heard({ commitsHeld, cpuWaitRatio }: LeaderReport): void {
    this.#link?.heard(commitsHeld);
    this.#starvation?.heard(cpuWaitRatio);
  }

  probedBy(standby: string): LeaderReport {
    this.standbys.probedBy(standby);
    if (this.#isolation === null) return { commitsHeld: false };
    const { postgres } = this.#options;
    const commitsHeld =
      postgres.commitsWereHeld?.() === true &&
      (this.#otherStandbys().length > 1 || this.#etcdTrial.hasFailed());
    this.#isolation.probedBy(standby, commitsHeld);
    const cpuWaitRatio = this.#starvationReport?.next();
    return { commitsHeld, ...(cpuWaitRatio !== undefined && { cpuWaitRatio }) };
  }

  /** Another member has the leader key. On a sick network, the HA loop needs seconds to read that and stop the primary. */
  replaced(): void {
    if (this.#isolation !== null && this.#options.postgres.commitsWereHeld?.())
      this.#suspend(CUT_OFF);
  }

  #mayBeTakenOver(): boolean {
    if (this.#lastRead === null || this.#options.runsJob?.()) return false;
    return takeoverObstacle(this.#lastRead.cluster, this.#lastRead.settings, false) === null;
  }

  /** The members besides the leader and this one. */
  #otherStandbys(): readonly Member[] {
    const { members = [], leader } = this.#lastRead?.cluster ?? {};
    return members.filter(({ name }) => name !== this.#options.name && name !== leader?.name);
  }

  stop(): void {
    this.standbys.set([]);
    this.#stopOwn();
  }

  #stopOwn(): void {
    this.#leader?.stop();
    this.#link?.stop();
    this.#starvation?.stop();
    this.#isolation?.stop();
    this.#leader = null;
    this.#link = null;
    this.#starvation = null;
    this.#isolation = null;
    this.#starvationReport = null;
  }

  /**
   * Runs outside the HA loop, which is waiting for etcd. The loop's rules end the suspension.
   * @returns whether it has begun one
   */
  #suspend(why: string): boolean {
    const { postgres, holdsLeaderKey, needsSuspension, log, onChange } = this.#options;
    if (postgres.suspension?.active !== false || !holdsLeaderKey() || !needsSuspension())
      return false;
    try {
      postgres.suspension.begin();
    } catch (error) {
      log('error', `could not suspend PostgreSQL: ${messageOf(error)}`, { event: 'fence.failed' });
    }
    if (!postgres.suspension.active) return false;
    const text = `suspended PostgreSQL: ${why}`;
    log('warning', text, { event: 'fence.suspended' });
    onChange(text);
    return true;
  }

  #reportIsolation(isolated: boolean): void {
    if (!this.#options.holdsLeaderKey()) return;
    const text = isolated
      ? 'failing the health checks of the primary: the synchronous standbys are unreachable or have left, and etcd does not confirm this leader'
      : 'passing the health checks of the primary again: etcd or the synchronous standbys answer';
    this.#options.log(isolated ? 'warning' : 'info', text);
    this.#options.onChange(text);
  }

  async #streamedLsn(): Promise<number | null> {
    const { name, postgres } = this.#options;
    const { sql } = await postgres.observe({ searchWalEnd: false });
    // A voter gets WAL only by fast-forward, which says nothing about the leader.
    const votes = this.#lastRead === null ? [] : openVotes(this.#lastRead.cluster);
    if (votes.some((vote) => vote.name === name)) return null;
    return sql.known && sql.value.walReceiver !== null ? sql.value.receiveLsn : null;
  }
}

function wantedWatch(name: string, cluster: ClusterView, settings: Settings): Wanted | null {
  const { takeover, synchronousMode, paused } = settings;
  const { leader } = cluster;
  if (takeover === undefined || synchronousMode === 'off' || paused || leader === null) return null;
  const common = {
    afterMs: takeover.afterMs,
    hangMs: hungAfterMs(settings),
    leaderRevision: leader.modRevision,
  };
  if (leader.name === name) return { ...common, target: null };
  const { nostream, replicatefrom } = settings.tags;
  const direct = !nostream && [null, name, leader.name].includes(replicatefrom);
  const member = direct || isSynchronous(name, cluster) ? memberNamed(cluster, leader.name) : null;
  const target = member && targetOf(member);
  return target && { ...common, target: { ...target, standby: slotName(name) } };
}

function standbysToWatch(
  leader: string,
  { members }: ClusterView,
  { afterMs, hangMs }: Wanted,
): WatchedStandby[] {
  return members.flatMap((member) => {
    const { name, tags } = member;
    const target = name === leader || tags.nosync || tags.nostream ? null : targetOf(member);
    return target === null ? [] : [{ name, target, afterMs, hangMs }];
  });
}

function targetOf(member: Member): ProbeTarget | null {
  const upstream = upstreamOf(member);
  if (!upstream || !member.apiUrl || !URL.canParse(member.apiUrl)) return null;
  return { apiUrl: member.apiUrl, host: upstream.host, port: upstream.port };
}
