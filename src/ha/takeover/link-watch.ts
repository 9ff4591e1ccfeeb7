/**
 * A standby's trials of its links, while the leader says that commits are held up.
 *
 * The small probes of leader-watch.ts pass a link that cannot carry WAL. The leader cannot find out by itself whether its
 * own network is sick, and could not reach etcd to give way if it is. So the standbys compare their links, and vote for a
 * takeover as they do against a silent leader. A wrong verdict costs a failover, never a commit.
 */
import type { Clock } from '../../base/clock.ts';
import type { LinkFault, Unreachable } from '../../core/model/takeover.ts';
import { faultOfLeader, SOUND_LINK } from '../../core/takeover/links.ts';
import type { ProbeTarget } from '../../peers/leader-probe.ts';
import type { Peers } from '../../peers/peers.ts';

export interface LinkWatchOptions {
  readonly clock: Clock;
  readonly leaderRevision: number;
  readonly leader: ProbeTarget;
  /** The members besides the leader and this one. */
  readonly others: () => readonly ProbeTarget[];
  readonly peers: Pick<Peers, 'tryLink'>;
  /** Stands in for the other members where there is none. */
  readonly reachesEtcdWell: () => Promise<boolean>;
  readonly onChange: (why: string) => void;
}

/** The trials go on for this long after the leader's last report, because a lossy link also loses those. */
const REPORT_MS = 5000;
/** So many trials in a row must agree to reach a verdict, and to withdraw it. */
const TRIALS = 2;
/** The least time from the start of one trial to the next. */
const INTERVAL_MS = 1000;

export class LinkWatch {
  readonly #options: LinkWatchOptions;
  readonly #stop = new AbortController();
  #reportedAt = Number.NEGATIVE_INFINITY;
  #running = false;
  /** The results of the latest trials, newest first. */
  #faults: readonly (LinkFault | null)[] = [];
  #verdict: Unreachable | null = null;

  constructor(options: LinkWatchOptions) {
    this.#options = options;
  }

  get unreachable(): Unreachable | null {
    return this.#isWanted() ? this.#verdict : null;
  }

  /** A verdict may follow within a trial. */
  get suspectsLeader(): boolean {
    return this.#isWanted() && this.#faults.some((fault) => fault !== null);
  }

  /** The leader has answered a probe. A primary that stops closes its port, so the trials end with its reports. */
  heard(commitsHeld: boolean): void {
    this.#reportedAt = commitsHeld ? this.#options.clock.now() : Number.NEGATIVE_INFINITY;
    if (commitsHeld && !this.#running) void this.#run();
  }

  stop(): void {
    this.#stop.abort();
  }

  #isWanted(): boolean {
    return !this.#stop.signal.aborted && this.#options.clock.now() - this.#reportedAt < REPORT_MS;
  }

  async #run(): Promise<void> {
    const { clock } = this.#options;
    const since = clock.now();
    this.#running = true;
    while (this.#isWanted()) {
      const nextAt = clock.now() + INTERVAL_MS;
      this.#faults = [await this.#try(), ...this.#faults].slice(0, TRIALS);
      this.#judge(since);
      await clock.wait(Math.max(0, nextAt - clock.now()), this.#stop.signal);
    }
    this.#faults = [];
    this.#judge(since);
    this.#running = false;
  }

  async #try(): Promise<LinkFault | null> {
    const { clock, peers, leader, reachesEtcdWell } = this.#options;
    const startedAt = clock.now();
    const others = this.#options.others();
    const [toLeader, toOthers] = await Promise.all([
      peers.tryLink(leader),
      others.length > 0
        ? Promise.all(others.map((other) => peers.tryLink(other)))
        : reachesEtcdWell().then((well) => (well ? [SOUND_LINK] : [])),
    ]);
    // An overloaded daemon is slow to send as well, but it stops reporting.
    const wasPrompt = this.#reportedAt - startedAt >= (toLeader.transfer?.ms ?? 0) / 2;
    return faultOfLeader(wasPrompt ? toLeader : { ...toLeader, transfer: null }, toOthers);
  }

  #judge(heardAt: number): void {
    const { clock, leaderRevision, onChange } = this.#options;
    const found = this.#faults.filter((fault) => fault !== null);
    const [how] = found;
    if (this.#verdict === null && how !== undefined && found.length === TRIALS) {
      this.#verdict = { leaderRevision, how, heardAt, detectedAt: clock.now() };
      onChange("the leader's network is at fault");
    } else if (this.#verdict !== null && how === undefined) {
      this.#verdict = null;
      onChange("the leader's network may be sound again");
    }
  }
}
