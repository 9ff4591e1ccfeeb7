/** Who reaches whom, and how late. Each direction of a link is cut for itself. */
import type { Random } from './random.ts';
import type { Scheduler } from './scheduler.ts';

/** What is wrong with one direction of a link that is not cut. */
export interface LinkSickness {
  /** The share of the packets that are lost. */
  readonly loss?: number;
  readonly dropsLarge?: true;
  readonly blocksPostgres?: true;
}

const SOUND: LinkSickness = {};
/** TCP repeats a lost packet after this time, and doubles it for each further loss, up to the limit. */
const REPEAT_MS = { first: 200, most: 6400 };

export class Network {
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  /** `from>to`: how many faults cut it. */
  readonly #cuts = new Map<string, number>();
  /** When a cut last began or ended, by `from>to`. */
  readonly #changed = new Map<string, number>();
  readonly #sicknesses = new Map<string, LinkSickness>();
  readonly #onHeal: (() => void)[] = [];

  constructor(scheduler: Scheduler, random: Random) {
    this.#scheduler = scheduler;
    this.#random = random;
  }

  cut(from: string, to: string): void {
    const link = `${from}>${to}`;
    this.#cuts.set(link, (this.#cuts.get(link) ?? 0) + 1);
    this.#changed.set(link, this.#scheduler.now);
  }

  heal(from: string, to: string): void {
    const link = `${from}>${to}`;
    const left = (this.#cuts.get(link) ?? 0) - 1;
    this.#changed.set(link, this.#scheduler.now);
    if (left > 0) this.#cuts.set(link, left);
    else this.#cuts.delete(link);
    if (left === 0) for (const tell of this.#onHeal) tell();
  }

  /** Null ends the sickness. */
  sicken(from: string, to: string, sickness: LinkSickness | null): void {
    const link = `${from}>${to}`;
    this.#changed.set(link, this.#scheduler.now);
    if (sickness === null) this.#sicknesses.delete(link);
    else this.#sicknesses.set(link, sickness);
  }

  sickness(from: string, to: string): LinkSickness {
    return this.#sicknesses.size === 0 ? SOUND : (this.#sicknesses.get(`${from}>${to}`) ?? SOUND);
  }

  isSick(one: string, other: string): boolean {
    return this.sickness(one, other) !== SOUND || this.sickness(other, one) !== SOUND;
  }

  /** Whether PostgreSQL's connections, which need large packets, can work at all. */
  carriesWal(from: string, to: string): boolean {
    const { dropsLarge, blocksPostgres } = this.sickness(from, to);
    return !dropsLarge && !blocksPostgres;
  }

  /** How long TCP takes to repeat the lost packets of one message, ms. */
  repeatsMs(from: string, to: string): number {
    const { loss } = this.sickness(from, to);
    let total = 0;
    for (let ms = REPEAT_MS.first; loss && this.#random.chance(loss); ms *= 2)
      total += Math.min(ms, REPEAT_MS.most);
    return total;
  }

  onHeal(tell: () => void): void {
    this.#onHeal.push(tell);
  }

  open(from: string, to: string): boolean {
    return this.#cuts.size === 0 || !this.#cuts.has(`${from}>${to}`);
  }

  /** Both ways, as a connection needs it. */
  connected(one: string, other: string): boolean {
    return this.open(one, other) && this.open(other, one);
  }

  /** Connected, and nothing has changed about it for `ms`. */
  connectedFor(one: string, other: string, ms: number): boolean {
    const isSound = this.connected(one, other) && !this.isSick(one, other);
    return isSound && this.#scheduler.now - this.changedAt(one, other) >= ms;
  }

  /** When a cut or a sickness between them last began or ended. */
  changedAt(one: string, other: string): number {
    return Math.max(
      this.#changed.get(`${one}>${other}`) ?? Number.NEGATIVE_INFINITY,
      this.#changed.get(`${other}>${one}`) ?? Number.NEGATIVE_INFINITY,
    );
  }

  /** One way, ms. */
  latency(): number {
    return this.#random.between(0.2, 3);
  }

  /** Arrives later, or never. */
  send(from: string, to: string, arrive: () => void): void {
    if (!this.open(from, to)) return;
    this.#scheduler.after(this.latency() + this.repeatsMs(from, to), arrive);
  }
}
