/**
 * Operators' callbacks (contract 5.18): `<command> <action> <role> <scope>`, beside everything else.
 * One at a time: the next one ends the one that runs, with its children; on_reload has a lane of its own.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import { whileProgressing } from '../../base/progress.ts';
import type { CallbackAction, CallbackEvent } from '../../core/model/events.ts';
import { failureOf, run } from './run.ts';
import { shellWords } from './tool-options.ts';

/** A callback that is idle for this long is ended, ms: it would otherwise stay for ever. */
const CALLBACK_MS = 600_000;
/** A daemon that ends waits this long for an idle on_stop, ms. */
const LAST_MS = 30_000;

export type CallbackCommands = Readonly<Partial<Record<CallbackAction, string>>>;

/** What runs, and what comes after it; a later one takes the place of that. */
interface Lane {
  running: AbortController | null;
  next: CallbackEvent[];
  /** What was told last. */
  last: CallbackAction | null;
  /** Ends with the last program. */
  work: Promise<void>;
}

const idle = (): Lane => ({ running: null, next: [], last: null, work: Promise.resolve() });

export interface CallbacksOptions {
  /** As they are configured now. */
  readonly commands: () => CallbackCommands;
  readonly scope: string;
  readonly clock: Clock;
  readonly log: Log;
}

export class Callbacks {
  readonly #options: CallbacksOptions;
  readonly #life: Lane = idle();
  readonly #reload: Lane = idle();
  /** When on_stop was last seen to be active. */
  #activeAt: number | null = null;

  constructor(options: CallbacksOptions) {
    this.#options = options;
  }

  /** Returns at once; what becomes of it is only logged. */
  tell(event: CallbackEvent): void {
    if (this.#options.commands()[event.action] === undefined) return;
    const lane = event.action === 'on_reload' ? this.#reload : this.#life;
    if (event.role === 'demoted' && lane.last === 'on_stop' && lane.running !== null) {
      // It comes right after on_stop, which may be removing a service address and must not be killed.
      lane.next = [...lane.next.filter(({ action }) => action === 'on_stop'), event];
      return;
    }
    lane.next = [event];
    lane.last = event.action;
    if (lane.running !== null) lane.running.abort();
    else lane.work = this.#work(lane);
  }

  /**
   * For the end of the daemon: on_stop often takes a service address away, and a program that writes when
   * nobody reads any more is killed in the middle of it. Resolves when it has ended, or was idle for 30 s.
   */
  async stopped(): Promise<void> {
    if (this.#life.last !== 'on_stop') return;
    const { clock, log } = this.#options;
    const wait = { what: 'callback on_stop', stallMs: LAST_MS, measure: () => this.#activeAt };
    await whileProgressing(clock, wait, this.#life.work).catch((error: unknown) =>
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
