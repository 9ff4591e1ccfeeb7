/** Archives the files of the spool, one at a time. A file that fails never holds up the others. */
import { readFile, rm, writeFile } from 'node:fs/promises';
import { messageOf } from '../../base/errors.ts';
import { exists } from '../../base/files.ts';
import { isStub } from '../wal/history.ts';
import { archiveThroughServer } from './archiver.ts';
import type { ArchiveState } from './collect.ts';
import {
  type ArchiveSettings,
  archiveSettings,
  CommandStalled,
  compareWithArchive,
  runArchiveCommand,
} from './commands.ts';
import { isHistory, isSegment, marked, markPath, rangeOf, timelineOf } from './wal-files.ts';

const RETRY_MS = { first: 1000, last: 10_000 };
const REPEAT_ERROR_MS = 60_000;
/** Failures in a row that end a round: the archive is probably down. */
const MAX_FAILURES = 8;

export interface SenderOptions {
  /** False: the file has to wait. */
  readonly isDue: (name: string) => boolean;
  readonly isPrimary: () => boolean;
  readonly signal: AbortSignal;
}

export class SpoolSender {
  /** Failed attempts by file. */
  readonly failures = new Map<string, number>();
  readonly #state: ArchiveState;
  readonly #options: SenderOptions;
  #retryMs = RETRY_MS.first;
  #retryAt = 0;
  /** The commands that have stalled since the spool was last empty. */
  #stalls = 0;
  #loggedAt = Number.NEGATIVE_INFINITY;

  constructor(state: ArchiveState, options: SenderOptions) {
    this.#state = state;
    this.#options = options;
  }

  async round(): Promise<void> {
    const { parts, spool } = this.#state;
    const due = await this.#due();
    if (due.length === 0) return;
    const settings = await archiveSettings(parts);
    const sent: string[] = [];
    let problem: string | null = null;
    let inRow = 0;
    for (const name of due) {
      if (this.#options.signal.aborted || inRow >= MAX_FAILURES) break;
      try {
        await this.#send(settings, name);
        await this.#remove(name);
        sent.push(name);
        inRow = 0;
      } catch (error) {
        this.failures.set(name, (this.failures.get(name) ?? 0) + 1);
        problem ??= `${name}: ${messageOf(error)}`;
        inRow += 1;
      }
    }
    if (sent.length > 0)
      parts.log(
        'info',
        `archived ${sent.length} WAL files that were kept aside (${sent[0]} to ${sent.at(-1)})`,
      );
    const now = parts.clock.now();
    this.#retryAt = now + this.#retryMs;
    this.#retryMs = problem === null ? RETRY_MS.first : Math.min(RETRY_MS.last, this.#retryMs * 2);
    if (problem === null || now - this.#loggedAt < REPEAT_ERROR_MS) return;
    this.#loggedAt = now;
    parts.log(
      'error',
      `cannot archive ${problem}; ${(await spool.names()).length} WAL files are kept in ${spool.folder} and retried. Until they are archived, a restore from an older backup may end early`,
    );
  }

  /** Also drops what another member has archived meanwhile. */
  async #due(): Promise<string[]> {
    const { parts, spool, inherited, knowledge, segmentSize } = this.#state;
    const names = new Set(await spool.names());
    if (names.size === 0) this.#stalls = 0;
    for (const name of this.failures.keys()) if (!names.has(name)) this.failures.delete(name);
    for (const name of names) {
      if (!inherited.has(name) || !knowledge.isArchived(rangeOf(name, segmentSize))) continue;
      await this.#remove(name);
      names.delete(name);
    }
    const tries = (name: string): number => this.failures.get(name) ?? 0;
    // Histories go from the highest number down, so that recovery never takes a skipped one for the latest.
    const rank = (name: string): number => (isHistory(name) ? -timelineOf(name) : 0);
    return [...names]
      .filter(
        (name) =>
          this.#options.isDue(name) && (tries(name) === 0 || parts.clock.now() >= this.#retryAt),
      )
      .sort((a, b) => tries(a) - tries(b) || rank(a) - rank(b));
  }

  async #remove(name: string): Promise<void> {
    await this.#state.spool.remove(name);
    this.#state.inherited.delete(name);
    this.failures.delete(name);
  }

  async #send(settings: ArchiveSettings, name: string): Promise<void> {
    const { parts, spool, knowledge, segmentSize } = this.#state;
    const path = spool.path(name);
    const range = rangeOf(name, segmentSize);
    const compare = (): ReturnType<typeof compareWithArchive> =>
      compareWithArchive(parts, settings, path, spool.path('fetched'));
    try {
      // A member that was promoted and lost may have archived the real history of a skipped number.
      const present = isHistory(name) && ['same', 'different', 'stub'].includes(await compare());
      if (!present) await this.#archive(settings, name);
    } catch (error) {
      if (!(await exists(path)) || this.#isReported(settings, name)) return;
      const found = await compare();
      if (found === 'unknown' && !(await this.#isOldHistory(name))) throw error;
      // For other files any version suffices: recovery reads neither partial segments nor abandoned histories.
      if (found === 'empty' || (found === 'different' && isSegment(name)))
        throw new Error(
          'the archive has other contents under this name; compare both files and delete the wrong one',
        );
    }
    if (isSegment(name) || (isHistory(name) && knowledge.tracks(range[0])))
      knowledge.learn({ archived: [range] });
  }

  /** The history of a promotion under Patroni is nearly always archived, and may be refused for that. */
  async #isOldHistory(name: string): Promise<boolean> {
    const { parts, spool, knowledge, inherited } = this.#state;
    if (!isHistory(name) || !inherited.has(name) || knowledge.tracks(timelineOf(name)))
      return false;
    if (isStub(await readFile(spool.path(name), 'utf8'))) return false;
    // A backlog means that the archive may be down.
    if ((await marked(parts.places.wal, 'ready')).length > 0) return false;
    parts.log(
      'warning',
      `archive_command refused ${name} of an earlier promotion; check that the archive has it`,
    );
    return true;
  }

  /** With archive_mode = always each member may have an archive of its own. */
  #isReported({ mode }: ArchiveSettings, name: string): boolean {
    const { knowledge, segmentSize } = this.#state;
    if (mode === 'always') return false;
    if (isHistory(name) && timelineOf(name) < knowledge.report.contiguousBelow) return true;
    return (isSegment(name) || isHistory(name)) && knowledge.isArchived(rangeOf(name, segmentSize));
  }

  async #archive(settings: ArchiveSettings, name: string): Promise<void> {
    const { parts, spool } = this.#state;
    if (settings.library !== '')
      return await archiveThroughServer(parts, spool.path(name), this.#options.isPrimary);
    // pgBackRest with --archive-async pushes the files that are marked as ready beside the one it is given.
    const mark = markPath(spool.folder, name, 'ready');
    await writeFile(mark, '').catch(() => undefined);
    try {
      await runArchiveCommand(parts, settings, spool.path(name), { stalls: this.#stalls });
    } catch (error) {
      if (error instanceof CommandStalled) this.#stalls += 1;
      throw error;
    } finally {
      await rm(mark, { force: true });
    }
  }
}
