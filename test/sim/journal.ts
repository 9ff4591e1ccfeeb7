/**
 * The agent's journal on a simulated disk, as NodeStateFile keeps it: one write after the other, and what is not on the disk
 * is not in the record. A daemon that is killed meanwhile leaves what was there before.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Clock } from '../../src/base/clock.ts';
import { CombinedChanges } from '../../src/base/combined-changes.ts';
import type { NodeRecord } from '../../src/core/model/node-record.ts';
import type { NodeState } from '../../src/state/state.ts';
import type { SavedSync } from '../../src/store/reset/restored.ts';
import type { Disk } from './postgres/disk.ts';
import type { Random } from './random.ts';

/** For a record to be on the disk, ms. */
const WRITE_MS: readonly [number, number] = [0.5, 3];

type Recorded = NodeRecord;
type Asked = NonNullable<Recorded['promotionAsked']>;

export interface JournalOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly chance: Random;
  /** Of this member. */
  readonly name: string;
  /** Which start of the machine this is. */
  readonly boot: string;
  /** What this node wrote to `/sync` last. */
  readonly sync: Pick<SavedSync, 'keep'>;
}

export class SimNodeState implements NodeState {
  readonly #options: JournalOptions;
  readonly boot: string;
  readonly #changes = new CombinedChanges<Recorded>(
    () => this.node,
    (node) => this.#save(node),
  );

  constructor(options: JournalOptions) {
    this.#options = options;
    this.boot = options.boot;
  }

  get node(): Recorded {
    return this.#options.disk.journal;
  }

  promoting(timeline: number, postmaster?: Recorded['promotionAsked']): Promise<void> {
    return this.#change((node) => {
      const { promotedHere, promotedAs, promotionAsked: before } = node;
      const same = postmaster == null || isDeepStrictEqual(postmaster, before);
      if (same && promotedHere.at(-1) === timeline) return node;
      const others = promotedHere.filter((known) => known !== timeline);
      return {
        ...node,
        promotedHere: [...others, timeline],
        promotedAs: { ...promotedAs, [timeline]: this.#options.name },
        promotionAsked: same ? before : postmaster,
      };
    });
  }

  promotionNotRequested(timeline: number): Promise<void> {
    return this.#change((node) => ({
      ...node,
      promotedHere: node.promotedHere.filter((known) => known !== timeline),
      promotionAsked: null,
    }));
  }

  promoted({ pid, startTicks }: Asked): Promise<void> {
    return this.#change((node) => {
      const { promotionAsked: asked } = node;
      const same = asked?.pid === pid && asked.startTicks === startTicks;
      return same ? { ...node, promotionAsked: null } : node;
    });
  }

  recordLease(leaseId: string | null): Promise<void> {
    const leaseBoot = this.boot;
    return this.#change((node) =>
      node.leaseId === leaseId && !node.nextLeaseId
        ? node
        : { ...node, leaseId, nextLeaseId: null, leaseBoot },
    );
  }

  recordLeaseMove(from: string | null, to: string): Promise<void> {
    const leaseBoot = this.boot;
    return this.#change((node) => ({ ...node, leaseId: from, nextLeaseId: to, leaseBoot }));
  }

  forgetPromotions(): Promise<void> {
    this.#options.sync.keep(null);
    return this.#change((node) =>
      node.promotedHere.length === 0 ? node : { ...node, promotedHere: [] },
    );
  }

  recordTimelineOwner(elected: Parameters<NodeState['recordTimelineOwner']>[0]): Promise<void> {
    return this.#change((node) => ({ ...node, ...elected }));
  }

  recordSuccessor(succeeded: Parameters<NodeState['recordSuccessor']>[0]): Promise<void> {
    return this.#change((node) =>
      isDeepStrictEqual(node.succeeded ?? null, succeeded) ? node : { ...node, succeeded },
    );
  }

  recordFailsafePromise(promise: Recorded['promise']): Promise<void> {
    return this.#change((node) => ({ ...node, promise }));
  }

  #change(change: (node: Recorded) => Recorded): Promise<void> {
    return this.#changes.make(change);
  }

  async #save(node: Recorded): Promise<void> {
    const { disk, clock, chance } = this.#options;
    if (node === disk.journal) return;
    await clock.wait(chance.between(...WRITE_MS));
    disk.journal = node;
  }
}
