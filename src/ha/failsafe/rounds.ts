/**
 * The leader's side of failsafe mode (contract 5.4): from the first renewal that fails on, all other
 * members of `/failsafe` are asked in parallel whether this node may go on. One rule: only if every one
 * of them has agreed, writes may go on for one ttl from the time of asking (rule S1).
 */

import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import { slotName } from '../../core/model/names.ts';
import { leaderRenewalMs } from '../../core/model/timing.ts';
import type { FailsafeAnswer, Peers } from '../../peers/peers.ts';
import type { LeaseKeeper } from '../lease/renewal.ts';

export interface RoundsOptions {
  readonly clock: Clock;
  readonly peers: Pick<Peers, 'failsafe'>;
  readonly lease: Pick<LeaseKeeper, 'leadership' | 'vouched'>;
  readonly name: string;
  readonly connUrl: string;
  readonly apiUrl: string;
  /** What holds at the moment of asking. */
  readonly situation: () => FailsafeSituation;
  readonly log: Log;
}

export interface FailsafeSituation {
  /** Failsafe mode is on, the cluster is not paused, and this node is healthy enough to lead. */
  readonly allowed: boolean;
  readonly ttlMs: number;
  /** For one round, ms. */
  readonly timeoutMs: number;
  /** `/failsafe` as last read; null: there was none. */
  readonly list: Readonly<Record<string, string>> | null;
  /** Positions of this node's slots, bytes. */
  readonly slots: Readonly<Record<string, number>>;
}

export class Rounds {
  readonly #options: RoundsOptions;
  #stop: AbortController | null = null;
  #running: Promise<void> = Promise.resolve();
  #agreed = false;
  readonly #outcomes = new WarnOnce((text, agreed: boolean) => {
    if (this.#options.situation().allowed)
      this.#options.log('warning', text, {
        event: agreed ? 'failsafe.active' : 'failsafe.refused',
      });
  });
  /** What the members said in the last round: their positions are what their slots may move to. */
  #positions: Readonly<Record<string, number>> = {};

  constructor(options: RoundsOptions) {
    this.#options = options;
  }

  /** Writes go on because the members have agreed, not because the store has. */
  get active(): boolean {
    return this.#stop !== null && this.#agreed;
  }

  /** Since a renewal has failed, and until one is proven. */
  get asks(): boolean {
    return this.#stop !== null;
  }

  /** A renewal has failed. */
  missed(): void {
    if (this.#stop !== null) return;
    const stop = new AbortController();
    this.#stop = stop;
    this.#running = this.#run(stop.signal);
  }

  /** The store has proven leadership again, or there is none any more. */
  over(): void {
    this.#stop?.abort();
    this.#stop = null;
    this.#agreed = false;
    this.#outcomes.clear();
    this.#positions = {};
  }

  /** Resolves when nothing is in progress any more. */
  async end(): Promise<void> {
    this.over();
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    while (!signal.aborted) {
      const startedAt = clock.now();
      const { ttlMs } = this.#options.situation();
      const refusal = await this.#round(startedAt);
      if (signal.aborted) return;
      this.#agreed = refusal === null;
      this.#tell(refusal);
      await clock.wait(Math.max(0, startedAt + leaderRenewalMs(ttlMs) - clock.now()), signal);
    }
  }

  get positions(): Readonly<Record<string, number>> {
    return this.#positions;
  }

  /** Null: all have agreed; else why not. */
  async #round(sentAt: number): Promise<string | null> {
    const { peers, lease, name, connUrl, apiUrl } = this.#options;
    const { allowed, ttlMs, timeoutMs, list, slots } = this.#options.situation();
    const { leadership } = lease;
    if (!allowed || leadership === null) return 'failsafe mode does not apply';
    if (list === null || list[name] === undefined) return `${name} is not in /failsafe`;
    const others = Object.entries(list)
      .filter(([other]) => other !== name)
      .map(([other, url]) => ({ name: other, apiUrl: url }));
    const body = {
      name,
      conn_url: connUrl,
      api_url: apiUrl,
      slots: { ...slots, ...this.#positions },
      tenure: { ttl_ms: ttlMs },
    };
    const answers = await peers.failsafe(others, body, timeoutMs);
    const refusals = answers.filter((answer) => !answer.accepted);
    if (refusals.length > 0) return refusals.map(refusalText).join('; ');
    this.#positions = positionsOf(answers);
    lease.vouched(sentAt, leadership, ttlMs);
    return null;
  }

  #tell(refusal: string | null): void {
    const text =
      refusal === null
        ? 'etcd is unreachable; continuing as the leader in failsafe mode: all members have agreed (continue to run as a leader because failsafe mode is enabled and all members are accessible)'
        : `etcd is unreachable, and failsafe mode cannot keep this member the leader: ${refusal}`;
    this.#outcomes.seeOnly(text, refusal === null);
  }
}

function refusalText({ name, why }: FailsafeAnswer): string {
  return `${name} has not agreed: ${why}`;
}

function positionsOf(answers: readonly FailsafeAnswer[]): Readonly<Record<string, number>> {
  return Object.fromEntries(
    answers.flatMap(({ name, position }) =>
      position === null ? [] : [[slotName(name), position] as const],
    ),
  );
}
