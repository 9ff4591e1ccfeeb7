/**
 * A leader without etcd cannot see a takeover. If it has also lost the standbys that one needs, it
 * fails its health checks, so that load balancers leave it before its lease ends. If their machines
 * are not merely slow, its PostgreSQL is suspended too. It asks etcd only while the probes of those
 * standbys are missing.
 */
import { type Clock, within } from '../../base/clock.ts';
import type { ClusterView, Member, PeerFacts } from '../../core/model/model.ts';
import { slotName } from '../../core/model/names.ts';
import { isSynchronous } from '../../core/sync/eligibility.ts';
import { recordedTimeline } from '../../core/timeline/reservations.ts';
import type { Peers } from '../../peers/peers.ts';
import { PROBE_LATE_MS, probeIntervalMs } from './leader-watch.ts';

export interface IsolationWatchOptions {
  readonly clock: Clock;
  readonly afterMs: number;
  readonly peers: Pick<Peers, 'ask'>;
  /** See `Peers.accepts`. */
  readonly accepts: (standby: Member, timeoutMs: number) => Promise<boolean>;
  readonly readEtcd: () => Promise<ClusterView>;
  /** The HA loop's last successful read. */
  readonly lastRead: () => { readonly cluster: ClusterView; readonly at: number };
  readonly onChange: (isolated: boolean) => void;
  /** Called in every check that finds this leader cut off or replaced. */
  readonly onCutOff: () => void;
}

/** `unconfirmed`: etcd and the standbys do not answer, but may only be slow. `cut off` includes a known successor. */
type Verdict = 'connected' | 'unconfirmed' | 'cut off';

/** The shortest time without a read from etcd or a probe that starts a check. */
const OVERDUE_MS = 400;
/** The wait for the standbys' machines has this many parts, so that a stall of this daemon uses up only one. */
const PARTS = 6;

export class IsolationWatch {
  readonly #options: IsolationWatchOptions;
  readonly #stop = new AbortController();
  /** When each synchronous standby last probed this daemon, by slot name. */
  readonly #probedAt = new Map<string, number>();
  readonly #overdueMs: number;
  /** The standbys whose last probe got the answer that commits are held up, by slot name. */
  readonly #toldOfHeldCommits = new Set<string>();
  #voters: { readonly cluster: ClusterView; readonly slots: readonly string[] } | null = null;
  #isolated = false;

  constructor(options: IsolationWatchOptions) {
    this.#options = options;
    this.#overdueMs = Math.max(OVERDUE_MS, probeIntervalMs(options.afterMs) + PROBE_LATE_MS);
    void this.#run();
  }

  get isolated(): boolean {
    return this.#isolated;
  }

  /** @param commitsHeld what the answer to this probe says */
  probedBy(standby: string, commitsHeld = false): void {
    const { clock, lastRead } = this.#options;
    if (!this.#voterSlots(lastRead().cluster).includes(standby)) return;
    this.#probedAt.set(standby, clock.now());
    if (commitsHeld) this.#toldOfHeldCommits.add(standby);
    else this.#toldOfHeldCommits.delete(standby);
  }

  /** Computed once for each read of etcd, because every probe needs them. */
  #voterSlots(cluster: ClusterView): readonly string[] {
    if (this.#voters?.cluster !== cluster)
      this.#voters = { cluster, slots: votersOf(cluster).map(({ name }) => slotName(name)) };
    return this.#voters.slots;
  }

  stop(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { clock, lastRead, onChange, onCutOff } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const verdict = this.#dueInMs() <= 0 ? await this.#check() : 'connected';
      if (signal.aborted) return;
      const isolated = verdict !== 'connected' && clock.now() - lastRead().at >= OVERDUE_MS;
      if (isolated && verdict === 'cut off') onCutOff();
      if (isolated !== this.#isolated) {
        this.#isolated = isolated;
        onChange(isolated);
      }
      const dueInMs = this.#dueInMs();
      await clock.wait(dueInMs > 0 ? dueInMs : OVERDUE_MS, signal);
    }
  }

