/** What every step of an import works with: cancellation, connections and progress messages. */
import type { Clock } from '../base/clock.ts';
import { Connection, type Endpoint } from './connection.ts';

export interface Operator {
  readonly clock: Clock;
  readonly terminal: { say(text: string): void; warn(text: string): void };
  /** Once aborted, every query and tool fails with the reason. */
  readonly stop: AbortController;
  leader(): Promise<{ readonly host: string; readonly port: number }>;
  /** Asks the operator to type `word`, which has `effect`. */
  approved(word: string, effect: string): Promise<void>;
  slot(name: string): Promise<ClusterSlot>;
}

/** What the cluster knows about a logical slot of its primary, which need not exist yet. */
export interface ClusterSlot {
  /** The leader comes first. */
  readonly members: readonly { readonly host: string; readonly port: number }[];
  /** `tenure.keep_logical_slots` is on. */
  readonly kept: boolean;
  /** The candidates without a usable copy. */
  readonly lacking: readonly string[];
  /** The consumer may have read WAL that a failover abandoned, or that is unknown. */
  readonly forked: boolean;
}

const PROGRESS_MS = 5000;
const POLL_MS = 20;

export class Job {
  readonly operator: Operator;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly #stop: AbortController;
  readonly #connections: Connection[] = [];

  constructor(operator: Operator, stop: AbortController = operator.stop) {
    this.operator = operator;
    this.clock = operator.clock;
    this.signal = stop.signal;
    this.#stop = stop;
  }

  say(text: string): void {
    this.operator.terminal.say(printable(text));
  }

  warn(text: string): void {
    this.operator.terminal.warn(`Warning: ${printable(text)}`);
  }

  /** Warns once of all `names`, if there are any. */
  warnOf(text: string, names: readonly string[]): void {
    if (names.length > 0) this.warn(`${text}: ${names.join(', ')}`);
  }

  async connect(endpoint: Endpoint): Promise<Connection> {
    const connection = await Connection.open(endpoint, this.signal);
    this.#connections.push(connection);
    return connection;
  }

  /** Announces `work`, and repeats the title with `detail` for as long as it runs. */
  async step<T>(
    title: string,
    work: () => Promise<T>,
    detail: () => string | Promise<string> = () => 'running',
  ): Promise<T> {
    this.say(title);
    const started = this.clock.now();
    const done = new AbortController();
    const report = async (): Promise<void> => {
      for (;;) {
        await this.clock.wait(PROGRESS_MS, done.signal);
        if (done.signal.aborted) return;
        this.say(`${title}: ${await detail()} (${this.secondsSince(started)})`);
      }
    };
    // A lost connection also fails the work, with a better message.
    report().catch(() => undefined);
    return await work().finally(() => done.abort());
  }

  secondsSince(started: number): string {
    return `${((this.clock.now() - started) / 1000).toFixed(1)} s`;
  }

  async until(condition: () => Promise<boolean>, intervalMs: number = POLL_MS): Promise<void> {
    while (!(await condition())) {
      await this.clock.wait(intervalMs, this.signal);
      this.signal.throwIfAborted();
    }
  }

  /** Cancels the whole job if `work` takes too long, so that no later part of it can still run. */
  async within<T>(ms: number, message: () => string, work: () => Promise<T>): Promise<T> {
    const cancel = this.clock.after(ms, () => this.#stop.abort(new Error(message())));
    return await work().finally(cancel);
  }

  close(): void {
    for (const connection of this.#connections.splice(0)) connection.close();
  }
}

/** Names from the source may contain terminal control characters. */
export function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, ' ');
}
