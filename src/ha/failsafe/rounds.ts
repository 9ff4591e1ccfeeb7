/**
 * The leader's side of failsafe mode. After a failed renewal, the leader asks all other members in `/failsafe`
 * in parallel, in repeated rounds. Only if all agree may writes continue for one ttl from the request (rule S1).
 */

import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import { slotName } from '../../core/model/names.ts';
import { leaderRenewalMs } from '../../core/model/timing.ts';
import type { FailsafeAnswer, Peers } from '../../peers/peers.ts';
import type { LeaseKeeper } from '../lease/renewal.ts';

/** A failed round is repeated after this time at most, because the primary's deadline is approaching. */
const RETRY_MS = 1000;

export interface RoundsOptions {
  readonly clock: Clock;
  readonly peers: Pick<Peers, 'failsafe'>;
  readonly lease: Pick<LeaseKeeper, 'leadership' | 'extendByFailsafe'>;
  readonly name: string;
  readonly connUrl: string;
  readonly apiUrl: string;
  /** Read anew for each round. */
  readonly situation: () => FailsafeSituation;
  readonly log: Log;
}

export interface FailsafeSituation {
  /** Failsafe mode is on, the cluster is not paused, the deadline has not passed, and this node is healthy enough to lead. */
  readonly allowed: boolean;
  readonly ttlMs: number;
  /** The timeout of one round. */
  readonly timeoutMs: number;
  /** The members to ask, with their API URLs; null if there is no list. */
  readonly list: Readonly<Record<string, string>> | null;
  /** Positions of this node's slots, bytes. */
  readonly slots: Readonly<Record<string, number>>;
}

export class FailsafeRounds {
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
  /** The LSNs that the members reported in the last successful round. Their slots may advance to these. */
  #positions: Readonly<Record<string, number>> = {};

  constructor(options: RoundsOptions) {
    this.#options = options;
  }

  /** All members agreed in the last round, so writes continue without etcd. */
  get active(): boolean {
    return this.#stop !== null && this.#agreed;
  }

  /** True from a failed renewal until the leadership is proven again or ends. */
  get asks(): boolean {
    return this.#stop !== null;
  }

  /** Starts the rounds after a failed renewal. */
  missed(): void {
    if (this.#stop !== null) return;
    const stop = new AbortController();
    this.#stop = stop;
    this.#running = this.#run(stop.signal);
  }

  /** Stops the rounds: the leadership was proven again or has ended. */
  stopRounds(): void {
    this.#stop?.abort();
    this.#stop = null;
    this.#agreed = false;
    this.#outcomes.clear();
    this.#positions = {};
  }

  /** Stops the rounds and waits for the one in progress. */
  async end(): Promise<void> {
    this.stopRounds();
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
      this.#logOutcome(refusal);
      const everyMs = Math.min(leaderRenewalMs(ttlMs), refusal === null ? Infinity : RETRY_MS);
      await clock.wait(Math.max(0, startedAt + everyMs - clock.now()), signal);
    }
  }

  get positions(): Readonly<Record<string, number>> {
    return this.#positions;
  }

  /** Returns null if all members agreed, otherwise the reason. */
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
      slots: furthest(slots, this.#positions),
      tenure: { ttl_ms: ttlMs },
    };
    const answers = await peers.failsafe(others, body, timeoutMs);
    const refusals = answers.filter((answer) => !answer.accepted);
    if (refusals.length > 0) return refusals.map(refusalText).join('; ');
    this.#positions = positionsOf(answers);
    lease.extendByFailsafe(sentAt, leadership, ttlMs);
    return null;
  }

  #logOutcome(refusal: string | null): void {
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

/** A member's reply is a round older than its slot here, but the slot of a cascading member follows only that reply. */
function furthest(
  slots: FailsafeSituation['slots'],
  replies: FailsafeSituation['slots'],
): FailsafeSituation['slots'] {
  const ahead = Object.entries(replies).filter(([name, lsn]) => lsn > (slots[name] ?? 0));
  return { ...slots, ...Object.fromEntries(ahead) };
}
