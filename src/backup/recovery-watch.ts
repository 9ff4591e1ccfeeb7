/** On the primary: keeps the restore windows in `tenure/backup` up to date, apart from the jobs. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, untilTick } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import type { Config } from '../config/config.ts';
import { readSystemIdentifier } from '../postgres/wal/controlbytes.ts';
import { historyName, readHistory } from '../postgres/wal/history.ts';
import type { BackupStatus, RecoveryFault, RecoveryStatus } from '../protocol/backup-status.ts';
import type { Snapshot } from '../status/status.ts';
import {
  type ArchiveListing,
  directoryOf,
  listSegments,
  type Segments,
} from './archive-listing.ts';
import { type Backup, type Catalog, readCatalog, timelineOf } from './catalog.ts';
import { withMissingBackups } from './missing-backups.ts';
import type { PgBackRest } from './pgbackrest.ts';
import {
  type Archiver,
  foreignTimeline,
  missingFromRepository,
  readArchiver,
} from './primary-archiver.ts';
import { PromotionDelay } from './promotion-delay.ts';
import { gapText, isInHistory } from './restore-window.ts';
import { isFormerSystem } from './stanza.ts';
import { isInFuture, type State, shortened } from './state.ts';
import type { StateKey } from './state-key.ts';
import { damageFaults, gapFaults, surveyArchive, windowsOf } from './survey.ts';
import type { Task } from './task.ts';
import { type CopyRequest, copyMissingWal } from './wal-copy.ts';

const CYCLE_MS = 1000;
/** The shortest pause while WAL is being archived. */
const ARCHIVING_MS = 15_000;
/** Between two listings of the whole archive. A fault may be repaired by hand, or by a former primary. */
const LISTING_MS = { sound: 10 * 60_000, faulty: 60_000 };
/**
 * How long late files may stay missing, without any progress, before they count as a fault. A former primary archives
 * its last files after the promotion, the other members step in within 30 s, and a first backup adds the history file.
 */
const LATE_MS = 45_000;
/** Of windows and of each kind of fault. Every HA cycle reads the key. */
const KEPT = 3;

export interface WatchOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly key: StateKey;
  readonly config: () => Config;
  readonly tool: () => Promise<PgBackRest>;
  /** The other repository's, if there are two. */
  readonly otherTool?: () => Promise<PgBackRest> | undefined;
  readonly snapshot: () => Pick<Snapshot, 'name' | 'role' | 'state' | 'cluster'>;
  readonly status: () => BackupStatus | undefined;
}

interface Findings extends Omit<RecoveryStatus, 'checkedAt'> {
  /** Names the missing files, if the only new faults are files that a member may still archive. */
  readonly late?: string;
  /** A new backup would make the present data restorable. `newestAt` is the catalog's, and null if it has none. */
  readonly needs?: { readonly newestAt: number | null };
  /** Present if the archive lacks files that another repository may have. */
  readonly missing?: CopyRequest['ranges'];
}

const NOTHING_YET: Findings = { windows: [], restorable: false, faults: [] };

const only = (fault: RecoveryFault): Findings => ({
  windows: [],
  restorable: false,
  faults: [{ ...fault, text: shortened(fault.text) }],
});

function unreadable(text: string, { timeline }: Archiver): Findings {
  const history = historyName(timeline);
  const fault = only({ kind: 'unreadable', text });
  // A backup archives its timeline's history file.
  return text.includes(history)
    ? { ...fault, late: history, needs: { newestAt: 0 }, missing: [] }
    : fault;
}

/** Of two repositories, one that is behind the archiver is no sign of a wrong archive_command. */
function withCopyFault(found: Findings, state: string): Findings {
  const faults = found.faults.filter(({ kind }) => kind !== 'mismatch');
  return {
    ...found,
    faults: [...faults, { kind: 'wal-gap', text: shortened(`missing WAL ${state}`) }],
  };
}

/** @param seen the newest backup when the examination began */
function unrestorableOf(
  { unrestorable, newest, recovery }: State,
  needs: Findings['needs'],
  seen: string | undefined,
  now: number,
): State['unrestorable'] {
  if (needs === undefined) return undefined;
  if (unrestorable !== undefined || newest?.label !== seen) return unrestorable;
  // The schedule or the operator takes a cluster's very first backup.
  const { windows = [] } = recovery ?? {};
  const isNew = needs.newestAt === null && newest === null && windows.length === 0;
  // After a recovery, the state may not know the repository's last backups yet.
  const newestAt = Math.max(newest?.at ?? 0, needs.newestAt ?? 0);
  return isNew ? undefined : { newestAt: isInFuture(newestAt, now) ? now : newestAt };
}

