/**
 * Decides when the sizes of the files are compared, and keeps a former primary's clients out until that has happened.
 *
 * A primary with a short table overwrites the lost rows on every standby with its next insert. So if a file has become
 * shorter while the daemon was down, the member says so in its key, and its client gate stays closed. That lasts until
 * the comparison with a standby has found the file sound, or the switchover has had its time.
 */
import type { Background } from '../../base/background.ts';
import { within } from '../../base/clock.ts';
import type { SqlFacts } from '../../core/model/model.ts';
import { hasShortenedFiles, storeFileSizes } from '../../postgres/damage/file-sizes.ts';
import type { Parts } from '../../postgres/parts.ts';
import type { Snapshot } from '../../status/status.ts';

const EVERY_MS = 30_000;
/** With very many files, the pause is this many times the duration of the listing. */
const PAUSE_FACTOR = 50;
/** The longest time for which clients wait, from the first moment at which a standby could be asked. */
const HOLD_MS = 20_000;
/** For the listing at the daemon's exit. */
const EXIT_MS = 5000;

export class SizeRounds {
  readonly #parts: Parts;
  readonly #background: Background;
  readonly #compare: () => Promise<number>;
  #pauseMs = EVERY_MS;
  #holdsUntil = Number.NEGATIVE_INFINITY;

  /** @param compare follows up the shortened files, and returns how long their listing took in ms */
  constructor(parts: Parts, background: Background, compare: () => Promise<number>) {
    this.#parts = parts;
    this.#background = background;
    this.#compare = compare;
  }

  get holdsClients(): boolean {
    return this.#parts.clock.now() < this.#holdsUntil;
  }

  /** At the daemon's start, beside that of PostgreSQL. Never rejects: an unusable data directory is reported elsewhere. */
  async lookAtStart(signal: AbortSignal): Promise<void> {
    const isShort = await hasShortenedFiles(this.#parts, signal).catch(() => false);
    if (isShort) this.#holdsUntil = Number.POSITIVE_INFINITY;
  }

  /** @param isDamaged read after the comparison */
  round(now: Snapshot, sql: SqlFacts, isDamaged: () => boolean): void {
    if (!canCompare(now, sql)) return;
    this.#holdsUntil = Math.min(this.#holdsUntil, now.now + HOLD_MS);
    // Files may have been cut short while the server was down, so each new postmaster has them compared at once.
    const name = `compare the files of the server of ${sql.postmasterStartTime}`;
    this.#background.start(name, this.#pauseMs, async () => {
      this.#pauseMs = Math.max(EVERY_MS, PAUSE_FACTOR * (await this.#compare()));
      if (!isDamaged()) this.#holdsUntil = Number.NEGATIVE_INFINITY;
    });
  }

  /** Once PostgreSQL has stopped, so that the next start knows the sizes of the newest tables too. Never rejects. */
  async storeAtExit(): Promise<void> {
    if (this.#parts.postmaster.current() !== null) return;
    const stored = storeFileSizes(this.#parts, AbortSignal.timeout(EXIT_MS));
    // On a hung disk, even a killed process does not end.
    await within(this.#parts.clock, EXIT_MS, 'the sizes', stored).catch(() => undefined);
  }
}

/** A comparison while no other member runs would find nothing, and would use up the hints. */
function canCompare({ cluster, postgres }: Snapshot, sql: SqlFacts): boolean {
  if (sql.inRecovery) return sql.walReceiver?.status === 'streaming';
  if (sql.walSenders.some(({ state }) => state === 'streaming')) return true;
  return cluster?.members.length === 1 && postgres?.doorShut !== true;
}
