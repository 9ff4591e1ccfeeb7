/**
 * Whether members find the WAL that they need at their leader. Nobody is away for member_slots_ttl here, so only a
 * leader that never kept it may lack it: its data directory was copied from a newer one, or it had the nofailover tag.
 * Then PostgreSQL offers no other way than another copy.
 */

import type { Machine } from '../world.ts';
import type { Watched } from './watched.ts';

export class KeptWal {
  /** Some member needs another copy, which its agent sees after five minutes (`follow.wal-gone`). */
  stranded = false;
  readonly #options: Omit<Watched, 'nodes'>;
  readonly #told = new Set<string>();

  constructor(options: Omit<Watched, 'nodes'>) {
    this.#options = options;
  }

  /** @param allowed Patroni moves slots on without a look at who still needs their WAL, and takes others away */
  lacks({ name, disk: { wal } }: Machine, { name: source, disk }: Machine, allowed: boolean): void {
    const { world, truth, violate } = this.#options;
    const text = `${name} needs the WAL from ${wal.end} on, and ${source} has it from ${disk.walFrom} on`;
    if (!this.#told.has(text)) world.witness.note(name, text);
    this.#told.add(text);
    if (source !== truth.leader) return;
    if (wal.end < disk.firstWal || allowed) this.stranded = true;
    else violate('wal gone', text);
  }
}
