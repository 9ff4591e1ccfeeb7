/** Keeps PostgreSQL running on a disk that fills up. It works beside the HA loop, which never waits for it. */
import { stat, statfs } from 'node:fs/promises';
import { Background } from '../base/background.ts';
import { untilTick } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { isMissing } from '../base/files.ts';
import { WarnOnce } from '../base/warn-once.ts';
import { applyTemporarySettings } from '../postgres/conf/reconfigure.ts';
import type { LocalPostgres } from '../postgres/local.ts';
import { type Parts, timeoutsOf } from '../postgres/parts.ts';
import { checkpointServer } from '../postgres/process/checkpoint.ts';
import { PARTS } from '../postgres/reserve/plan.ts';
import { type EndedSession, Relief } from '../postgres/reserve/relief.ts';
import { Reserve } from '../postgres/reserve/reserve.ts';
import { spaceHolders } from '../postgres/space/holders.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import {
  type DiskReserve,
  isReleased,
  type Refusal,
  type ReserveStatus,
} from '../protocol/disk-reserve.ts';
import { holderText, sizeText } from '../protocol/resources.ts';
import type { Snapshot } from '../status/status.ts';
import type { ClusterStore } from '../store/cluster.ts';
import { Grace } from './full-disk-grace.ts';
import {
  isNearlyFull,
  isStricter,
  neededOn,
  receivesWrites,
  refusal,
  roomOf,
  successor,
} from './full-disk-plan.ts';

/** The next measurement comes before a writer of this speed could fill the disk. */
const BYTES_PER_MS = 1024 ** 2;
const SHORTEST_MS = 100;
const LONGEST_MS = 5000;
const WRITERS_MS = 250;
const CLUSTER_MS = 1000;
/** For the space of deleted files to show in a measurement. */
const FREEING_MS = 2000;
/** More freed space than this shows that files are still being deleted. */
const FREEING_BYTES = 16 * 1024 ** 2;
/** While its disk stays nearly full, a primary refuses for at least this long. A round of the health checks fits into it. */
const REFUSAL_MS = 20_000;
const SWITCHOVER_RETRY_MS = 10_000;
const SWITCHOVER_EVERY_MS = 300_000;

export interface FullDiskOptions {
  readonly postgres: LocalPostgres;
  readonly store: Pick<ClusterStore, 'writeFailover'>;
  /** `tenure.disk_reserve` */
  readonly configured: () => number | undefined;
  readonly snapshot: () => Snapshot;
  readonly onRefusal: () => void;
}

function endedText({ pid, role, bytes, builds }: EndedSession): string {
  const cause = builds
    ? 'its transaction was building a table or an index, or held an exclusive lock'
    : `it had ${sizeText(bytes)} of temporary files and tables`;
  return `ended session ${pid} of ${role} to free the disk: ${cause}`;
}

export class FullDisk {
  readonly #options: FullDiskOptions;
  readonly #parts: Parts;
  readonly #data: Reserve;
  readonly #wal: Reserve;
  readonly #failures = new WarnOnce((text) => this.#parts.log('warning', text));
  /** A slow server must not delay a measurement. */
  readonly #background: Background;
  #wake = new AbortController();
  #closed = false;
  #isMeasured = false;
  #relief: Relief | null = null;
  #grace: Grace | null = null;
  #refusedAt = Number.NEGATIVE_INFINITY;
  /** Null while the disks have plenty of room. */
  #cluster: ClusterStatus | null = null;
  #switchoverAt = Number.NEGATIVE_INFINITY;

  constructor(options: FullDiskOptions) {
    this.#options = options;
    this.#parts = options.postgres.parts;
    const { clock, places } = this.#parts;
    this.#background = new Background(clock, (what, error) => {
      // The message may hold a temporary file's name, which differs each time.
      const why = (error as NodeJS.ErrnoException).code ?? messageOf(error);
      if (!this.#closed) this.#failures.warn(`could not ${what}: ${why}`);
    });
    this.#data = new Reserve(clock, places.stateDir, 'data');
    this.#wal = new Reserve(clock, places.stateDir, 'wal');
    options.postgres.onHint(() => this.#wake.abort());
  }

