/**
 * Measures how fast this machine flushes and gets a processor, and tells a sick machine from a busy one.
 *
 * Overload makes both slow too, and would follow the role to the next machine (rule S11). The difference is the work that
 * gets done meanwhile. A busy disk completes many requests, and a busy PostgreSQL uses much processor time. A slow
 * measurement therefore counts only while that work is small.
 */
import type { Clock } from '../../base/clock.ts';
import type { Pace } from '../../core/model/degradation.ts';
import type { Flush } from './wal-flush.ts';

const SLOW_FLUSH_MS = 100;
/** A slow flush takes this many times as long as a request that needs no disk, or else the daemon itself is slow. */
const TIMES_WITHOUT_DISK = 10;
/** Per second. Even a single spinning disk completes more of either when it is saturated. */
const BUSY_DISK = { requests: 60, bytes: 8 * 1024 * 1024 };
/** A standby reports the worst of so many measurements, so that a lucky one does not make it seem better. */
const KEPT = 3;

/** The share of its time that a starved daemon spends waiting for a processor. */
const STARVED_SHARE = 0.4;
/**
 * It also waits at least this many times as long as it runs. The share alone would accuse a daemon that has much to do
 * on a host where every process waits a little: such a daemon waits up to ten times as long as it runs, and so
 * would its successor. With 5 % of a core for the whole machine, the ratio is about a hundred.
 */
const STARVED_WAIT_RATIO = 20;
const BUSY_CORES = 0.25;
const CPU_SAMPLE_MS = 900;

/** Counters that only grow. */
export interface Counters {
  /** What the device has completed. */
  disk(device: number): { readonly requests: number; readonly bytes: number };
  /** How long the daemon has run, and how long it has waited for a processor; null: unknown. */
  daemonCpu(): { readonly ranMs: number; readonly waitedMs: number } | null;
  postgresCpuMs(): number;
}

/** Consecutive slow measurements, and a counter of work at the latest one. */
interface Run<Work> {
  readonly since: number;
  readonly at: number;
  readonly count: number;
  readonly sum: number;
  readonly work: Work;
}

export class PaceMeter {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #counters: Counters;
  readonly #wake: (why: string) => void;
  #flushes: readonly number[] = [];
  #slowDisk: Run<ReturnType<Counters['disk']>> | null = null;
  #cpu: { readonly at: number; readonly ranMs: number; readonly waitedMs: number } | null = null;
  #cpuWaits: readonly number[] = [];
  #starved: Run<number> | null = null;

  /** @param wake asks for an HA cycle */
  constructor(clock: Pick<Clock, 'now'>, counters: Counters, wake: (why: string) => void) {
    this.#clock = clock;
    this.#counters = counters;
    this.#wake = wake;
  }

  /** Call it after each flush of the disk probe. */
  flushed(flush: Flush): void {
    this.#measureDisk(flush);
    this.measureCpu();
    const { slowDisk, starved } = this.#badPeriods();
    if (slowDisk ?? starved) this.#wake('this machine is slow');
  }

  /** The measurements of a server that has stopped say nothing about the next one. */
  reset(): void {
    this.#flushes = [];
    this.#slowDisk = null;
    this.#cpu = null;
    this.#cpuWaits = [];
    this.#starved = null;
  }

  /** @param pendingSince when the flush in progress began; null: none is */
  facts(pendingSince: number | null): { readonly pace?: Pace } {
    if (this.#flushes.length === 0) return {};
    const now = this.#clock.now();
    const flushMs = Math.max(...this.#flushes, now - (pendingSince ?? now));
    const cpuWaitRatio = this.#cpuWaits.length > 0 ? Math.max(...this.#cpuWaits) : undefined;
    return {
      pace: { flushMs, ...(cpuWaitRatio !== undefined && { cpuWaitRatio }), ...this.#badPeriods() },
    };
  }

  /** One slow measurement is a stall, and has no earlier counter to show whether the machine was busy. */
  #badPeriods(): Pick<Pace, 'slowDisk' | 'starved'> {
    const [disk, cpu] = [this.#slowDisk, this.#starved].map((run) => run && run.count > 1 && run);
    const period = ({ since, at }: Run<unknown>) => ({ since, forMs: at - since });
    return {
      ...(disk && { slowDisk: { ...period(disk), flushMs: disk.sum / disk.count } }),
      ...(cpu && { starved: { ...period(cpu), cpuWaitRatio: cpu.sum / cpu.count } }),
    };
  }

  #measureDisk({ device, ms, withoutDiskMs }: Flush): void {
    this.#flushes = [...this.#flushes, ms].slice(-KEPT);
    const before = this.#slowDisk;
    this.#slowDisk = null;
    if (ms < Math.max(SLOW_FLUSH_MS, TIMES_WITHOUT_DISK * withoutDiskMs)) return;
    const [at, work] = [this.#clock.now(), this.#counters.disk(device)];
    const isBusy =
      before !== null &&
      (['requests', 'bytes'] as const).some(
        (unit) => (work[unit] - before.work[unit]) * 1000 >= BUSY_DISK[unit] * (at - before.at),
      );
    const since = isBusy ? at : at - ms;
    this.#slowDisk = extended(isBusy ? null : before, { since, at, value: ms, work });
  }

  /** Does nothing if the last measurement is recent. A starved daemon takes too long to finish a disk probe. */
  measureCpu(): void {
    const [last, at] = [this.#cpu, this.#clock.now()];
    if (last !== null && at - last.at < CPU_SAMPLE_MS) return;
    const totals = this.#counters.daemonCpu();
    this.#cpu = totals && { at, ...totals };
    const before = this.#starved;
    this.#starved = null;
    if (totals === null || last === null) return;
    const waitedMs = totals.waitedMs - last.waitedMs;
    const ratio = waitedMs / Math.max(1, totals.ranMs - last.ranMs);
    this.#cpuWaits = [...this.#cpuWaits, ratio].slice(-KEPT);
    if (waitedMs < STARVED_SHARE * (at - last.at) || ratio < STARVED_WAIT_RATIO) return;
    const work = this.#counters.postgresCpuMs();
    const isBusy = before !== null && work - before.work >= BUSY_CORES * (at - before.at);
    const since = isBusy ? at : last.at;
    this.#starved = extended(isBusy ? null : before, { since, at, value: ratio, work });
  }
}

function extended<Work>(
  run: Run<Work> | null,
  { since, at, value, work }: Omit<Run<Work>, 'count' | 'sum'> & { readonly value: number },
): Run<Work> {
  return {
    since: run?.since ?? since,
    at,
    count: (run?.count ?? 0) + 1,
    sum: (run?.sum ?? 0) + value,
    work,
  };
}
