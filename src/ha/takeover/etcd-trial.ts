/**
 * With two members, a bad link between them does not show which one is sick. Each then tries its link to etcd, and the
 * role moves only from a leader that fails this trial to a standby that passes it.
 */
import { type Clock, within } from '../../base/clock.ts';
import type { Store } from '../../store/store.ts';

/** Each lost packet costs at least 200 ms, so a lossy link cannot finish these in time. */
const REQUESTS = 10;
const LIMIT_MS = 1000;

export class EtcdTrial {
  readonly #clock: Clock;
  readonly #store: Pick<Store, 'sendLargeRequest'>;
  #running: Promise<boolean> | null = null;
  #last = { passed: true, at: Number.NEGATIVE_INFINITY };

  constructor(clock: Clock, store: Pick<Store, 'sendLargeRequest'>) {
    this.#clock = clock;
    this.#store = store;
  }

  /** Never rejects. */
  passes(): Promise<boolean> {
    this.#running ??= this.#run().then((passed) => {
      this.#last = { passed, at: this.#clock.now() };
      this.#running = null;
      return passed;
    });
    return this.#running;
  }

  /** Answers at once from a recent trial, and starts the next one if that is due. */
  hasFailed(): boolean {
    const ageMs = this.#clock.now() - this.#last.at;
    if (ageMs >= LIMIT_MS) void this.passes();
    return !this.#last.passed && ageMs < 3 * LIMIT_MS;
  }

  async #run(): Promise<boolean> {
    const until = this.#clock.now() + LIMIT_MS;
    try {
      for (let sent = 0; sent < REQUESTS; sent += 1) {
        const leftMs = Math.max(1, until - this.#clock.now());
        await within(this.#clock, leftMs, 'etcd', this.#store.sendLargeRequest(leftMs));
      }
      return true;
    } catch {
      return false;
    }
  }
}
