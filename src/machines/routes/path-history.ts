/**
 * Judges a path, which leads from this machine to the PostgreSQL of one machine, by its recent probes. Pure.
 * Its time advances only by what the prober has waited, so a stall of this machine adds nothing.
 */
import type { PathFault } from '../../protocol/machine-services.ts';

/** A path must fail for this long before the machine acts. With up to 2 s until the first probe, it acts within 10 s. */
export const FAILING_MS = 7000;
/** Linux repeats a lost packet after 200 ms at the earliest. */
export const LATE_MS = 200;
/** A path is suspect once its probes have lost this much time. */
const SUSPECT_MS = 1000;
/**
 * A path is lossy if, within the window, its probes have stalled this many times and have lost this much time together.
 * A loss of 30 % exceeds both. A loss of 1 % costs less than a second, and an interruption is a single stall.
 */
const LOSSY = { windowMs: 10_000, stalls: 3, lostMs: 3000 };
/** A path is steady after this long without a late probe. Under heavy loss, so many probes in a row are never on time. */
const STEADY = { ms: 4000, probes: 12 };

/**
 * How a probe has ended. `rejected`: PostgreSQL has refused the login, which says nothing about the path.
 * `large-packets`: the probe got no answer, but a small request did.
 */
export type Outcome = 'answered' | 'rejected' | 'silent' | 'large-packets' | 'refused';

export interface PathState {
  /** Null: the path works, or has not been probed, or PostgreSQL rejects the probes. */
  readonly fault: Exclude<PathFault, 'rest-port'> | null;
  /** For how long the path has had that fault. */
  readonly faultMs: number;
  /** The last probe was answered. */
  readonly answers: boolean;
  /** It has a fault, or is close to counting as lossy. */
  readonly isSuspect: boolean;
  readonly isSteady: boolean;
  /** A probe was late or has failed, and the path has not been steady since. */
  readonly isRecovering: boolean;
}

export const UNPROBED: PathState = {
  fault: null,
  faultMs: 0,
  answers: false,
  isSuspect: false,
  isSteady: false,
  isRecovering: false,
};

interface Probe {
  readonly begun: number;
  readonly ended: number;
  readonly outcome: Outcome;
}

export class PathHistory {
  #now = 0;
  #probes: readonly Probe[] = [];
  /** When the probe began that is under way. */
  #begun: number | null = null;
  /** When the first probe began that got no answer, since the last one that got one. */
  #unansweredSince: number | null = null;
  #troubleSince: number | null = null;

  pass(ms: number): void {
    this.#now += ms;
  }

  begin(): void {
    this.#begun = this.#now;
    this.#unansweredSince ??= this.#now;
  }

  /** Forgets the probe that is under way. */
  cancel(): void {
    if (this.#unansweredSince === this.#begun) this.#unansweredSince = null;
    this.#begun = null;
  }

  end(outcome: Outcome): void {
    const probe = { begun: this.#begun ?? this.#now, ended: this.#now, outcome };
    const recent = this.#probes.filter(({ ended }) => this.#now - ended < LOSSY.windowMs);
    this.#probes = outcome === 'rejected' ? [] : [...recent, probe];
    this.#begun = null;
    if (outcome === 'answered' || outcome === 'rejected') this.#unansweredSince = null;
    const isSteady = this.#isSteady();
    if (outcome === 'rejected' || isSteady) this.#troubleSince = null;
    // A server that is stopped refuses connections, which is no reason to distrust the path afterwards.
    else if (outcome !== 'refused' && this.#late().includes(probe))
      this.#troubleSince ??= probe.begun;
  }

  get state(): PathState {
    const unansweredMs = this.#now - (this.#unansweredSince ?? this.#now);
    const last = this.#probes.at(-1)?.outcome;
    const isRecovering = this.#troubleSince !== null;
    const late = this.#late().filter(({ outcome }) => outcome !== 'refused');
    const lostMs = late.map(this.#delays()).reduce((sum, ms) => sum + ms, 0);
    const beginsStall = (one: Probe): boolean =>
      this.#probes[this.#probes.indexOf(one) - 1]?.outcome === 'answered';
    const isLossy =
      isRecovering && late.filter(beginsStall).length >= LOSSY.stalls && lostMs >= LOSSY.lostMs;
    if (unansweredMs >= (isLossy ? FAILING_MS : SUSPECT_MS) || last === 'refused') {
      const fault = this.#whyUnanswered();
      return { ...UNPROBED, fault, faultMs: unansweredMs, isSuspect: true, isRecovering };
    }
    return {
      fault: isLossy ? 'lossy' : null,
      faultMs: isLossy ? this.#now - (this.#troubleSince ?? this.#now) : 0,
      answers: last === 'answered',
      isSuspect: isRecovering && lostMs >= SUSPECT_MS,
      isSteady: unansweredMs < LATE_MS && this.#isSteady(),
      isRecovering,
    };
  }

  #whyUnanswered(): 'refused' | 'silent' | 'large-packets' {
    const since = this.#unansweredSince ?? this.#now;
    const failed = this.#probes.filter(({ begun }) => begun >= since);
    const outcomes = failed.flatMap(({ outcome }) => (outcome === 'answered' ? [] : outcome));
    if (outcomes.at(-1) === 'refused') return 'refused';
    const isLarge = outcomes.includes('large-packets') && !outcomes.includes('silent');
    return isLarge ? 'large-packets' : 'silent';
  }

  /** A long distance or a full queue delays all probes alike, so each is compared with the fastest. */
  #delays(): (probe: Probe) => number {
    const answered = this.#probes.filter(({ outcome }) => outcome === 'answered');
    const fastest = Math.min(...answered.map((one) => one.ended - one.begun));
    return ({ begun, ended }) =>
      ended - begun - (answered.some((other) => other.begun !== begun) ? fastest : 0);
  }

  #late(): Probe[] {
    const delayOf = this.#delays();
    return this.#probes.filter((one) => one.outcome !== 'answered' || delayOf(one) >= LATE_MS);
  }

  #isSteady(): boolean {
    const lastLate = this.#late().at(-1);
    const prompt = this.#probes.slice(lastLate ? this.#probes.indexOf(lastLate) + 1 : 0);
    return (
      prompt.length >= STEADY.probes && this.#now - (prompt[0]?.begun ?? this.#now) >= STEADY.ms
    );
  }
}
