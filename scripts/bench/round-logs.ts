/** Reads each round's log lines before its cluster and the log files are removed. */
import { readFileSync } from 'node:fs';
import type { Story } from './measurement.ts';
import { parseLog, type RoundLog } from './phases.ts';

/** Lines that belong to a story: a little before it, and a little after it. */
const AROUND_MS = 1000;

export class RoundLogs {
  readonly #read = new Map<Story, RoundLog>();

  keep(stories: readonly Story[]): void {
    for (const story of stories) {
      if (this.#read.has(story)) continue;
      const inside = (at: number): boolean =>
        at >= story.faultAt - AROUND_MS && at <= story.gapTo + AROUND_MS;
      const lines = story.logs.map(({ who, file }) => ({
        who,
        lines: parseLog(readFileSync(file, 'utf8')).filter(({ at }) => inside(at)),
      }));
      this.#read.set(story, { ...story, lines });
    }
  }

  of(stories: readonly Story[]): readonly RoundLog[] {
    return stories.flatMap((story) => this.#read.get(story) ?? []);
  }
}
