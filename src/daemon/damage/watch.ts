/**
 * Finds damage to this member's data, and publishes it in the member key. The rules in core/damage then move the
 * primary's role and clone the member. This works beside the HA loop, which never waits for it.
 */
import { Background } from '../../base/background.ts';
import { untilTick } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { removeTree } from '../../base/remove-tree.ts';
import { pollUntil } from '../../base/wait.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import {
  type Damage,
  type DamagedPlace,
  type DamageReport,
  isDamaged,
  type Place,
  PUBLISHED_PLACES,
} from '../../core/model/damage.ts';
import { memberNamed } from '../../core/situation.ts';
import { applyTemporarySettings } from '../../postgres/conf/reconfigure.ts';
import { keptData } from '../../postgres/damage/kept-data.ts';
import { endReads } from '../../postgres/damage/refuse-reads.ts';
import type { LocalPostgres } from '../../postgres/local.ts';
import type { BackupStatus } from '../../protocol/backup-status.ts';
import type { DataHealth, RepairState } from '../../protocol/damage.ts';
import type { Scanner } from '../../scan/scanner.ts';
import type { Snapshot, Status } from '../../status/status.ts';
import { type DueScan, dueScan, endsDamage } from './due-scan.ts';
import { repairObstacle } from './obstacle.ts';
import { OwnData } from './own-data.ts';
import { repairState } from './repair-state.ts';
import { Signs } from './signs.ts';
import { SizeRounds } from './size-rounds.ts';
import { type OthersDamage, othersDamage, SoundnessResults } from './soundness.ts';

const ROUND_MS = 2000;
/** While any member is damaged. */
const QUICK_ROUND_MS = 250;
const COUNTER_MS = 10_000;
const RECHECK_MS = 5000;
/** Work that grows with the data is repeated only after this many times its duration. */
const PAUSE_FACTOR = 10;
/** A check of single pages takes this long at most, and spends that time waiting. */
const BRIEF_CHECK_MS = 3000;
/** For the member key to show the damage. */
const PUBLISH_MS = 2000;
const END_READS_MS = 5000;
/** The pause between two scans doubles with each one that fails. */
const SCAN_PAUSE_MS = { least: 5000, most: 3_600_000 };
/** How long `doctor` mentions a repair. */
const RECENT_MS = 24 * 3_600_000;

export interface DamageWatchOptions {
  readonly postgres: LocalPostgres;
  readonly scanner: Pick<Scanner, 'check' | 'scan'>;
  readonly status: Pick<Status, 'snapshot' | 'damageReport' | 'changed'>;
  readonly backups: () => BackupStatus | undefined;
  readonly wakeLoop: (why: string) => void;
}