/** Until the primary has archived a file of its timeline, the archive does not show which backups it has left behind. */
async function backupsOfPrimary(
  { backups, archive }: Catalog,
  { timeline }: Archiver,
  dataDir: string,
): Promise<readonly Backup[]> {
  if (backups.length === 0 || archive === null || timelineOf(archive.lastSegment) >= timeline)
    return backups;
  const { entries: history } = await readHistory(join(dataDir, 'pg_wal'), timeline);
  return backups.filter((backup) => isInHistory(backup, { timeline, history }));
}

export class RecoveryWatch {
  readonly #options: WatchOptions;
  readonly #task: Task;
  readonly #promotionDelay = new PromotionDelay();
  #last = { at: Number.NEGATIVE_INFINITY, jobs: '', archiverMs: 0 };
  #listedAt = Number.NEGATIVE_INFINITY;
  #listing: { readonly directory: string; readonly segments: ArchiveListing } | null = null;
  #late = { files: '', since: 0 };

  constructor(options: WatchOptions, signal: AbortSignal) {
    this.#options = options;
    this.#task = { clock: options.clock, signal, progress: () => undefined };
  }

  /** Runs until the signal. Never rejects. */
  async run(): Promise<void> {
    const { clock, signal } = this.#task;
    while (!signal.aborted) {
      const pauseMs = await this.#cycle().then(
        () => untilTick(clock, CYCLE_MS),
        (error: unknown) => {
          // PostgreSQL or etcd is unavailable, which the HA loop reports.
          this.#options.log('debug', `cannot update the restore window: ${messageOf(error)}`);
          this.#last.jobs = '';
          return ARCHIVING_MS;
        },
      );
      await clock.wait(pauseMs, signal);
    }
  }

  async #cycle(): Promise<void> {
    const { clock, key, config, snapshot } = this.#options;
    const { name, role, state, cluster } = snapshot();
    const status = this.#options.status();
    const leads = cluster?.leader?.name === name && role === 'primary' && state === 'running';
    if (this.#promotionDelay.holds(clock, { role }) || !status || !leads) {
      this.#last.jobs = '';
      return;
    }
    const { last, verified, backupError, verificationError, running, recovery } = status;
    const jobs = JSON.stringify([last, verified, backupError, verificationError, running === null]);
    const folder = join(config().postgresql.data_dir, 'pg_wal/archive_status');
    const { mtimeMs: archiverMs } = await stat(folder);
    const at = clock.now();
    const listingMs = recovery?.faults.length === 0 ? LISTING_MS.sound : LISTING_MS.faulty;
    if (jobs !== this.#last.jobs || at - this.#listedAt >= listingMs) {
      this.#listing = null;
      this.#listedAt = at;
    } else if (archiverMs === this.#last.archiverMs || at - this.#last.at < ARCHIVING_MS) return;
    this.#last = { at, jobs, archiverMs };
    const archiver = await readArchiver(this.#task, config());
    const { late = '', needs, missing: _, ...findings } = await this.#examineAndCopy(archiver);
    if (this.#task.signal.aborted) return;
    if (late !== this.#late.files) this.#late = { files: late, since: at };
    if (late !== '' && at - this.#late.since < LATE_MS) {
      // The published windows still hold. Late files do not wake this watch, so the next listing is brought forward.
      this.#listedAt = clock.now() - listingMs + ARCHIVING_MS;
      return;
    }
    const checkedAt = clock.wall().toISOString();
    const written = await key.update((before) => ({
      ...before,
      unrestorable: unrestorableOf(before, needs, last?.label, Date.parse(checkedAt)),
      recovery: { ...findings, checkedAt },
    }));
    if (written?.unrestorable && !status.noUsableBackup)
      this.#options.log('warning', 'no backup can restore the present data; a full backup is due');
    for (const { kind, text } of findings.faults)
      if (
        !recovery?.faults.some((old) =>
          kind === 'mismatch' ? old.kind === kind : old.text === text,
        )
      )
        this.#options.log('warning', `restores are limited: ${text}`);
  }

  async #examineAndCopy(archiver: Archiver): Promise<Findings> {
    const { config, tool, otherTool, log } = this.#options;
    const examine = (): Promise<Findings> =>
      this.#examine(archiver).catch((error: unknown) => unreadable(messageOf(error), archiver));
    const found = await examine();
    const ranges = found.missing;
    try {
      const from = ranges && (await otherTool?.());
      if (!ranges || !from) return found;
      const request = { config: config(), from, to: await tool(), archiver, ranges };
      const count = await copyMissingWal(this.#task, request);
      if (count === 0) return found;
      log('info', `copied missing WAL files from repository ${from.repo}: ${count}`);
    } catch (error) {
      return withCopyFault(
        found,
        `cannot be copied from the other repository: ${messageOf(error)}`,
      );
    }
    this.#listing = null;
    const rest = await examine();
    if (rest.missing === undefined) return rest;
    // The next cycle goes on at once. No backup is asked for while the copy makes progress.
    this.#last.jobs = '';
    const { needs: _, ...copying } = rest;
    return withCopyFault(copying, 'is being copied from the other repository');
  }

  async #examine(archiver: Archiver): Promise<Findings> {
    const task = this.#task;
    const config = this.#options.config();
    const tool = await this.#options.tool();
    const listed = await readCatalog(task, tool);
    if (listed === null) {
      // The leader is about to create the stanza of a new cluster.
      if (!this.#options.status()?.last) return NOTHING_YET;
      return only({ kind: 'unreadable', text: `the repository has no stanza ${tool.stanza}` });
    }
    const catalog = await withMissingBackups(task, tool, listed);
    const systemIdentifier = await readSystemIdentifier(config.postgresql.data_dir);
    if (catalog.systemIdentifier !== Number(systemIdentifier)) {
      // The leader is about to upgrade the stanza, and reports it if that fails.
      if (isFormerSystem(config, catalog)) return NOTHING_YET;
      return only({
        kind: 'mismatch',
        text: `stanza ${tool.stanza} belongs to another database system`,
      });
    }
    const survey = await surveyArchive(
      task,
      config,
      tool,
      {
        ...catalog,
        backups: await backupsOfPrimary(catalog, archiver, config.postgresql.data_dir),
      },
      await this.#list(tool, catalog),
    );
    // Before the first backup, the archiver's last file may be older than the stanza.
    const behind = missingFromRepository(archiver, catalog, tool.stanza);
    const mismatch =
      foreignTimeline(archiver, catalog) ?? (catalog.backups.length > 0 ? behind : null);
    const last = String(archiver.segment);
    const missing = [
      ...survey.gaps.filter(({ isDamaged }) => !isDamaged),
      ...(behind === null ? [] : [{ first: catalog.archive?.lastSegment ?? last, last }]),
    ];
    const faults: RecoveryFault[] = [
      ...(mismatch === null ? [] : [{ kind: 'mismatch', text: mismatch } as const]),
      ...gapFaults(survey).slice(-KEPT),
      ...(await damageFaults(task, tool, catalog.backups, KEPT)),
    ];
    const published = this.#options.status()?.recovery?.faults ?? [];
    const added = faults
      .map(({ text }) => shortened(text))
      .filter((text) => !published.some((old) => old.text === text));
    const inherited = survey.gaps
      .filter(({ last, isDamaged }) => !isDamaged && timelineOf(last) < archiver.timeline)
      .map(gapText);
    return {
      late: added.every((text) => inherited.includes(text)) ? added.join() : '',
      ...(missing.length > 0 && { missing }),
      windows: windowsOf(survey).slice(-KEPT),
      restorable: survey.isComplete && mismatch === null,
      ...(!survey.isComplete &&
        mismatch === null && { needs: { newestAt: catalog.backups.at(-1)?.at ?? null } }),
      faults: faults.map((fault) => ({ ...fault, text: shortened(fault.text) })),
    };
  }

  /** While the archive grows within one directory, only that one is listed again. */
  async #list(tool: PgBackRest, { archive }: Catalog): Promise<Segments> {
    if (archive === null) return new Map();
    const directory = directoryOf(archive.lastSegment);
    const known = this.#listing?.directory === directory ? this.#listing.segments : null;
    const listed = await listSegments(this.#task, tool, archive.id, known ? directory : undefined);
    this.#listing = { directory, segments: known?.replace(directory, listed) ?? listed };
    return this.#listing.segments;
  }
}
