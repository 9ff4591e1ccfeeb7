/**
 * A leader without etcd cannot see a takeover. If it has also lost the standbys that one needs, it
 * fails its health checks, so that load balancers leave it before its lease ends.
 */
import { type Clock, within } from '../../base/clock.ts';
import type { ClusterView, PeerFacts } from '../../core/model/model.ts';
import { isSynchronous } from '../../core/sync/eligibility.ts';
import { recordedTimeline } from '../../core/timeline/reservations.ts';
import type { Peers } from '../../peers/peers.ts';

export interface IsolationWatchOptions {
  readonly clock: Clock;
  readonly afterMs: number;
  readonly peers: Pick<Peers, 'ask'>;
  readonly readEtcd: () => Promise<ClusterView>;
  /** The HA loop's last successful read. */
  readonly lastRead: () => { readonly cluster: ClusterView; readonly at: number };
  readonly onChange: (isolated: boolean) => void;
}

/** In synchronous mode the leader reads etcd every 250 ms. */
const OVERDUE_MS = 400;

export class IsolationWatch {
  readonly #options: IsolationWatchOptions;
  readonly #stop = new AbortController();
  #isolated = false;

  constructor(options: IsolationWatchOptions) {
    this.#options = options;
    void this.#run();
  }

  get isolated(): boolean {
    return this.#isolated;
  }

  stop(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { clock, lastRead, onChange } = this.#options;
    const { signal } = this.#stop;
    const dueInMs = (): number => lastRead().at + OVERDUE_MS - clock.now();
    while (!signal.aborted) {
      const isolated = dueInMs() <= 0 && (await this.#check()) && dueInMs() <= 0;
      if (isolated !== this.#isolated && !signal.aborted) {
        this.#isolated = isolated;
        onChange(isolated);
      }
      await clock.wait(dueInMs() > 0 ? dueInMs() : OVERDUE_MS, signal);
    }
  }

  async #check(): Promise<boolean> {
    const { clock, afterMs, peers, readEtcd, lastRead } = this.#options;
    const { cluster } = lastRead();
    const voters = cluster.members.filter(({ name }) => isSynchronous(name, cluster));
    const askedAt = clock.now();
    const answers = peers.ask(voters, afterMs);
    // The HA loop may only be busy with PostgreSQL.
    const view = await within(clock, afterMs, 'etcd', readEtcd()).catch(() => null);
    if (view !== null) return view.leader !== null && view.leader.name !== cluster.leader?.name;
    const gone = (await answers).filter((peer) => hasLeft(peer, cluster));
    const stalled = clock.now() - askedAt > 1.25 * afterMs;
    return stalled ? this.#isolated : gone.length > (cluster.sync?.quorum ?? 0);
  }
}

function hasLeft({ told, answer }: PeerFacts, cluster: ClusterView): boolean {
  if (told === undefined) return !answer.known;
  return (told.claimed ?? 0) > (recordedTimeline(cluster) ?? 0);
}
