/**
 * Starts the weekly scan. The week is counted in the time that the daemon has run, and never by the wall clock, so a
 * wrong clock neither starts a scan nor puts one off.
 */
import { z } from 'zod';
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { readJson, writeJson } from '../base/json-file.ts';
import type { Log } from '../base/log/log.ts';
import type { ScanHistory } from '../protocol/damage.ts';
import type { ScanResult } from '../protocol/scan.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const WEEK_MS = 7 * DAY_MS;
/** The record is saved at this interval, so a restart loses no more of the week. */
const TICK_MS = 600_000;
/** How often a running scan looks for work that it must give way to. */
const WATCH_MS = 5000;

const recordSchema = () =>
  z.object({
    /** Since the last scan that passed or found damage. */
    sinceScanMs: z.number().nonnegative(),
    /** The scans that have failed since then. */
    failures: z.int().nonnegative(),
    sinceFailureMs: z.number().nonnegative(),
    why: z.string().optional(),
  });
export type ScanRecord = z.infer<ReturnType<typeof recordSchema>>;

/** A new member has its first scan after a day. */
const FIRST: ScanRecord = { sinceScanMs: WEEK_MS - DAY_MS, failures: 0, sinceFailureMs: 0 };

/** @param rank the member's place among the sorted names. It keeps members apart that were last scanned together. */
export function isDue(
  { sinceScanMs, failures, sinceFailureMs }: ScanRecord,
  rank: number,
): boolean {
  const retryMs = failures === 0 ? 0 : Math.min(DAY_MS, HOUR_MS * 2 ** (failures - 1));
  return sinceScanMs >= WEEK_MS - (rank % 12) * HOUR_MS && sinceFailureMs >= retryMs;
}

export interface ScheduleOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly path: string;
  readonly rank: () => number;
  /** False during an upgrade, a restore or a clone. A running scan is then cancelled. */
  readonly mayScan: () => boolean;
  /** Must pass its result to {@link ScanSchedule.note}. */
  readonly scan: (signal: AbortSignal) => Promise<unknown>;
}

export class ScanSchedule {
  readonly #options: ScheduleOptions;
  #record = FIRST;
  /** When the times of the record were right. */
  #recordedAt: number;
  #hasResult = false;
  #servedAt = Number.NEGATIVE_INFINITY;

  constructor(options: ScheduleOptions) {
    this.#options = options;
    this.#recordedAt = options.clock.now();
  }

  get history(): ScanHistory {
    const { sinceScanMs, failures, why } = this.#current();
    const overdueMs = Math.max(0, sinceScanMs - WEEK_MS);
    return { overdueSeconds: Math.round(overdueMs / 1000), failures, why };
  }

  /** Every scan reads all members, so this one waits while it serves another's. */
  servesAnother(): void {
    this.#servedAt = this.#options.clock.now();
  }

  /** A scan on request counts as well. */
  async note({ outcome, why }: ScanResult): Promise<void> {
    const before = this.#current();
    this.#hasResult = true;
    this.#record =
      outcome === 'failed'
        ? { ...before, failures: before.failures + 1, sinceFailureMs: 0, why }
        : { sinceScanMs: 0, failures: 0, sinceFailureMs: 0 };
    await this.#save();
  }

  /** Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, path, rank, mayScan } = this.#options;
    const stored = await readJson(path, recordSchema(), 'ignore').catch(() => null);
    if (stored !== null && !this.#hasResult) this.#record = stored;
    for (;;) {
      await clock.wait(TICK_MS, signal);
      if (signal.aborted) return;
      await this.#save();
      const isFree = clock.now() - this.#servedAt > TICK_MS && mayScan();
      if (isFree && isDue(this.#current(), rank())) await this.#scan(signal);
    }
  }

  async #scan(closed: AbortSignal): Promise<void> {
    const { clock, mayScan, scan } = this.#options;
    const ended = new AbortController();
    const signal = AbortSignal.any([closed, ended.signal]);
    const scanning = scan(signal).finally(() => ended.abort());
    while (!signal.aborted && mayScan()) await clock.wait(WATCH_MS, signal);
    ended.abort();
    await scanning;
  }

  #current(): ScanRecord {
    const now = this.#options.clock.now();
    const passedMs = now - this.#recordedAt;
    const { sinceScanMs, sinceFailureMs } = this.#record;
    this.#recordedAt = now;
    this.#record = {
      ...this.#record,
      sinceScanMs: sinceScanMs + passedMs,
      sinceFailureMs: sinceFailureMs + passedMs,
    };
    return this.#record;
  }

  async #save(): Promise<void> {
    const { log, path } = this.#options;
    await writeJson(path, this.#current()).catch((error: unknown) =>
      log('warning', `cannot save the time of the last scan: ${messageOf(error)}`),
    );
  }
}
