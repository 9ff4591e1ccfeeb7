/**
 * The time between a disk's filling up and the refusal of writes. A sort or an index build gives its space back when its
 * session ends, so those sessions end first, and the others work on the released reserve.
 */
import type { Clock } from '../base/clock.ts';

const MB = 1024 ** 2;
const MOST_SEARCHES = 3;
const SEARCH_MS = 10_000;
/** Once the whole reserve is released. */
const URGENT_SEARCH_MS = 1000;
/** How long the room may stand still, and how much of it others may use. */
const PATIENCE = {
  /** Deleting large files takes a while, and a new WAL segment takes 16 MB at once. */
  afterEnding: { ms: 5000, bytes: 24 * MB },
  /** A statement that has failed by itself may be deleting its files. Further growth would use up the standbys' reserves. */
  otherwise: { ms: 5000, bytes: MB },
};

export class Grace {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #endSessions: () => Promise<boolean>;
  #searches = 0;
  #isSearching = false;
  #hasEnded = false;
  #since = 0;
  #mostRoom = 0;

  /** @param endSessions resolves to whether it ended any, and never rejects */
  constructor(clock: Pick<Clock, 'now'>, endSessions: () => Promise<boolean>) {
    this.#clock = clock;
    this.#endSessions = endSessions;
  }

  /**
   * Takes each measurement that still calls for a refusal.
   * @param roomBytes negative while space is lacking
   * @param isSpent nothing is left of the reserve
   */
  isOver(roomBytes: number, isSpent: boolean): boolean {
    const now = this.#clock.now();
    if (this.#isSearching) return now - this.#since >= (isSpent ? URGENT_SEARCH_MS : SEARCH_MS);
    if (this.#searches > 0) {
      const { ms, bytes } = this.#hasEnded ? PATIENCE.afterEnding : PATIENCE.otherwise;
      if (roomBytes > this.#mostRoom + MB) [this.#mostRoom, this.#since] = [roomBytes, now];
      if (now - this.#since < ms && roomBytes >= this.#mostRoom - bytes) return false;
      if (!this.#hasEnded || this.#searches === MOST_SEARCHES) return true;
    }
    this.#searches++;
    // A session keeps writing during the search, until it is ended or fails, so only later measurements count.
    [this.#isSearching, this.#since, this.#mostRoom] = [true, now, Number.NEGATIVE_INFINITY];
    void this.#endSessions().then((hasEnded) => {
      [this.#isSearching, this.#hasEnded, this.#since] = [false, hasEnded, this.#clock.now()];
    });
    return false;
  }
}
