/**
 * A fault that is confined to one machine or one link costs clients at most 15 s, and never leaves the only copy on the
 * sick machine. A fault that a move cannot cure moves the role once at most, and a load does not move it at all.
 *
 * The promise is for the shipped timeouts and for one fault at a time. In other schedules the sicknesses still strike,
 * and the other checks apply.
 */
import { isSickness } from '../fault-kinds.ts';
import type { SimNode } from '../node.ts';
import type { Schedule } from '../schedule.ts';
import type { Watched } from './watched.ts';

/** `moves away`: from the sick machine, if it leads. */
export type Expectation = 'moves away' | 'stays' | 'moves once';

const PROMISED_MS = 15_000;
const LOOK_MS = 100;
/** After a sickness, for what it has set off. */
const SETTLING_MS = 15_000;

interface Episode {
  readonly expectation: Expectation;
  readonly kind: string;
  readonly sick: SimNode;
  readonly since: number;
  /** The sick machine led at the beginning. */
  readonly led: boolean;
  /** No earlier move damps the rules. */
  readonly isFirst: boolean;
  moves: number;
}

export class Sicknesses {
  readonly #watched: Watched;
  readonly #promised: boolean;
  #episode: Episode | null = null;
  #endedAt = Number.NEGATIVE_INFINITY;
  #leader: string | null = null;
  #moves = 0;

  constructor(watched: Watched, { faults, modes }: Schedule) {
    this.#watched = watched;
    const shipped = modes.takeover === true && modes.timeouts === true && !modes.tagged;
    this.#promised = shipped && faults.every(({ kind }) => isSickness(kind));
    if (!faults.some(({ kind }) => isSickness(kind))) return;
    for (const { server } of watched.nodes) server.pace.watched = true;
    if (this.#promised) this.#look();
  }

  get standbys(): readonly string[] {
    return this.#watched.truth.sync?.standbys ?? [];
  }

  /** Returns a function that ends the sickness. Undefined: the cluster has not recovered from the last one. */
  begin(expectation: Expectation, sick: SimNode, kind: string): (() => void) | undefined {
    const { world, truth } = this.#watched;
    const since = world.scheduler.now;
    if (this.#episode !== null || since - this.#endedAt < SETTLING_MS) return undefined;
    const led = truth.leader === sick.name;
    this.#episode = { expectation, kind, sick, since, led, isFirst: this.#moves === 0, moves: 0 };
    return () => {
      this.#episode = null;
      this.#endedAt = world.scheduler.now;
    };
  }

  #look(): void {
    const { world, truth } = this.#watched;
    if (truth.leader !== null && truth.leader !== this.#leader) {
      if (this.#leader !== null) this.#moves += 1;
      if (this.#episode !== null) this.#episode.moves += 1;
      this.#leader = truth.leader;
    }
    if (this.#episode !== null) this.#judge(this.#episode);
    world.scheduler.after(LOOK_MS, () => this.#look());
  }

  #judge({ expectation, kind, sick, since, led, isFirst, moves }: Episode): void {
    const { world, nodes, truth, violate } = this.#watched;
    const mustMove = expectation === 'moves away' && led;
    if (moves > (mustMove || expectation === 'moves once' ? 1 : 0))
      violate('needless move', `${truth.leader} leads after ${moves} moves for "${kind}"`);
    if (expectation !== 'moves away' || !isFirst) return;
    if (truth.leader === sick.name && this.standbys.length === 0)
      violate('only copy', `${sick.name} continues alone in spite of "${kind}"`);
    const servedAt = Math.max(
      since,
      ...nodes.filter((node) => node !== sick).map(({ server }) => server.commits.acknowledgedAt),
    );
    if (world.scheduler.now - servedAt > PROMISED_MS)
      violate(
        'long sickness',
        `no sound member has committed for 15 s with "${kind}" on ${sick.name}`,
      );
  }
}
