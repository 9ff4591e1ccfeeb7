/**
 * Runs the operator's callbacks in the background as `<command> <action> <role> <scope>`, as Patroni does. One runs at
 * a time, and a new one kills the running one with its children. on_reload has a separate queue.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import { whileProgressing } from '../../base/progress.ts';
import type { CallbackAction, CallbackEvent } from '../../core/model/events.ts';
import { failureOf, run } from './run.ts';
import { shellWords } from './tool-options.ts';

/** A callback that is idle for this long is killed, ms. It would otherwise stay for ever. */
const CALLBACK_MS = 600_000;
/** An exiting daemon waits this long for an idle on_stop, ms. */
const ON_STOP_WAIT_MS = 30_000;

export type CallbackCommands = Readonly<Partial<Record<CallbackAction, string>>>;

/** The running callback and those queued after it. A new event replaces the queued ones. */
interface Lane {
  running: AbortController | null;
  next: CallbackEvent[];
  /** The action of the latest event that replaced the queue. */
  last: CallbackAction | null;
  /** Resolves when the last callback has exited. */
  work: Promise<void>;
}

const idle = (): Lane => ({ running: null, next: [], last: null, work: Promise.resolve() });

export interface CallbacksOptions {
  /** Returns the currently configured commands. */
  readonly commands: () => CallbackCommands;
  readonly scope: string;
  readonly clock: Clock;
  readonly log: Log;
}

export class Callbacks {
  readonly #options: CallbacksOptions;
  readonly #lifecycle: Lane = idle();
  readonly #reload: Lane = idle();
  /** When on_stop was last seen to be active. */
  #activeAt: number | null = null;

  constructor(options: CallbacksOptions) {
    this.#options = options;
  }

  /** Returns at once. The callback's outcome is only logged. */
  enqueue(event: CallbackEvent): void {
    if (this.#options.commands()[event.action] === undefined) return;
    const lane = event.action === 'on_reload' ? this.#reload : this.#lifecycle;
    if (event.role === 'demoted' && lane.last === 'on_stop' && lane.running !== null) {
      // This event directly follows on_stop, which may be removing a service address and must not be killed.
      lane.next = [...lane.next.filter(({ action }) => action === 'on_stop'), event];
      return;
    }
    lane.next = [event];
    lane.last = event.action;
    if (lane.running !== null) lane.running.abort();
    else lane.work = this.#work(lane);
  }

  /**
   * Resolves when on_stop has exited or was idle for 30 s. The daemon waits for this before it exits: on_stop often
   * removes a service address, and would die of SIGPIPE if it wrote output after the daemon was gone.
   */
  async stopped(): Promise<void> {
    if (this.#lifecycle.last !== 'on_stop') return;
    const { clock, log } = this.#options;
    const wait = {
      what: 'callback on_stop',
      stallMs: ON_STOP_WAIT_MS,
      measure: () => this.#activeAt,
    };
    await whileProgressing(clock, wait, this.#lifecycle.work).catch((error: unknown) =>
      log('warning', `${String(error)}; the daemon exits without waiting for the callback`),
    );
  }

  /** Never rejects. */
  async #work(lane: Lane): Promise<void> {
    for (let event = lane.next.shift(); event !== undefined; event = lane.next.shift()) {
      lane.running = new AbortController();
      await this.#call(event, lane.running.signal);
    }
    lane.running = null;
  }

  async #call({ action, role }: CallbackEvent, signal: AbortSignal): Promise<void> {
    const { commands, scope, clock, log } = this.#options;
    try {
      const [file, ...words] = shellWords(commands()[action] ?? '');
      if (file === undefined) return;
      const args = [...words, action, role, scope];
      const result = await run({
        file,
        args,
        clock,
        stallMs: CALLBACK_MS,
        onProgress: () => {
          if (action === 'on_stop') this.#activeAt = clock.now();
        },
        signal,
        locale: 'inherited',
        own: true,
      });
      if (result.exitCode === 0) log('info', `callback ${action} as ${role}: done`);
      else log('warning', `callback ${action} as ${role}: ${failureOf(result)}`);
    } catch (error) {
      log('warning', `callback ${action} as ${role}: ${String(error)}`);
    }
  }
}
