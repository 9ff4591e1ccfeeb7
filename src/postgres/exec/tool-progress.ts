/** How the programs that fill a data directory show progress (rule S11). */
import { statfs } from 'node:fs/promises';
import { type ProgressMark, whileProgressing } from '../../base/progress.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import { databaseOf, type Parts, timeoutsOf } from '../parts.ts';
import { activityOf } from '../process/activity.ts';
import { clientConfig } from '../sql/connect.ts';
import { sqlState } from '../sql/session.ts';
import { queryOnce } from '../sql/upstream.ts';
import type { RunRequest, RunResult } from './run.ts';

export type ToolLimits = Pick<RunRequest, 'stallMs' | 'timeoutMs' | 'measure'>;

/** A custom method may be waiting for a backup server or a snapshot, which cannot be observed from here. */
const METHOD_STALL_FACTOR = 10;

export function localToolLimits(parts: Pick<Parts, 'configuration'>): ToolLimits {
  return { stallMs: timeoutsOf(parts).stallMs };
}

/** Free space counts too: the files may be written by an unrelated process, as with a restore over SSH. */
export function methodLimits(parts: Parts): ToolLimits {
  return {
    stallMs: timeoutsOf(parts).stallMs * METHOD_STALL_FACTOR,
    measure: async (processes) => {
      const disk = await statfs(parts.places.dataDir).catch(() => null);
      return `${activityOf(processes)} ${disk?.bfree}`;
    },
  };
}

/** Names the setting that ended a run, to follow its failure message. */
export function limitHint(result: RunResult, total: 'clone_timeout' | 'rewind_timeout'): string {
  if (!result.timedOut) return '';
  return `; see tenure.${result.stalledMs === undefined ? total : 'stall_timeout'}`;
}

/** The server to clone or rewind from. Every wait for it lasts up to `tenure.stall_timeout` and can be cancelled. */
export class Source {
  readonly upstream: Upstream;
  readonly #parts: Parts;
  readonly #signal: AbortSignal;
  #answers = 0;
  #probedAt: number;
  #probing = false;

  constructor(parts: Parts, upstream: Upstream, signal: AbortSignal) {
    this.upstream = upstream;
    this.#parts = parts;
    this.#signal = signal;
    this.#probedAt = parts.clock.now();
  }

  async wait<T>(request: (timeoutMs: number) => Promise<T>): Promise<T> {
    const { stallMs } = timeoutsOf(this.#parts);
    const what = `the request to ${this.upstream.name}`;
    const wait = { what, stallMs, measure: () => null, signal: this.#signal };
    return await whileProgressing(this.#parts.clock, wait, request(stallMs));
  }

  async identify(): Promise<UpstreamFacts> {
    return await this.wait((ms) => this.#parts.upstreams.ask(this.upstream, ms));
  }

  /** pg_rewind needs no WAL sender, unlike a clone. */
  async identifyForRewind(): Promise<UpstreamFacts> {
    return await this.wait((ms) => this.#parts.upstreams.askWithoutSender(this.upstream, ms));
  }

  /** As the user that pg_rewind connects with. Returns the column `answer`. */
  async query(sql: string): Promise<string | null> {
    const { options, clock } = this.#parts;
    const user = options.rewind ?? options.superuser;
    const config = clientConfig(this.upstream, user, databaseOf(options));
    return await this.wait((ms) => queryOnce(clock, config, ms, sql));
  }

  /**
   * Keeps changing while the source answers. It is the measure for phases in which the source works and
   * sends nothing: a checkpoint, or listing its files.
   */
  liveness(): ProgressMark {
    const now = this.#parts.clock.now();
    if (!this.#probing && now - this.#probedAt >= timeoutsOf(this.#parts).stallMs / 8) {
      this.#probing = true;
      this.#probedAt = now;
      const settle = (answered: boolean): void => {
        this.#probing = false;
        if (answered) this.#answers += 1;
      };
      this.identify().then(
        () => settle(true),
        // A refusal, as for max_wal_senders, is an answer too.
        (error: unknown) => settle(error instanceof Error && sqlState(error.cause) !== null),
      );
    }
    return this.#answers;
  }
}

/** A source that was rebooted answers probes again; only TCP keepalives reveal that the tool's connection is dead. */
export const KEEPALIVES = [
  ['keepalives_idle', '30'],
  ['keepalives_interval', '10'],
] as const;