  /** Probes do not end an isolation: they may have been on their way since before a takeover. */
  #dueInMs(): number {
    const { clock, lastRead } = this.#options;
    const { cluster, at } = lastRead();
    if (this.#isolated) return at + OVERDUE_MS - clock.now();
    const oldestFirst = this.#voterSlots(cluster)
      .map((slot) => this.#probedAt.get(slot) ?? Number.NEGATIVE_INFINITY)
      .sort((one, other) => one - other);
    // A takeover needs quorum + 1 standbys that do not reach this leader.
    const reachedAt = oldestFirst[cluster.sync?.quorum ?? 0] ?? clock.now();
    return Math.max(at + OVERDUE_MS, reachedAt + this.#overdueMs) - clock.now();
  }

  async #check(): Promise<Verdict> {
    const { clock, peers, readEtcd, lastRead } = this.#options;
    // A longer wait for rare probes counts toward takeover_after.
    const afterMs = this.#options.afterMs - (this.#overdueMs - OVERDUE_MS);
    const { cluster } = lastRead();
    const askedAt = clock.now();
    const answers = peers.ask(votersOf(cluster), afterMs);
    // The HA loop may only be busy with PostgreSQL.
    const read = within(clock, afterMs, 'etcd', readEtcd()).catch(() => null);
    if (await this.#isCutOff(cluster, read)) return 'cut off';
    const view = await read;
    if (view !== null)
      return view.leader !== null && view.leader.name !== cluster.leader?.name
        ? 'cut off'
        : 'connected';
    const told = await answers;
    if (told.some((peer) => knowsSuccessor(peer, cluster))) return 'cut off';
    const silent = told.filter((peer) => peer.told === undefined && !peer.answer.known);
    const stalled = clock.now() - askedAt > 1.25 * afterMs;
    const unconfirmed = stalled ? this.#isolated : silent.length > (cluster.sync?.quorum ?? 0);
    return unconfirmed ? 'unconfirmed' : 'connected';
  }

  /**
   * Whether etcd is silent and the machines of enough standbys for a takeover accept no connection. The wait ends
   * `takeover_after` after their last probe, which is one probe interval before they can vote.
   *
   * A standby that has heard of held commits may replace a leader that it still reaches, and then stops probing it. A sick
   * network can pass handshakes while it drops the news of that successor, so such a standby's handshake proves nothing.
   */
  async #isCutOff(cluster: ClusterView, read: Promise<ClusterView | null>): Promise<boolean> {
    const { clock, accepts, afterMs } = this.#options;
    const waitMs = Math.max(OVERDUE_MS, afterMs - this.#overdueMs);
    const unreached = new Set(votersOf(cluster));
    let etcdAnswered = false;
    void read.then((view) => {
      etcdAnswered = view !== null;
    });
    for (let part = 0; part < PARTS; part += 1) {
      await clock.wait(waitMs / PARTS, this.#stop.signal);
      if (etcdAnswered || this.#dueInMs() > 0 || unreached.size <= (cluster.sync?.quorum ?? 0))
        return false;
      // The second attempt makes up for a lost packet.
      if (part % (PARTS / 2) === 0)
        for (const standby of unreached)
          if (!this.#mayHaveLeft(standby))
            void accepts(standby, waitMs).then((reached) => reached && unreached.delete(standby));
    }
    return true;
  }

  #mayHaveLeft({ name }: Member): boolean {
    const slot = slotName(name);
    const silentMs = this.#options.clock.now() - (this.#probedAt.get(slot) ?? 0);
    return this.#toldOfHeldCommits.has(slot) && silentMs >= this.#overdueMs;
  }
}

function votersOf(cluster: ClusterView): readonly Member[] {
  return cluster.members.filter(({ name }) => isSynchronous(name, cluster));
}

function knowsSuccessor({ told }: PeerFacts, cluster: ClusterView): boolean {
  return (told?.claimed ?? 0) > (recordedTimeline(cluster) ?? 0);
}
