/** Rule S2: what only the leader may write is written by nobody else, however late a request arrives. */
import type { Watched } from './watched.ts';

const OF_THE_LEADER = ['status', 'history', 'sync', 'failsafe', 'unconfirmed'] as const;

export class GuardedWrites {
  readonly #options: Omit<Watched, 'nodes'>;

  constructor(options: Omit<Watched, 'nodes'>) {
    this.#options = options;
  }

  /** `take` is a transaction of this member. */
  during<T>(name: string, take: () => T): T {
    const { world, truth, violate } = this.#options;
    const { store } = world;
    // Else the transaction itself would find out that a lease has ended.
    store.expire();
    const former = store.peek(truth.keys.leader)?.value ?? null;
    const { revision } = store.header();
    const revisions = (): readonly number[] =>
      OF_THE_LEADER.map((key) => store.peek(truth.keys[key])?.modRevision ?? 0);
    const before = former === name ? [] : revisions();
    const result = take();
    if (former === name || store.header().revision === revision) return result;
    const leader = store.peek(truth.keys.leader)?.value ?? null;
    if (leader === name) return result;
    const written = OF_THE_LEADER[revisions().findIndex((one, index) => one !== before[index])];
    // A key that a backup has brought back is removed by whoever knows better.
    const removed = former !== null && leader === null && !truth.replaced;
    const what = removed ? `removes the key of ${former}` : written && `writes /${written}`;
    if (what) violate('unguarded write', `${name} ${what}, and does not lead`);
    return result;
  }
}