  get status(): ReserveStatus {
    return {
      disks: [this.#data.status, this.#wal.status].filter((disk) => disk !== null),
      refuses: this.#parts.configuration.temporary.refuses,
    };
  }

  get readOnly(): { readonly isOn: boolean; readonly isApplied: boolean } {
    const { refuses, version, applied } = this.#parts.configuration.temporary;
    return { isOn: refuses !== null, isApplied: this.#isMeasured && version === applied };
  }

  /** Runs until {@link close}. Never rejects. */
  async run(clusterStatus: () => Promise<ClusterStatus>): Promise<void> {
    while (!this.#closed) {
      this.#wake = new AbortController();
      await this.#adjustReserves().catch((error: unknown) => {
        if (!isMissing(error))
          this.#failures.warn(`cannot keep the disk reserve: ${messageOf(error)}`);
      });
      if (this.#closed) break;
      const { disks } = this.status;
      const leads = this.#options.snapshot().leaderDeadline !== null;
      if (disks.some(leads ? isNearlyFull : isReleased))
        this.#background.start('compare the disks of the members', CLUSTER_MS, async () => {
          this.#cluster = await clusterStatus();
          await this.#switchOver(this.#cluster, clusterStatus);
        });
      else this.#cluster = null;
      this.#respond(disks);
      this.#isMeasured = true;
      this.#relieve();
      const fillMs = disks.map((disk) => disk.usableBytes / BYTES_PER_MS);
      const ms = Math.min(untilTick(this.#parts.clock, LONGEST_MS), ...fillMs);
      await this.#parts.clock.wait(Math.max(SHORTEST_MS, ms), this.#wake.signal);
    }
    await Promise.allSettled([this.#data.close(), this.#wal.close()]);
  }

  close(): void {
    this.#closed = true;
    this.#wake.abort();
    this.#relief?.close();
  }

  async #adjustReserves(): Promise<void> {
    const { dataDir, stateDir, wal } = this.#parts.places;
    const { leaderDeadline, job } = this.#options.snapshot();
    // Their tools must not find a file of ours in the directories.
    const replacesData =
      job?.outcome === null && /bootstrap|clone|reinitialize|rewind/.test(job.kind);
    if (replacesData && this.status.disks.length === 0) return;
    // One call at a time: on a hung disk, each would block a thread of libuv's pool.
    const { dev } = await stat(dataDir);
    const hasWalDisk = (await stat(wal)).dev !== dev;
    const folder = (await stat(stateDir)).dev === dev ? stateDir : dataDir;
    const keepsLast =
      leaderDeadline === null && (this.#cluster === null || receivesWrites(this.#cluster));
    const isRecent = this.#parts.clock.now() - this.#refusedAt < REFUSAL_MS;
    const refuses = leaderDeadline !== null && isRecent ? this.status.refuses : null;
    const growsTo = refuses === null ? PARTS : { writes: 1, clients: 0 }[refuses];
    const rules = [this.#options.configured(), keepsLast, growsTo] as const;
    try {
      await this.#data.adjust(folder, ...rules);
    } finally {
      await (hasWalDisk ? this.#wal.adjust(wal, ...rules) : this.#wal.remove());
    }
  }

  #respond(disks: readonly DiskReserve[]): void {
    const { clock, log } = this.#parts;
    const wanted = refusal(disks, this.#cluster);
    // At the daemon's start, a refusal continues that of the previous daemon.
    const canWait =
      this.#isMeasured && this.#options.snapshot().postgres?.postmaster.kind === 'alive';
    if (isStricter(wanted, this.status.refuses)) {
      if (canWait) this.#grace ??= new Grace(clock, () => this.#endSpaceUsers());
      const isSpent = disks.some(({ heldBytes }) => heldBytes === 0);
      if (this.#grace?.isOver(roomOf(disks), isSpent) === false) return;
      this.#refusedAt = clock.now();
    } else if (this.#grace !== null && wanted === null)
      log('info', 'the disk filled up for a moment, and has room again');
    this.#grace = null;
    this.#refuse(wanted);
    if (wanted !== null) return;
    this.#relief?.close();
    this.#relief = null;
  }

  /** The disks that are full or, if the standbys have filled up first, nearly full. */
  #shortDisks(): (DiskReserve & { readonly device: number })[] {
    const reserves = [this.#data, this.#wal].flatMap(({ status, device }) =>
      status !== null && device !== null ? [{ ...status, device }] : [],
    );
    return reserves.filter(reserves.some(isReleased) ? isReleased : isNearlyFull);
  }

  /** Never rejects. @returns whether it ended any, or deleted the kept WAL of discarded commits */
  async #endSpaceUsers(): Promise<boolean> {
    const short = this.#shortDisks();
    this.#relief ??= new Relief(this.#parts);
    try {
      const ended = await this.#relief.endSpaceUsers({
        devices: short.map(({ device }) => device),
        neededBytes: short.reduce((sum, disk) => sum + neededOn(disk, this.status.refuses), 0),
        hasData: short.some(({ use }) => use === 'data'),
      });
      for (const session of ended) this.#parts.log('warning', endedText(session));
      // That WAL is the only copy of some commits, so it goes only if this disk is full and no session is left to end.
      const full = short.filter(isReleased).map(({ device }) => device);
      return ended.length > 0 || (await this.#options.postgres.discarded.freeSpace(full));
    } catch (error) {
      if (!this.#closed && this.#relief !== null)
        this.#failures.warn(`could not end the sessions that fill the disk: ${messageOf(error)}`);
      return false;
    } finally {
      this.#wake.abort();
    }
  }

  #refuse(refuses: Refusal | null): void {
    const { configuration, log } = this.#parts;
    if (refuses === configuration.temporary.refuses) return;
    configuration.temporary.set('refuses', refuses);
    if (refuses === null) {
      this.#failures.clear();
      log('info', 'the restrictions for a full disk have ended');
      return;
    }
    this.#relief ??= new Relief(this.#parts);
    this.#options.onRefusal();
    const full = this.status.disks.find(isReleased);
    this.#background.start(`log why ${refuses} are refused`, 0, async () => {
      const cause = full ? await this.#describe(full) : 'the disks of all standbys are full';
      log(
        'error',
        `${cause}; as the primary, this member refuses ${refuses} until space is freed; run tenurectl doctor`,
      );
    });
  }

  async #describe({ use, heldBytes }: DiskReserve): Promise<string> {
    const { dataDir, wal } = this.#parts.places;
    const mount = use === 'wal' ? wal : dataDir;
    const { blocks, bfree, bsize } = await statfs(mount);
    const usedBytes = (blocks - bfree) * bsize - heldBytes;
    const holders = await spaceHolders(this.#parts, { mount, usedBytes }).catch(() => []);
    const largest = holders.slice(0, 4).map(holderText).join(', ');
    return `the disk of ${mount} is full${largest && ` of ${largest}`}; released ${heldBytes > 0 ? 'half' : 'all'} of the reserve`;
  }

  #relieve(): void {
    const relief = this.#relief;
    const { state, postgres } = this.#options.snapshot();
    const apply = (): Promise<void> => applyTemporarySettings(this.#parts);
    this.#background.start('apply the settings for a full disk', 0, apply);
    if (
      relief === null ||
      this.status.refuses === null ||
      state !== 'running' ||
      !postgres?.sql.known
    )
      return;
    const isPrimary = !postgres.sql.value.inRecovery;
    if (isPrimary)
      this.#background.start('stop the sessions that write', WRITERS_MS, () =>
        relief.stopWriters(),
      );
    const devices = this.#shortDisks().map(({ device }) => device);
    this.#background.start('stop the sessions with temporary files', WRITERS_MS, () =>
      relief.stopSorts(devices),
    );
    this.#background.start('remove old WAL', 0, () =>
      apply().then(() => relief.removeOldWal(isPrimary)),
    );
  }

  async #switchOver(cluster: ClusterStatus, again: () => Promise<ClusterStatus>): Promise<void> {
    const { clock, log } = this.#parts;
    const { disks, refuses } = this.status;
    if (refuses === null || clock.now() < this.#switchoverAt) return;
    if (successor(disks, cluster) === null) return;
    this.#switchoverAt = clock.now() + SWITCHOVER_RETRY_MS;
    // After the repair of the archive or the removal of a slot, only this may be missing.
    await checkpointServer(this.#parts, timeoutsOf(this.#parts).stallMs);
    await clock.wait(FREEING_MS);
    if (this.#closed) return;
    const latest = await again();
    if (this.#grace !== null || roomOf(this.status.disks) > roomOf(disks) + FREEING_BYTES) return;
    const candidate = successor(this.status.disks, latest);
    if (candidate === null) return;
    const request = { leader: cluster.source, candidate, scheduledAt: null };
    if (!(await this.#options.store.writeFailover(request))) return;
    this.#switchoverAt = clock.now() + SWITCHOVER_EVERY_MS;
    log(
      'warning',
      `requested a switchover to ${candidate}: it has room, and this member's disk is full`,
    );
  }
}