export class DamageWatch {
  readonly #options: DamageWatchOptions;
  readonly #own: OwnData;
  readonly #signs: Signs;
  readonly #results = new SoundnessResults();
  readonly #background: Background;
  readonly #sizes: SizeRounds;
  readonly #closed = new AbortController();
  /** What is known about the damage with this id. */
  #assessed: {
    readonly id: string;
    readonly looksSound: boolean;
    readonly obstacle: string | null;
  } | null = null;
  #recheckAt = 0;
  #scanPauseMs = SCAN_PAUSE_MS.least;
  /** The incarnation whose damaged tables a scan has listed. */
  #listedFor: string | null | undefined;
  #mayHaveKeptData = true;

  constructor(options: DamageWatchOptions) {
    const { postgres } = options;
    this.#options = options;
    this.#own = new OwnData(postgres.parts, () => this.#publish());
    this.#signs = new Signs(
      postgres,
      this.#own,
      (places) => this.#check(places),
      this.#closed.signal,
    );
    const failures = new WarnOnce((text) => postgres.parts.log('warning', text));
    this.#background = new Background(postgres.parts.clock, (what, error) => {
      if (!this.#closed.signal.aborted) failures.warn(`could not ${what}: ${messageOf(error)}`);
    });
    this.#sizes = new SizeRounds(postgres.parts, this.#background, () =>
      this.#signs.compareSizes(),
    );
  }

  /** Before the first HA cycle, so that a damaged member never returns to service with a restart. @throws an I/O error */
  load(): Promise<void> {
    return this.#own.load();
  }

  /** Runs until {@link close}. Never rejects. */
  async run(): Promise<void> {
    const { clock } = this.#options.postgres.parts;
    await this.#sizes.lookAtStart(this.#closed.signal);
    while (!this.#closed.signal.aborted) {
      const now = this.#options.status.snapshot();
      const others = othersDamage(now.name, now.cluster).filter(({ places }) => places.length > 0);
      this.#round(now, others);
      const everyMs =
        now.isDamaged || others.length > 0 || this.#sizes.holdsClients ? QUICK_ROUND_MS : ROUND_MS;
      await clock.wait(untilTick(clock, everyMs), this.#closed.signal);
    }
  }

  /** Never rejects. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#sizes.storeAtExit();
  }

  /** Takes damage that a scan or a check has confirmed. */
  found(places: readonly DamagedPlace[]): void {
    this.#own.found(places, this.#incarnation());
  }

  /** Follows up the signs at once. Any damage is in the member key when it returns, unless etcd is slow. @throws Error */
  async checkNow(): Promise<void> {
    const { postgres, status } = this.#options;
    if (!status.snapshot().postgres?.sql.known) throw new Error('PostgreSQL does not answer');
    await Promise.all([this.#signs.readLog(), this.#signs.compareSizes()]);
    await pollUntil(postgres.parts.clock, { limitMs: PUBLISH_MS, everyMs: 20 }, () => {
      const { name, cluster, isDamaged: isKnown } = status.snapshot();
      return !isKnown || isDamaged(cluster && memberNamed(cluster, name));
    });
  }

  /** For `doctor`. */
  health(): DataHealth {
    const { damage, repaired } = this.#own.record;
    const state = this.#repairState(this.#options.status.snapshot());
    if (damage !== undefined && state !== null)
      return { damaged: { places: damage.places, ...state } };
    const ageMs =
      this.#options.postgres.parts.clock.wall().getTime() - Date.parse(repaired?.at ?? '');
    return Math.abs(ageMs) < RECENT_MS ? { repaired } : {};
  }

  #round(now: Snapshot, others: readonly OthersDamage[]): void {
    const start = this.#background.start.bind(this.#background);
    this.#own.save();
    this.#results.keep(others, this.#incarnation());
    this.#publish();
    this.#keepClientsAway(now);
    // A job may replace the files, and a start that fails reads its cause from the logged lines.
    const isBusy = now.job?.outcome === null;
    if (isBusy || now.postgres?.dataDirectory.kind !== 'cluster' || now.postgres.interrupted)
      return;
    start("read PostgreSQL's log", 0, () => this.#signs.readLog());
    const { damage } = this.#own.record;
    if (damage !== undefined && !this.#isReplaced())
      start(`examine the damage ${damage.id}`, RECHECK_MS, () => this.#assess(damage, now));
    if (!now.postgres.sql.known) return;
    this.#sizes.round(now, now.postgres.sql.value, () => this.#own.record.damage !== undefined);
    if (this.#mayHaveKeptData && damage === undefined && this.#own.record.repaired !== undefined)
      start('remove the damaged data', RECHECK_MS, () => this.#removeKeptData());
    start('read the checksum failures', COUNTER_MS, () => this.#signs.readChecksumFailures());
    this.#signs.seeBackups(now.name, this.#options.backups());
    const unchecked = others.filter(({ id }) => this.#results.isDue(id, 'places', now.now));
    if (damage === undefined && unchecked.length > 0)
      start("check the places of another member's damage", ROUND_MS, () =>
        this.#checkOthers(unchecked),
      );
    const due = this.#dueScan(now, others);
    if (due !== null) start('scan the data', this.#scanPauseMs, () => this.#scan(due, others));
  }

  #incarnation(): string | null {
    return this.#options.status.snapshot().postgres?.incarnation ?? null;
  }

  #isReplaced(): boolean {
    const { postgres } = this.#options.status.snapshot();
    const { damage } = this.#own.record;
    return postgres !== null && damage !== undefined && damage.incarnation !== postgres.incarnation;
  }

  #assessment(): { readonly looksSound: boolean; readonly obstacle: string | null } | null {
    return this.#assessed?.id === this.#own.record.damage?.id ? this.#assessed : null;
  }

  #damage(): Damage | null {
    const { damage } = this.#own.record;
    if (damage === undefined) return null;
    const assessed = this.#assessment();
    // Under another id and without places, nobody vouches for a switchover or a clone that is not needed any more.
    if (assessed?.looksSound || this.#isReplaced())
      return { ...damage, id: `${damage.id}.ending`, places: [] };
    const repairsItself = assessed?.obstacle === null;
    const places = damage.places
      .slice(0, PUBLISHED_PLACES)
      .map(({ file, block }) => ({ file, block }));
    return { ...damage, places, ...(repairsItself && { repairsItself }) };
  }

  #repairState(now: Snapshot): RepairState | null {
    const damage = this.#damage();
    const obstacle = this.#assessment()?.obstacle ?? null;
    return damage && repairState({ ...now, damage, obstacle, isReplaced: this.#isReplaced() });
  }

  #publish(): void {
    const { status, postgres, wakeLoop } = this.#options;
    const damage = this.#damage();
    const sound = this.#results.published(postgres.parts.clock.now());
    const report: DamageReport = {
      ...(damage ? { damage } : Object.keys(sound).length > 0 && { sound }),
      ...(this.#sizes.holdsClients && { shortFiles: true }),
    };
    if (JSON.stringify(report) === JSON.stringify(status.damageReport)) return;
    status.damageReport = report;
    status.changed();
    wakeLoop('what is known about damaged data has changed');
  }

  /** A leader keeps its clients: it is the last choice, or is about to switch over. */
  #keepClientsAway({ isDamaged = false, leaderDeadline, postgres }: Snapshot): void {
    const { parts } = this.#options.postgres;
    const { temporary } = parts.configuration;
    temporary.set('isDamaged', isDamaged && leaderDeadline === null);
    if (!postgres?.sql.known) return;
    if (temporary.isDamaged)
      this.#background.start('end the reads', END_READS_MS, () => endReads(parts));
    else if (temporary.version !== temporary.applied)
      this.#background.start('admit clients again', 0, () => applyTemporarySettings(parts));
  }

  /** Records the places that are damaged. @returns whether all are sound @throws Error it cannot be told */
  async #check(places: readonly Place[]): Promise<boolean> {
    const incarnation = this.#incarnation();
    const damaged = await this.#options.scanner.check(places, this.#closed.signal);
    if (!damaged.known) throw new Error(damaged.why);
    this.#own.found(damaged.value, incarnation);
    return damaged.value.length === 0;
  }

  async #checkOthers(others: readonly OthersDamage[]): Promise<void> {
    const { clock } = this.#options.postgres.parts;
    for (const { id, places } of others)
      if (await this.#check(places)) this.#results.passed(id, 'places', clock.now());
    this.#publish();
  }

  /** WAL replay or the operator may have mended the places, and room for a second copy comes and goes. */
  async #assess(
    { id, places }: { id: string; places: readonly DamagedPlace[] },
    now: Snapshot,
  ): Promise<void> {
    const { parts } = this.#options.postgres;
    const [began, isFirst] = [parts.clock.now(), this.#assessment() === null];
    if (!isFirst && began < this.#recheckAt) return;
    const obstacle = await repairObstacle(parts, now.postgres);
    // The repair does not wait for a second look at places that have just been confirmed.
    const looksSound = !isFirst && (await this.#check(places).catch(() => false));
    const ended = parts.clock.now();
    this.#recheckAt = ended + PAUSE_FACTOR * (ended - began - BRIEF_CHECK_MS);
    if (id === this.#own.record.damage?.id) this.#assessed = { id, looksSound, obstacle };
    this.#publish();
  }

  #dueScan(now: Snapshot, others: readonly OthersDamage[]): DueScan | null {
    const { record } = this.#own;
    const isSource = now.cluster?.leader?.name === now.name;
    const waiting = others.filter(({ id }) => isSource && this.#results.isDue(id, 'scan', now.now));
    return dueScan({
      record,
      isReplaced: this.#isReplaced(),
      looksSound: this.#assessment()?.looksSound === true,
      needsList:
        this.#repairState(now)?.repair === 'no-sound-copy' &&
        this.#listedFor !== record.damage?.incarnation,
      waiting: waiting.map(({ member }) => member),
    });
  }

  async #scan({ pace, why }: DueScan, others: readonly OthersDamage[]): Promise<void> {
    const { clock, log } = this.#options.postgres.parts;
    const [before, incarnation] = [this.#own.record, this.#incarnation()];
    const isReplaced = this.#isReplaced();
    log('info', `scanning the data, because ${why}`);
    const result = await this.#options.scanner.scan({ pace }, this.#closed.signal);
    this.#scanPauseMs =
      result.outcome === 'failed'
        ? Math.min(2 * this.#scanPauseMs, SCAN_PAUSE_MS.most)
        : SCAN_PAUSE_MS.least;
    if (result.outcome === 'failed') throw new Error(result.why);
    const { cluster } = this.#options.status.snapshot();
    const isSound = isReplaced || endsDamage(before.damage?.places ?? [], result, cluster);
    if (result.outcome === 'damaged' || !isSound) {
      this.#listedFor = incarnation;
      if (this.#assessed !== null) this.#assessed = { ...this.#assessed, looksSound: false };
      return;
    }
    if (incarnation !== this.#incarnation()) return;
    for (const { id } of others) this.#results.passed(id, 'scan', clock.now());
    this.#own.passed(before);
    this.#mayHaveKeptData = true;
  }

  /** Only a scan that has passed ends the record of damage, so these data are not needed any more (rule S7). */
  async #removeKeptData(): Promise<void> {
    const { log, places } = this.#options.postgres.parts;
    this.#mayHaveKeptData = false;
    for (const path of await keptData(places)) {
      log('info', `removing the damaged data in ${path}, because the new copy has passed its scan`);
      await removeTree(path);
    }
  }
}
