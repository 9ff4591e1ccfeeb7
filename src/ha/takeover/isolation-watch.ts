/**
 * A leader without etcd cannot see a takeover. If it has also lost the standbys that one needs, it
 * fails its health checks, so that load balancers leave it before its lease ends. It asks etcd
 * only while the probes of those standbys are missing.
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
  readonly readEtcd: () => Promise<ClusterView>;
  /** The HA loop's last successful read. */
  readonly lastRead: () => { readonly cluster: ClusterView; readonly at: number };
  readonly onChange: (isolated: boolean) => void;
}

/** The shortest time without a read from etcd or a probe that starts a check. */
const OVERDUE_MS = 400;

export class IsolationWatch {
  readonly #options: IsolationWatchOptions;
  readonly #stop = new AbortController();
  /** When each synchronous standby last probed this daemon, by slot name. */
  readonly #probedAt = new Map<string, number>();
  readonly #overdueMs: number;
  #isolated = false;

  constructor(options: IsolationWatchOptions) {
    this.#options = options;
    this.#overdueMs = Math.max(OVERDUE_MS, probeIntervalMs(options.afterMs) + PROBE_LATE_MS);
    void this.#run();
  }

  get isolated(): boolean {
    return this.#isolated;
  }

  probedBy(standby: string): void {
    const { clock, lastRead } = this.#options;
    if (votersOf(lastRead().cluster).some(({ name }) => slotName(name) === standby))
      this.#probedAt.set(standby, clock.now());
  }

  stop(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { clock, lastRead, onChange } = this.#options;
    const { signal } = this.#stop;
    const unread = (): boolean => clock.now() - lastRead().at >= OVERDUE_MS;
    while (!signal.aborted) {
      const isolated = this.#dueInMs() <= 0 && (await this.#check()) && unread();
      if (isolated !== this.#isolated && !signal.aborted) {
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
    const oldestFirst = votersOf(cluster)
      .map(({ name }) => this.#probedAt.get(slotName(name)) ?? Number.NEGATIVE_INFINITY)
      .sort((one, other) => one - other);
    // A takeover needs quorum + 1 standbys that do not reach this leader.
    const reachedAt = oldestFirst[cluster.sync?.quorum ?? 0] ?? clock.now();
    return Math.max(at + OVERDUE_MS, reachedAt + this.#overdueMs) - clock.now();
  }

  async #check(): Promise<boolean> {
    const { clock, peers, readEtcd, lastRead } = this.#options;
    // A longer wait for rare probes counts toward takeover_after.
    const afterMs = this.#options.afterMs - (this.#overdueMs - OVERDUE_MS);
    const { cluster } = lastRead();
    const askedAt = clock.now();
    const answers = peers.ask(votersOf(cluster), afterMs);
    // The HA loop may only be busy with PostgreSQL.
    const view = await within(clock, afterMs, 'etcd', readEtcd()).catch(() => null);
    if (view !== null) return view.leader !== null && view.leader.name !== cluster.leader?.name;
    const gone = (await answers).filter((peer) => hasLeft(peer, cluster));
    const stalled = clock.now() - askedAt > 1.25 * afterMs;
    return stalled ? this.#isolated : gone.length > (cluster.sync?.quorum ?? 0);
  }
}

function votersOf(cluster: ClusterView): readonly Member[] {
  return cluster.members.filter(({ name }) => isSynchronous(name, cluster));
}

function hasLeft({ told, answer }: PeerFacts, cluster: ClusterView): boolean {
  if (told === undefined) return !answer.known;
  return (told.claimed ?? 0) > (recordedTimeline(cluster) ?? 0);
}
