/** The latest action of each kind that this daemon has followed. The cluster status merges those of all members. */
import type { Clock } from '../base/clock.ts';
import type { Action, ActionResult } from '../protocol/actions.ts';

/** It may be called again when more is known. It has no effect once a later action of the same kind has begun. */
export type ReportResult = (result: ActionResult) => void;

/** The reason of a failed job may quote a program's output. */
const MAX_TEXT = 1000;

export class ActionLog {
  readonly #name: string;
  readonly #clock: Pick<Clock, 'wall'>;
  readonly #mask: (text: string) => string;
  readonly #latest = new Map<Action['kind'], { action: Action }>();

  constructor(name: string, clock: Pick<Clock, 'wall'>, mask = (text: string): string => text) {
    this.#name = name;
    this.#clock = clock;
    this.#mask = mask;
  }

  list(): Action[] {
    return [...this.#latest.values()].map(({ action }) => action);
  }

  /** @param text says what is happening */
  begin(kind: Action['kind'], text: string): ReportResult {
    const now = (): string => this.#clock.wall().toISOString();
    const member = kind === 'restart' || kind === 'reinitialize' ? this.#name : null;
    const times = { startedAt: now(), endedAt: null };
    const entry: { action: Action } = {
      action: { kind, member, reportedBy: this.#name, ...times, result: 'running', text },
    };
    this.#latest.set(kind, entry);
    return ({ result, text: said }) => {
      const before = entry.action;
      const endedAt = result === before.result ? before.endedAt : now();
      entry.action = { ...before, endedAt, result, text: this.#mask(said).slice(0, MAX_TEXT) };
    };
  }
}
