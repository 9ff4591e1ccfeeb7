/**
 * Holds the operators' REST requests for this member: at most one waiting request and one scheduled restart.
 * They become part of the observation; the rules decide on them and jobs carry them out (rule S9).
 */
import type {
  ClusterView,
  LocalRequest,
  RequestAnswer,
  ScheduledRestart,
} from '../core/model/model.ts';
import { parseScheduled } from '../core/model/published.ts';

type Without<T> = T extends unknown ? Omit<T, 'id'> : never;
/** A request before it has an id. */
export type NewLocalRequest = Without<LocalRequest>;

export class Requests {
  readonly #onChange: (why: string) => void;
  readonly #open = new Map<number, (answer: RequestAnswer) => void>();
  #waiting: LocalRequest | null = null;
  #scheduled: ScheduledRestart | null = null;
  #nextId = 1;
  #closed: string | null = null;

  constructor(onChange: (why: string) => void) {
    this.#onChange = onChange;
  }

  /** The request whose work has not begun yet. */
  get waiting(): LocalRequest | null {
    return this.#waiting;
  }

  get scheduled(): ScheduledRestart | null {
    return this.#scheduled;
  }

  /**
   * Resolves with the outcome. A request is refused while another one waits. `signal` withdraws a request whose
   * work has not begun.
   */
  submit(ask: NewLocalRequest, signal: AbortSignal): Promise<RequestAnswer> {
    if (this.#closed !== null)
      return Promise.resolve({ status: 503, text: `${ask.do} failed`, why: this.#closed });
    if (this.#waiting !== null) {
      const text = `${this.#waiting.do} already in progress`;
      return Promise.resolve({ status: 503, text, why: 'another request is pending' });
    }
    const id = this.#nextId;
    this.#nextId += 1;
    this.#waiting = { ...ask, id } as LocalRequest;
    return new Promise((resolve) => {
      this.#open.set(id, resolve);
      signal.addEventListener('abort', () => this.#withdraw(id, ask.do), { once: true });
      this.#onChange(`${ask.do} was requested`);
    });
  }

  /** Marks the request as in progress, so that the rules no longer see it. */
  begun(id: number): void {
    if (this.#waiting?.id === id) this.#waiting = null;
  }

  settle(id: number, answer: RequestAnswer): void {
    this.begun(id);
    this.#open.get(id)?.(answer);
    this.#open.delete(id);
  }

  /** Returns false if a restart is already scheduled. */
  schedule(plan: ScheduledRestart): boolean {
    if (this.#scheduled !== null) return false;
    this.#scheduled = plan;
    this.#onChange('a restart was scheduled');
    return true;
  }

  /** Restores a restart that the previous run scheduled, from the member key. Returns null if there is none. */
  adopt({ members }: ClusterView, name: string): ScheduledRestart | null {
    const record = members.find((member) => member.name === name);
    const plan = record?.scheduledRestart ? parseScheduled(record.scheduledRestart) : null;
    return plan !== null && this.schedule(plan) ? plan : null;
  }

  /** Returns false if no restart was scheduled. */
  unschedule(): boolean {
    if (this.#scheduled === null) return false;
    this.#scheduled = null;
    this.#onChange('removed the scheduled restart');
    return true;
  }

  /** Refuses the waiting request and all later ones, because the daemon is stopping. */
  close(why: string): void {
    this.#closed = why;
    const waiting = this.#waiting;
    if (waiting !== null)
      this.settle(waiting.id, { status: 503, text: `${waiting.do} failed`, why });
  }

  /** Answers a request that timed out. Work that has begun continues. */
  #withdraw(id: number, what: string): void {
    const unbegun = this.#waiting?.id === id;
    const text = unbegun ? `${what} failed` : `${what} status unknown`;
    const why = unbegun
      ? 'the request timed out before this member could start it'
      : 'the operation is still running';
    this.settle(id, { status: 503, text, why });
  }
}
