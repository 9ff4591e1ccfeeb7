/** Follows up the signs of damage on this member: errors in the log, shortened files, checksum failures, and a backup that was found damaged. */
import { messageOf } from '../../base/errors.ts';
import { SingleFlight } from '../../base/single-flight.ts';
import type { Place } from '../../core/model/damage.ts';
import { compareFileSizes } from '../../postgres/damage/file-sizes.ts';
import type { Hints } from '../../postgres/damage/log-lines.ts';
import { LogReader } from '../../postgres/damage/log-reader.ts';
import type { LocalPostgres } from '../../postgres/local.ts';
import type { BackupStatus } from '../../protocol/backup-status.ts';
import type { OwnData } from './own-data.ts';

/** Anybody can write such errors into the log, so the reads that they cause are limited. */
const MOST_PLACES = 20;
const WHOLE_FILE_EVERY_MS = 60_000;
const SCAN_EVERY_MS = 3_600_000;

export class Signs {
  readonly #postgres: LocalPostgres;
  readonly #own: OwnData;
  readonly #check: (places: readonly Place[]) => Promise<unknown>;
  readonly #log: SingleFlight<void>;
  readonly #sizes: SingleFlight<number>;
  /** By file, in monotonic ms. */
  readonly #wholeFileAt = new Map<string, number>();
  #scanAt = Number.NEGATIVE_INFINITY;

  /** @param check records the places that are damaged, and rejects if it cannot tell */
  constructor(
    postgres: LocalPostgres,
    own: OwnData,
    check: (places: readonly Place[]) => Promise<unknown>,
    signal: AbortSignal,
  ) {
    this.#postgres = postgres;
    this.#own = own;
    this.#check = async (places) => {
      await check(places).catch((error: unknown) => {
        // While the server is down, the hints wait for its return. Otherwise one of them could hold up all later ones.
        if (signal.aborted || postgres.parts.postmaster.current() === null) throw error;
        this.#suspect(`a sign of damage could not be checked (${messageOf(error)})`);
      });
    };
    const reader = new LogReader(postgres.parts.places);
    this.#log = new SingleFlight(() => reader.read((hints) => this.#followUp(hints)));
    this.#sizes = new SingleFlight(() => this.#compareSizes(signal));
  }

  readLog(): Promise<void> {
    return this.#log.run();
  }

  async #followUp({ places, isVague }: Hints): Promise<void> {
    const now = this.#postgres.parts.clock.now();
    for (const [file, at] of this.#wholeFileAt)
      if (now - at >= WHOLE_FILE_EVERY_MS) this.#wholeFileAt.delete(file);
    const due = places.filter(({ file, block }) => block !== null || !this.#wholeFileAt.has(file));
    const chosen = due.slice(-MOST_PLACES);
    if (isVague || due.length > chosen.length)
      this.#suspect('PostgreSQL has logged errors of damaged data');
    // A page is read at once, and a whole file may take minutes.
    for (const isWhole of [false, true]) {
      const some = chosen.filter(({ block }) => (block === null) === isWhole);
      if (some.length > 0) await this.#check(some);
    }
    for (const { file, block } of chosen) if (block === null) this.#wholeFileAt.set(file, now);
  }

  /** @returns how long the comparison took in ms, without the check of its hints */
  compareSizes(): Promise<number> {
    return this.#sizes.run();
  }

  async #compareSizes(signal: AbortSignal): Promise<number> {
    const { parts } = this.#postgres;
    const began = parts.clock.now();
    let ended = began;
    const followUp = async ({ places, isVague }: Hints): Promise<void> => {
      ended = parts.clock.now();
      if (isVague) this.#suspect('many files have become shorter');
      if (places.length > 0) await this.#check(places);
    };
    await compareFileSizes(parts, followUp, signal);
    return ended - began;
  }

  #suspect(why: string): void {
    const now = this.#postgres.parts.clock.now();
    if (now - this.#scanAt < SCAN_EVERY_MS) return;
    this.#scanAt = now;
    this.#own.suspect({ pace: 'limited', why });
  }

  /** The counter names no page, but it also works where the log goes to syslog, or PostgreSQL was started by hand. */
  async readChecksumFailures(): Promise<void> {
    // The status reports a server that does not answer.
    const lastFailure = await this.#postgres.statistics.lastChecksumFailure().catch(() => null);
    if (lastFailure === null || lastFailure === this.#own.record.lastFailure) return;
    // Queries are failing, which harms clients more than a scan at full speed.
    const why = `PostgreSQL has counted a checksum failure at ${lastFailure}`;
    this.#own.suspect({ pace: 'full', why }, { lastFailure });
  }

  seeBackups(name: string, status: BackupStatus | undefined): void {
    const lastBackup = [status, status?.second]
      .flatMap((repository) => repository?.recovery?.faults ?? [])
      .flatMap(({ kind, backup }) =>
        kind === 'damaged-backup' && backup?.member === name ? backup.label : [],
      )
      .toSorted()
      .at(-1);
    if (lastBackup === undefined || lastBackup === this.#own.record.lastBackup) return;
    const why = `backup ${lastBackup}, which was taken on this member, is damaged`;
    this.#own.suspect({ pace: 'full', why }, { lastBackup });
  }
}
