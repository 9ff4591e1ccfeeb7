/**
 * Finds out ahead of a promotion whether the archive has a timeline that etcd does not know, as after a restored backup
 * has archived into it. PostgreSQL must then see the archive when it chooses its timeline (rule S6).
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Parts } from '../parts.ts';
import { historyName } from '../wal/history.ts';
import { runCommand } from './commands.ts';

const EVERY_MS = 10 * 60_000;

export class NextTimeline {
  readonly #parts: Parts;
  #checked = { timeline: 0, at: Number.NEGATIVE_INFINITY };
  #running = false;
  #found: number | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Whether the archive is known to have the history file of this timeline. */
  isArchived(timeline: number | null): boolean {
    return timeline !== null && timeline === this.#found;
  }

  /** For a standby that streams on `timeline`. Returns at once. */
  check(timeline: number): void {
    const { clock, configuration } = this.#parts;
    const command = configuration.skippableRestoreCommand;
    const due = timeline !== this.#checked.timeline || clock.now() - this.#checked.at >= EVERY_MS;
    if (command === null || this.#running || !due) return;
    this.#checked = { timeline, at: clock.now() };
    this.#running = true;
    const done = (): void => {
      this.#running = false;
    };
    this.#fetch(command, timeline + 1).then(done, done);
  }

  async #fetch(command: string, timeline: number): Promise<void> {
    const scratch = join(this.#parts.places.stateDir, 'next-timeline');
    await mkdir(scratch, { recursive: true });
    try {
      await runCommand(
        this.#parts,
        'restore_command',
        command,
        join(scratch, historyName(timeline)),
      );
      this.#found = timeline;
    } finally {
      await rm(scratch, { recursive: true, force: true });
    }
  }
}
