/** Collects what a scan finds, in bounded memory. */
import type { DamagedPlace } from '../core/model/damage.ts';
import type { Page, ScanResult } from '../protocol/scan.ts';

const KEPT_PLACES = 200;
const KEPT_RANGES = 20;
const KEPT_FAILURES = 3;

export class Findings {
  readonly damaged: DamagedPlace[] = [];
  /** By member: the pages in which it is wrong. */
  readonly elsewhere = new Map<string, Page[]>();
  readonly failures: string[] = [];
  /** At most one for each file, from its first busy page to its last. */
  readonly busyRanges = new Map<string, { from: number; to: number }>();
  busyPages = 0;
  bytes = 0;
  #unlisted = 0;
  readonly #onDamage: (places: readonly DamagedPlace[]) => void;

  constructor(onDamage: (places: readonly DamagedPlace[]) => void = () => undefined) {
    this.#onDamage = onDamage;
  }

  /** @param unlisted how many more places of the same kind were seen */
  addDamage(places: readonly DamagedPlace[], unlisted = 0): void {
    const before = this.damaged.length;
    this.#unlisted += unlisted;
    for (const place of places) {
      if (this.damaged.some(({ file, block }) => file === place.file && block === place.block))
        continue;
      if (this.damaged.length < KEPT_PLACES) this.damaged.push(place);
      else this.#unlisted += 1;
    }
    if (this.damaged.length > before) this.#onDamage(this.damaged.slice(before));
  }

  addBusy(file: string, block: number): void {
    this.busyPages += 1;
    const range = this.busyRanges.get(file);
    if (range !== undefined) range.to = Math.max(range.to, block);
    else if (this.busyRanges.size < KEPT_RANGES)
      this.busyRanges.set(file, { from: block, to: block });
  }

  /** Records something that the scan could not tell. */
  fail(why: string): void {
    if (this.failures.length < KEPT_FAILURES && !this.failures.includes(why))
      this.failures.push(why);
  }

  get summary(): Pick<ScanResult, 'outcome' | 'why' | 'damaged' | 'damagedCount'> {
    const { damaged, failures } = this;
    const otherwise = failures.length > 0 ? 'failed' : 'passed';
    return {
      outcome: damaged.length > 0 ? 'damaged' : otherwise,
      ...(failures.length > 0 && { why: failures.join('; ') }),
      damaged,
      damagedCount: damaged.length + this.#unlisted,
    };
  }
}
