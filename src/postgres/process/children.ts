/** Classifies the postmaster's children by their process titles. */

import { orElse } from '../../base/errors.ts';
import { type ProcessEntry, type ProcessIdentity, processTitle } from '../../base/proc.ts';
import type { ProgressMark } from '../../base/progress.ts';
import type { Parts } from '../parts.ts';
import { diskWaitOf, outputOf } from './activity.ts';

/** The first match wins. A connection that is only being refused keeps the postmaster's title, and has no kind. */
const TITLES = [
  ['checkpointer', /: checkpointer(?: performing .*)?$/],
  ['archiver', /: archiver(?: +(?:archiving|last was|failed on) .*)?$/],
  ['startup', /: startup(?: +(?:recovering|waiting)\b.*)?$/],
  ['walsender', /: walsender /],
  // These stay until after the shutdown checkpoint.
  ['service', /: (?:logger|stats collector|io worker \d+)$/],
  ['backend', /^postgres: /],
] as const;

type Kind = (typeof TITLES)[number][0];

export class Children {
  readonly #all: readonly ProcessEntry[];
  readonly #kinds = new Map<ProcessEntry, Kind | undefined>();

  private constructor(all: readonly ProcessEntry[], postmaster: ProcessIdentity) {
    this.#all = all;
    for (const entry of all) {
      if (entry.parent !== postmaster.pid) continue;
      const title = processTitle(entry.pid);
      this.#kinds.set(entry, TITLES.find(([, pattern]) => pattern.test(title))?.[0]);
    }
  }

  /** Null: there is no postmaster, or /proc cannot be read. */
  static of({ instance }: Parts, postmaster: ProcessIdentity | null): Children | null {
    if (postmaster === null) return null;
    return orElse(() => new Children(instance.processes(postmaster), postmaster), null);
  }

  ofKind(...kinds: readonly Kind[]): readonly ProcessEntry[] {
    return this.#all.filter((entry) => kinds.some((kind) => kind === this.#kinds.get(entry)));
  }

  /** The commands that these processes run, such as `restore_command`. */
  below(parents: readonly ProcessEntry[]): readonly ProcessEntry[] {
    const direct = this.#all.filter(({ parent }) => parents.some(({ pid }) => pid === parent));
    return direct.length === 0 ? [] : [...direct, ...this.below(direct)];
  }
}

/**
 * Changes while recovery replays WAL, syncs files or restores a segment. Reads do not count: a
 * standby that waits for WAL reads the same page again and again.
 */
export function recoveryProgress(parts: Parts, postmaster: ProcessIdentity | null): ProgressMark {
  const children = Children.of(parts, postmaster);
  const [startup] = children?.ofKind('startup') ?? [];
  if (children === null || startup === undefined) return null;
  const segment = /[0-9A-F]{24}/.exec(processTitle(startup.pid))?.[0];
  const written = outputOf([startup, ...children.below([startup])]);
  return `${segment} ${written} ${diskWaitOf(startup.pid)}`;
}

/** The name of the segment that recovery has reached, without its timeline. Empty if it is unknown. */
export function recoverySegment(parts: Parts, postmaster: ProcessIdentity | null): string {
  const [startup] = Children.of(parts, postmaster)?.ofKind('startup') ?? [];
  return (startup && /[0-9A-F]{8}([0-9A-F]{16})/.exec(processTitle(startup.pid))?.[1]) ?? '';
}
