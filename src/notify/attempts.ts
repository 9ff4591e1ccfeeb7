/** One receiver's failures on this member, and when to try it again. */

import { ExponentialBackoff, halfJitterGenerator, type IBackoff } from 'cockatiel';
import type { Clock } from '../base/clock.ts';
import { scaled } from '../base/time-scale.ts';
import type { Entry } from './journal.ts';
import type { Outcome } from './transport.ts';

/** Failures that have lasted this long are a finding. */
const LASTING_MS = scaled(30_000);
/** After this many refusals, a message lets the others pass. */
const REFUSALS = 5;
/** Another member that should send may be unable to reach this one, and so never learn of the message. */
const LONGEST_DEFERRAL_MS = scaled(90_000);
const DEFERRAL_MS = 2000;
const BACKOFF = new ExponentialBackoff({
  generator: halfJitterGenerator,
  initialDelay: 1000,
  maxDelay: scaled(30_000),
});

export class Attempts {
  readonly #clock: Clock;
  #failure: { text: string; since: number; at: number; backoff: IBackoff<unknown> } | null = null;
  #refusals = new Map<string, number>();
  #deferred: { readonly id: string; readonly since: number } | null = null;
  #dueAt = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isDue(): boolean {
    return this.#clock.now() >= this.#dueAt;
  }

  get failure(): string | null {
    return this.#failure?.text ?? null;
  }

  get lastingFailure(): string | null {
    const failure = this.#failure;
    return failure && failure.at - failure.since >= LASTING_MS ? failure.text : null;
  }

  /** The oldest entry that is the first of its topic. */
  next(pending: readonly Entry[]): Entry | undefined {
    const refusals = ({ message }: Entry): number => this.#refusals.get(message.id) ?? 0;
    this.#refusals = new Map(pending.map((entry) => [entry.message.id, refusals(entry)]));
    const turn = (entry: Entry): number => Math.floor(refusals(entry) / REFUSALS);
    return pending
      .filter(({ key, sequence }) => !pending.some((e) => e.key === key && e.sequence < sequence))
      .sort((a, b) => turn(a) - turn(b))[0];
  }

  record({ ok, text, refused }: Outcome, id = ''): void {
    const at = this.#clock.now();
    const backoff = this.#failure?.backoff.next(undefined) ?? BACKOFF.next();
    this.#failure = ok ? null : { text, at, backoff, since: this.#failure?.since ?? at };
    this.wait(ok ? 0 : backoff.duration);
    if (refused) this.#refusals.set(id, (this.#refusals.get(id) ?? 0) + 1);
  }

  /** Leaves the message to another member. False: that member has had enough time. */
  defer(id: string): boolean {
    const now = this.#clock.now();
    if (this.#deferred?.id !== id) this.#deferred = { id, since: now };
    this.wait(DEFERRAL_MS);
    return now - this.#deferred.since < LONGEST_DEFERRAL_MS;
  }

  wait(ms: number): void {
    this.#dueAt = this.#clock.now() + ms;
  }

  reset(): void {
    this.#failure = null;
    this.#dueAt = 0;
  }
}
