/**
 * A standby's probes of the leader that it streams from. A wrong verdict costs a failover, never a commit.
 * While the daemon answers, a round is one request on an open connection.
 * A kernel accepts connections however starved its programs are, so a machine that still does gets `hang_timeout`.
 */
import type { Clock } from '../../base/clock.ts';
import type { Unreachable } from '../../core/model/takeover.ts';
import type { LeaderProbe, Reach } from '../../peers/leader-probe.ts';

export interface LeaderWatchOptions {
  readonly clock: Clock;
  readonly leaderRevision: number;
  readonly afterMs: number;
  readonly hangMs: number;
  readonly connect: (onClosed: () => void) => LeaderProbe;
  readonly readEtcd: () => Promise<unknown>;
  /** What the local walreceiver has received; null: unknown, or it is not streaming. */
  readonly streamedLsn: () => Promise<number | null>;
  readonly onChange: (why: string) => void;
}

const ROUNDS = 4;
const LONGEST_ROUND_MS = 1000;
/** The interval right after the leader's daemon or PostgreSQL has died, since the other may be about to. */
const SHORTEST_ROUND_MS = 5;

/** How late another daemon's probe may be before it counts as missing. */
export const PROBE_LATE_MS = 150;

type Service = 'daemon' | 'postgres';

/** What is known since the leader's last sign of life. */
interface Silence {
  readonly since: number;
  /** The sum of the rounds in which this daemon was listening. */
  ms: number;
  /** The value of `ms` when the machine last accepted a connection; null: it has accepted none. */
  acceptedAtMs: number | null;
  etcd: 'unasked' | 'asked' | 'answered';
  /** The services that refused a probe sent after etcd had answered. */
  readonly refused: Set<Service>;
  confirmedMs: number;
}

/** Between two probes of a leader that answers. */
export function probeIntervalMs(afterMs: number): number {
  return Math.min(LONGEST_ROUND_MS, afterMs / ROUNDS);
}

