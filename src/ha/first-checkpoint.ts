/** A new primary makes its first checkpoint at once: rejoining members wait for it (field D47). */

import { throttled } from '../base/background.ts';
import type { Memory } from '../core/model/memory.ts';
import type { Settings } from '../core/model/settings.ts';
import { commitsComeFirst } from '../core/sync/streaming.ts';
import type { Status } from '../status/status.ts';
import type { Sources } from './observe/observe.ts';
import { checkpointDone } from './publish.ts';

/** Longer than any checkpoint: a request repeated after a timeout would have to wait for a second one. */
const TIMEOUT_MS = 24 * 3_600_000;

interface Options {
  readonly status: Status;
  readonly sources: Pick<Sources, 'clock' | 'postgres'>;
  readonly settings: () => Pick<Settings, 'synchronousMode'>;
  readonly log: (level: 'warning', text: string) => void;
}

export class FirstCheckpoint {
  readonly #options: Options;
  readonly #start: () => void;

  constructor(options: Options, onDone: () => void) {
    this.#options = options;
    const { sources, log } = options;
    this.#start = throttled(sources.clock, 0, () =>
      sources.postgres
        .checkpoint(TIMEOUT_MS)
        .then(onDone, (error: unknown) =>
          log('warning', `the checkpoint after the promotion failed: ${String(error)}`),
        ),
    );
  }

  /** Starts the checkpoint if it is due, without waiting for it. */
  startIfDue({ streaming }: Memory): void {
    const { status, sources, settings } = this.#options;
    if (checkpointDone(status)) return;
    if (commitsComeFirst(streaming, settings().synchronousMode, sources.clock.now())) return;
    this.#start();
  }
}
