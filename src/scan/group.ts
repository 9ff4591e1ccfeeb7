/** The copies that take part in a comparison. One that fails or falls behind leaves the group, and the scan goes on. */
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { pollUntil } from '../base/wait.ts';
import type { CopyState } from '../protocol/scan.ts';
import type { Copy, LocalCopy } from './copy.ts';

const POLL_MS = 250;

export interface Patience {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** How long a standby may take to replay a checkpoint. */
  readonly waitMs: number;
}

/** Returns the copy's state once it has flushed the changes up to `through`, or when the time is up. */
export function awaitFlush(copy: Copy, through: number, patience: Patience): Promise<CopyState> {
  const { clock, signal, waitMs: limitMs } = patience;
  let reached = -1;
  return pollUntil(
    clock,
    { limitMs, everyMs: Math.max(POLL_MS, limitMs / 240), signal },
    async (onProgress) => {
      const state = await copy.flush(through);
      // A restartpoint at an earlier checkpoint may have taken all the time.
      if (state.flushed > reached) onProgress();
      reached = state.flushed;
      return state;
    },
    ({ flushed }) => flushed >= through,
  );
}

/** A standby reports the end of its last whole record, and may be in the middle of applying the next. */
export const beyond = ({ isPrimary, position }: CopyState): number =>
  isPrimary ? position : position + 1;

export class Group<Peer extends Copy = Copy> {
  readonly own: LocalCopy;
  /** By member: why it is not compared. */
  readonly left = new Map<string, string>();
  /** Every copy has flushed the changes up to this LSN. */
  horizon = 0;
  /** The primary among the peers. A standby needs its checkpoints even if the two are not compared. */
  primary: Peer | undefined;
  #peers: readonly Peer[];

  constructor(own: LocalCopy, peers: readonly Peer[]) {
    this.own = own;
    this.#peers = peers;
  }

  get peers(): readonly Peer[] {
    return this.#peers;
  }

  /** Asks all peers at once, and returns the answers of those that remain. */
  async ask<T>(question: (peer: Peer) => Promise<T>): Promise<Map<Peer, T>> {
    const answers = new Map<Peer, T>();
    await Promise.all(
      this.#peers.map((peer) =>
        question(peer).then(
          (answer) => answers.set(peer, answer),
          (error: unknown) => this.#drop(peer, messageOf(error)),
        ),
      ),
    );
    return answers;
  }

  /**
   * Brings the files of all copies up to one point of one history.
   * @param point `now` needs a checkpoint on the primary, and `last-checkpoint` only restartpoints on the standbys.
   * With `as-they-are`, nothing is flushed.
   * @throws Error this member's own server does not answer
   */
  async align(point: 'now' | 'last-checkpoint' | 'as-they-are', patience: Patience): Promise<void> {
    const [own, peers] = await Promise.all([this.own.flush(0), this.ask((peer) => peer.flush(0))]);
    for (const [peer, { systemIdentifier }] of peers)
      if (systemIdentifier !== own.systemIdentifier) this.#drop(peer, 'it has other data');
    const states = [own, ...this.#peers.flatMap((peer) => peers.get(peer) ?? [])];
    this.primary = this.#peers.find((peer) => peers.get(peer)?.isPrimary);
    const primaries = states.filter(({ isPrimary }) => isPrimary);
    if (primaries.length > 1) this.#dropAll('two members are primaries');
    const leading = primaries.length > 0 ? primaries : states;
    const through = {
      now: Math.max(...leading.map(beyond)),
      'last-checkpoint': Math.max(...leading.map(({ flushed }) => flushed)),
      'as-they-are': 0,
    }[point];
    if (through > 0) {
      // The time that the standbys have begins after the primary's checkpoint, which can take minutes.
      if (own.isPrimary) await this.own.flush(through);
      else await this.ask(async (peer) => peer === this.primary && (await peer.flush(through)));
      return await this.#flush(through, patience);
    }
    this.horizon = Math.min(...states.map(({ flushed }) => flushed));
  }

  async #flush(through: number, patience: Patience): Promise<void> {
    const [own, peers] = await Promise.all([
      awaitFlush(this.own, through, patience),
      this.ask((peer) => awaitFlush(peer, through, patience)),
    ]);
    patience.signal.throwIfAborted();
    if (own.flushed < through) this.#dropAll(`${this.own.name} did not reach a common checkpoint`);
    this.horizon = own.flushed;
    for (const [peer, { flushed, timeline }] of peers) {
      if (flushed < through) this.#drop(peer, 'it did not reach a common checkpoint');
      else if (timeline !== own.timeline) this.#drop(peer, 'it is on another timeline');
      else this.horizon = Math.min(this.horizon, flushed);
    }
  }

  #drop(peer: Peer, why: string): void {
    if (this.#peers.includes(peer)) this.left.set(peer.name, why);
    this.#peers = this.#peers.filter((one) => one !== peer);
  }

  #dropAll(why: string): void {
    for (const peer of this.#peers) this.#drop(peer, why);
  }
}
