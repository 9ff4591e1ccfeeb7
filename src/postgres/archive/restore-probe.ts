/**
 * Runs `restore_command` ahead of need, because a standby that streams never does. This finds a broken archive, and
 * timelines that etcd does not know, as after a restored backup has archived into it (rule S6).
 */
import { mkdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { historyName } from '../wal/history.ts';
import { commandHangs, runCommand } from './commands.ts';
import {
  HOOK_COMMANDS,
  hookStatusFile,
  restoreFiles,
  wrapRestoreCommand,
} from './restore-wrapper.ts';

const EVERY_MS = 10 * 60_000;
/** The delay after a failure doubles from the first to the last. */
const RETRY = { firstMs: 1000, lastMs: 30_000 };
const READ_EVERY_MS = 1000;
/** A command that has run for this long is reported. */
const SLOW_MS = 20_000;
/** Bounds the search if the command delivers a file for every name. */
const MOST_TIMELINES = 100;

export class RestoreProbe {
  readonly #parts: Parts;
  #searched = { timeline: 0, command: '', at: Number.NEGATIVE_INFINITY };
  #dueAt = Number.NEGATIVE_INFINITY;
  #running = false;
  #fetching: { readonly name: string; readonly since: number; readonly pid: number } | null = null;
  #failure: { readonly why: string; readonly count: number } | null = null;
  #hookProblems: readonly string[] = [];
  #histories = new Map<number, string>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** The history files, by timeline, that the archive is known to have from `first` on. */
  historiesFrom(first: number): ReadonlyMap<number, string> {
    return new Map([...this.#histories].filter(([timeline]) => timeline >= first));
  }

  /** One sentence for each recovery command that fails or hangs. A single failure of restore_command is not reported. */
  get problems(): string[] {
    const [fetching, failure] = [this.#fetching, this.#failure];
    if (fetching !== null && this.#parts.clock.now() - fetching.since >= SLOW_MS)
      return [commandHangs('restore_command', fetching.name, fetching.pid), ...this.#hookProblems];
    return [...(failure !== null && failure.count > 1 ? [failure.why] : []), ...this.#hookProblems];
  }

  /**
   * For a running server. Returns at once.
   * @param timeline that of a standby that streams, otherwise null
   */
  check(timeline: number | null): void {
    const { clock } = this.#parts;
    if (this.#running || clock.now() < this.#dueAt) return;
    this.#running = true;
    const done = (delayMs: number): void => {
      this.#dueAt = clock.now() + delayMs;
      this.#running = false;
    };
    this.#probe(timeline).then(
      () => {
        this.#failure = null;
        done(READ_EVERY_MS);
      },
      (error: unknown) => {
        const count = (this.#failure?.count ?? 0) + 1;
        this.#failure = { why: messageOf(error), count };
        if (count === 2)
          this.#parts.log('warning', `cannot read the WAL archive: ${messageOf(error)}`);
        done(Math.min(RETRY.lastMs, RETRY.firstMs * 2 ** (count - 1)));
      },
    );
  }

  async #probe(timeline: number | null): Promise<void> {
    const { configuration, places } = this.#parts;
    const { restore_command: command, ...hooks } = configuration.recoveryCommands;
    const problems = HOOK_COMMANDS.filter((name) => hooks[name]).map((name) =>
      this.#hookProblem(name),
    );
    this.#hookProblems = (await Promise.all(problems)).filter((one) => one !== null);
    if (!command) return this.#histories.clear();
    if (timeline !== null) await this.#search(command, timeline);
    // PostgreSQL may never ask again for the file on which the command failed.
    const { failure } = restoreFiles(places.stateDir);
    const name = /^[0-9A-F]+(?:\.history)?(?= )/.exec((await readIfThere(failure)) ?? '')?.[0];
    if (name === undefined) return;
    await this.#fetch(command, name);
    await rm(failure, { force: true });
  }

  async #search(command: string, timeline: number): Promise<void> {
    const [last, at] = [this.#searched, this.#parts.clock.now()];
    if (timeline === last.timeline && command === last.command && at - last.at < EVERY_MS) return;
    const found = new Map<number, string>();
    for (let next = timeline + 1; found.size < MOST_TIMELINES; next++) {
      const text = await this.#fetch(command, historyName(next));
      if (text === null) break;
      found.set(next, text);
    }
    this.#histories = found;
    this.#searched = { timeline, command, at };
  }

  /** @returns the text of a history file that the archive has, otherwise null */
  async #fetch(command: string, name: string): Promise<string | null> {
    const scratch = join(this.#parts.places.stateDir, 'next-timeline');
    const files = restoreFiles(scratch);
    await mkdir(scratch, { recursive: true });
    const onStart = (pid: number): void => {
      this.#fetching = { name, since: this.#parts.clock.now(), pid };
    };
    try {
      const wrapped = `${wrapRestoreCommand(command, files, this.#parts.configuration.settings)}; exit 0`;
      await runCommand(this.#parts, 'restore_command', wrapped, join(scratch, name), { onStart });
      const failure = await readIfThere(files.failure);
      if (failure !== null)
        throw new PostgresError(`restore_command fails on ${failure.trim().replace(' ', ': ')}`);
      return name.endsWith('.history') ? await readIfThere(join(scratch, name)) : null;
    } finally {
      this.#fetching = null;
      await rm(scratch, { recursive: true, force: true });
    }
  }

  /** The daemon cannot repeat these commands, so their failures expire. */
  async #hookProblem(setting: string): Promise<string | null> {
    const file = hookStatusFile(this.#parts.places.stateDir, setting);
    const found = await Promise.all([readFile(file, 'utf8'), stat(file)]).catch(() => null);
    if (found === null) return null;
    const [status, ageMs] = [
      found[0].trim(),
      this.#parts.clock.wall().getTime() - found[1].mtimeMs,
    ];
    if (ageMs >= EVERY_MS) return null;
    if (status === 'running') return ageMs >= SLOW_MS ? `${setting} has not ended` : null;
    return Number(status) > 0 ? `${setting} failed with exit status ${status}` : null;
  }
}