export class LeaderWatch {
  readonly #options: LeaderWatchOptions;
  readonly #probe: LeaderProbe;
  readonly #roundMs: number;
  readonly #refusing = new Set<Service>();
  #silence: Silence;
  #verdict: Unreachable | null = null;
  #daemonAnswered = true;
  /** When a connection was last closed, or first refused. */
  #alarmAt = Number.NEGATIVE_INFINITY;
  #round: {
    readonly at: number;
    readonly ms: number;
    readonly silence: Silence;
    readonly confirms: boolean;
  } | null = null;
  #cancelTimer: () => void = () => undefined;
  #lsn: number | null = null;
  #readingLsn = false;
  #stopped = false;

  constructor(options: LeaderWatchOptions) {
    this.#options = options;
    this.#roundMs = probeIntervalMs(options.afterMs);
    this.#silence = this.#newSilence();
    this.#probe = options.connect(() => this.#alarm());
    this.#nextRound();
  }

  /** After a stall of this daemon, the HA loop may ask before the overdue timer has run. */
  get unreachable(): Unreachable | null {
    return this.#lateMs() > this.#options.afterMs ? null : this.#verdict;
  }

  /** The watched daemon has sent a probe of its own. As long as those keep coming, it need not be probed. */
  heard(): void {
    if (this.#stopped) return;
    this.#probe.close();
    this.#refusing.clear();
    this.#daemonAnswered = true;
    this.#round = null;
    this.#reset();
    this.#cancelTimer();
    const dueInMs = this.#roundMs + PROBE_LATE_MS;
    this.#cancelTimer = this.#options.clock.after(dueInMs, () => this.#nextRound());
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelTimer();
    this.#probe.close();
  }

  #lateMs(): number {
    return this.#round === null ? 0 : this.#options.clock.now() - this.#round.at - this.#round.ms;
  }

  #nextRound(): void {
    if (this.#stopped) return;
    this.#cancelTimer();
    this.#countRound();
    const { clock } = this.#options;
    const at = clock.now();
    const hurriedMs = Math.max(SHORTEST_ROUND_MS, (at - this.#alarmAt) / ROUNDS);
    const ms =
      this.#verdict === null
        ? Math.min(this.#roundMs, hurriedMs, this.#untilVerdictMs())
        : this.#roundMs;
    this.#round = { at, ms, silence: this.#silence, confirms: this.#silence.etcd === 'answered' };
    this.#cancelTimer = clock.after(ms, () => this.#nextRound());
    if (this.#daemonAnswered) this.#lsn = null;
    else {
      void this.#ask('postgres');
      if (this.#refusing.size === 0 || this.#silence.ms >= this.#roundMs) void this.#checkWal();
    }
    this.#daemonAnswered = false;
    void this.#ask('daemon');
  }

  /** The time until the verdict if no further probe is answered. */
  #untilVerdictMs(): number {
    const { ms, confirmedMs } = this.#silence;
    return Math.max(SHORTEST_ROUND_MS, this.#limitMs() - ms, this.#roundMs - confirmedMs);
  }

  /** How long this silence may last. A slow machine that then loses power does not use up `hang_timeout`. */
  #limitMs(): number {
    const { afterMs, hangMs } = this.#options;
    return Math.max(afterMs, Math.min(hangMs, (this.#silence.acceptedAtMs ?? 0) + afterMs));
  }

  #countRound(): void {
    const [round, silence, lateMs] = [this.#round, this.#silence, this.#lateMs()];
    if (round?.silence !== silence) return;
    const { afterMs } = this.#options;
    if (lateMs > afterMs) this.#reset();
    // This daemon was stalled, so an answer may be waiting unread.
    if (lateMs > this.#roundMs / 2) return;
    // Timers fire up to 2 ms early; an alarm ends a round much earlier.
    const ms = lateMs < -2 ? round.ms + lateMs : round.ms;
    silence.ms += ms;
    if (round.confirms) silence.confirmedMs += ms;
    const accepts = silence.acceptedAtMs !== null && silence.ms - silence.acceptedAtMs < afterMs;
    if (silence.ms >= this.#limitMs() && silence.confirmedMs >= this.#roundMs)
      this.#conclude(accepts ? 'hung' : 'silent');
    void this.#askEtcd(silence);
  }

  /**
   * A standby that was itself cut off must not depose the leader when its network returns. So the
   * leader has to miss one more probe after etcd has answered.
   */
  async #askEtcd(silence: Silence): Promise<void> {
    if (silence.etcd !== 'unasked') return;
    silence.etcd = 'asked';
    silence.etcd = await this.#options.readEtcd().then(
      () => 'answered' as const,
      () => 'unasked' as const,
    );
    // That probe is sent at once if the next round would be too late for it, as after an election in etcd.
    const overdue =
      this.#refusing.size === 0 && silence.ms + 2 * this.#roundMs > this.#options.afterMs;
    if (silence === this.#silence && silence.etcd === 'answered' && overdue) this.#nextRound();
  }

  async #ask(service: Service): Promise<void> {
    const silence = this.#silence;
    const confirms = silence.etcd === 'answered';
    const reach: Reach = await this.#probe[service](2 * this.#options.afterMs, () => {
      silence.acceptedAtMs = silence.ms;
    });
    if (this.#stopped || reach === 'silent') return;
    if (reach !== 'refused') {
      this.#refusing.delete(service);
      if (service === 'daemon') this.#daemonAnswered = true;
      this.#reset();
      return;
    }
    if (confirms) silence.refused.add(service);
    if (this.#silence.refused.size === 2) this.#conclude('refused');
    if (this.#refusing.has(service)) return;
    this.#refusing.add(service);
    this.#alarm();
  }

  /** A primary that is too busy to accept a connection may still be sending WAL. */
  async #checkWal(): Promise<void> {
    if (this.#readingLsn) return;
    this.#readingLsn = true;
    const lsn = await this.#options.streamedLsn().catch(() => null);
    this.#readingLsn = false;
    if (lsn !== null && lsn > (this.#lsn ?? lsn)) this.#reset();
    this.#lsn = lsn;
  }

  #alarm(): void {
    this.#alarmAt = this.#options.clock.now();
    this.#daemonAnswered = false;
    this.#nextRound();
  }

  #conclude(how: Unreachable['how']): void {
    if (this.#verdict !== null) return;
    const { leaderRevision, clock, onChange } = this.#options;
    this.#verdict = { leaderRevision, how, heardAt: this.#silence.since, detectedAt: clock.now() };
    onChange('the leader is unreachable');
  }

  #reset(): void {
    this.#silence = this.#newSilence();
    if (this.#verdict === null) return;
    this.#verdict = null;
    this.#options.onChange('the leader may be reachable again');
  }

  #newSilence(): Silence {
    const since = this.#options.clock.now();
    return {
      since,
      ms: 0,
      acceptedAtMs: null,
      etcd: 'unasked',
      refused: new Set(),
      confirmedMs: 0,
    };
  }
}
