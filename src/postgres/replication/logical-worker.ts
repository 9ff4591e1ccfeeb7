/**
 * Maintains logical slots beside the HA loop, on connections of its own: creating a slot waits for all
 * running transactions, and advancing one reads all WAL since its restart_lsn.
 */
import { addAbortListener } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { escapeLiteral } from 'pg';
import { messageOf } from '../../base/errors.ts';
import type {
  FailoverSettings,
  LogicalSlotsChange,
  LogicalSlotsTask,
} from '../../core/model/logical-slots.ts';
import type { LogicalSlot } from '../../core/model/settings.ts';
import {
  becomesFailoverSlot,
  HAS_FAILOVER_SLOTS,
  NOT_VERIFIED,
  notRecreated,
  planSlot,
  type SlotAction,
  type SlotRow,
  slotNamed,
  verifyCopy,
} from '../../core/slots/logical-plan.ts';
import { isIgnored } from '../../core/slots/ownership.ts';
import { applySettings } from '../conf/reconfigure.ts';
import type { Parts } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';
import { type Session, sqlState } from '../sql/session.ts';
import { slotList } from './failover-settings.ts';
import { SlotCopier } from './logical-copy.ts';
import { discardSlot, mayHaveBeenAhead, preparePromotion } from './logical-promotion.ts';
import {
  advanceSql,
  forSlot,
  holdersOf,
  localSlots,
  primarySlots,
  QUERY_MS,
  requestedLsn,
  type SlotsAnswer,
} from './logical-queries.ts';
import { writeFork, writeListed, writeMark } from './slot-files.ts';
import {
  enableFailover,
  hasTemporaryCopy,
  LOG_SNAPSHOT,
  syncObstacle,
  wakeSync,
} from './slot-sync.ts';

/** Least time between two rounds, ms. */
const ROUND_MS = 500;
/** While a copy is pending, this many rounds follow each other without waiting for loop_wait. */
const QUICK_ROUNDS = 40;
/** A transient problem is logged only after this time. One that a restart or a switchover causes is over sooner. */
const LASTING_MS = 15_000;
/** A failover slot that stands still for this long is copied in a restart, ms. */
const IDLE_MS = 60_000;
/** The same for a slot that has no consumer, or has not become a failover slot. A consumer reconnects sooner. */
const UNREAD_MS = 15_000;
/** Between two attempts to make a slot a failover slot, since each one may disconnect its consumer. */
const CONVERSION_MS = 60_000;
const LONG_QUERY_MS = 86_400_000;
const ASKING = { keepMs: 30_000, waitForLogin: true };
const UNDEFINED_FILE = '58P01';
/** Keys of problems that concern all slots. */
const ALL = '';
const SETTINGS = ' settings';
const CONSUMERS = ' consumers';

interface Round {
  readonly task: LogicalSlotsTask;
  readonly local: SlotsAnswer;
  readonly primary: SlotsAnswer | null;
}

interface Problem {
  readonly text: string;
  readonly level?: 'warning' | 'error';
  /** Logged only if it lasts. */
  readonly transient?: true;
}

export class LogicalSlotsWorker {
  readonly copier: SlotCopier;
  readonly #parts: Parts;
  readonly #hint: (why: string) => void;
  readonly #session: Session;
  readonly #closed = new AbortController();
  /** Slots with work in progress. One that blocks delays no other. */
  readonly #busy = new Set<string>();
  /** See {@link verifyCopy}. An anchor is valid for one run of both servers. */
  readonly #anchors = new Map<string, { readonly run: string; readonly xid: number }>();
  readonly #problems = new Map<string, { readonly since: number; logged?: string }>();
  /** The failover slots without a usable copy: the consumer's position, and since when it has been there. */
  readonly #idle = new Map<string, { readonly lsn: number | null; readonly since: number }>();
  /** The last attempt to make each slot a failover slot. */
  readonly #conversions = new Map<
    string,
    { readonly at: number; readonly problem: Problem | null }
  >();
  #next: LogicalSlotsTask | null = null;
  #running = false;
  #pending = false;
  #quickRounds = 0;

  /** @param hint wakes the HA loop */
  constructor(parts: Parts, hint: (why: string) => void) {
    this.#parts = parts;
    this.#hint = hint;
    this.#session = this.#connect(QUERY_MS);
    this.copier = new SlotCopier(parts);
  }

  /**
   * Carries out the change, and waits for all of it except `logical`. That task runs in the background, and replaces an
   * earlier one that has not started.
   */
  async change(change: LogicalSlotsChange): Promise<void> {
    await preparePromotion(this.#parts, change);
    if (change.failover !== undefined)
      await this.#reporting(
        SETTINGS,
        'cannot configure failover slots',
        this.#configure(change.failover),
      );
    this.#next = change.logical ?? null;
    if (this.#next === null) {
      this.copier.retain([]);
      void this.copier.discardWal();
    }
    if (!this.#running) void this.#run();
  }

  async #configure(settings: FailoverSettings | null): Promise<null> {
    const { configuration } = this.#parts;
    if (isDeepStrictEqual(settings, configuration.failover) && !this.#problems.has(SETTINGS))
      return null;
    configuration.failover = settings;
    await applySettings(this.#parts);
    this.#hint('the settings for failover slots have changed');
    return null;
  }

  close(): void {
    this.#closed.abort();
    this.#session.close();
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    this.#running = true;
    while (this.#next !== null && !this.#closed.signal.aborted) {
      const task = this.#next;
      this.#next = null;
      this.#pending = false;
      await this.#reporting(ALL, 'cannot check the logical slots', this.#round(task));
      await this.#parts.clock.wait(ROUND_MS, this.#closed.signal);
      this.#quickRounds = this.#pending ? this.#quickRounds + 1 : 0;
      if (this.#pending && this.#quickRounds <= QUICK_ROUNDS)
        this.#hint('a logical slot is not ready');
    }
    this.#running = false;
  }

  async #round(task: LogicalSlotsTask): Promise<Problem | null> {
    const kept = [...task.slots.map(({ name }) => name), ...(task.watched ?? [])];
    const names = [...new Set([...kept, ...task.unwanted])];
    this.copier.primary = task.primary;
    this.copier.retain(names);
    for (const map of [this.#anchors, this.#problems, this.#idle, this.#conversions])
      for (const name of map.keys())
        if (![ALL, SETTINGS, CONSUMERS, ...names].includes(name)) map.delete(name);
    // The idle slots are chosen before the queries. For a slot whose work ends meanwhile, the answers would be
    // outdated.
    const idle = names.filter((name) => !this.#busy.has(name));
    const local = await localSlots(this.#session);
    let primary: SlotsAnswer | null = null;
    let problem: Problem | null = null;
    try {
      if (task.primary !== null && kept.length > 0)
        primary = await primarySlots(this.#parts, task.primary, local.systemIdentifier, ASKING);
    } catch (error) {
      const text = `cannot copy or verify logical slots: ${messageOf(error)}`;
      problem = { text, transient: true };
    }
    for (const name of idle) {
      const action = this.#plan(name, { task, local, primary });
      if (action.do !== 'copy') this.copier.cancel(name);
      const unverified = action.do === 'advance' && action.copy.mark !== 'safe';
      this.#pending ||= ['copy', 'synchronize', 'check'].includes(action.do) || unverified;
      this.#busy.add(name);
      const work = this.#carryOut(name, action, { task, local, primary }).then(
        (found) => found ?? this.#convert(name, task, local),
      );
      void this.#reporting(name, `cannot ${action.do} logical slot ${name}`, work);
    }
    const isSettled = !this.#pending && idle.length === names.length;
    if (isSettled && (primary !== null || task.role !== 'copies')) void this.copier.discardWal();
    if (!this.#busy.has(CONSUMERS)) {
      this.#busy.add(CONSUMERS);
      void this.#reporting(
        CONSUMERS,
        'cannot check the failover slots',
        this.#serveConsumers(task, local),
      );
    }
    return problem;
  }

  /**
   * Falls back to a copy in a restart when PostgreSQL's synchronization makes no progress. Its copy becomes usable only
   * when the consumer advances, and a cascading standby gets none. A slot that the primary is about to make a failover slot
   * gets some time too, which spares the restart.
   */
  #plan(name: string, { task, local, primary }: Round): SlotAction {
    const action = planSlot(name, task, local, primary);
    const awaitsPrimary = action.do === 'copy' && becomesFailoverSlot(name, task, primary);
    if (action.do !== 'synchronize' && !awaitsPrimary) {
      this.#idle.delete(name);
      return action;
    }
    const now = this.#parts.clock.now();
    const source = slotNamed(primary, name);
    const lsn = task.cascades || awaitsPrimary ? null : (source?.confirmedLsn ?? null);
    const last = this.#idle.get(name);
    const since = last?.lsn === lsn ? last.since : now;
    this.#idle.set(name, { lsn, since });
    const mayAdvance = !awaitsPrimary && (task.cascades || source?.active);
    return { do: now - since < (mayAdvance ? IDLE_MS : UNREAD_MS) ? 'synchronize' : 'copy' };
  }

  async #convert(
    name: string,
    task: LogicalSlotsTask,
    local: SlotsAnswer,
  ): Promise<Problem | null> {
    const { clock, log } = this.#parts;
    const last = this.#conversions.get(name);
    if (!becomesFailoverSlot(name, task, local)) return null;
    if (last !== undefined && clock.now() - last.at < CONVERSION_MS) return last.problem;
    const obstacle =
      (await syncObstacle(this.#parts, task.others ?? [])) ??
      (await enableFailover(this.#parts, this.#session, name).then(() => null, messageOf));
    const text = `logical slot ${name} cannot become a failover slot, so its consumer waits for no standby: ${obstacle}`;
    const problem = obstacle === null ? null : { text };
    this.#conversions.set(name, { at: clock.now(), problem });
    if (problem !== null) return problem;
    log(
      'info',
      `logical slot ${name} is now a failover slot, whose consumer waits for the standbys`,
    );
    this.#hint('a logical slot has become a failover slot');
    return null;
  }

  /**
   * On the primary, this logs a snapshot for the standbys' temporary copies, and reports a standby for which the
   * consumers wait.
   */
  async #serveConsumers(
    { others = [] }: LogicalSlotsTask,
    local: SlotsAnswer,
  ): Promise<Problem | null> {
    const slots = local.inRecovery ? [] : local.slots.filter(({ failover }) => failover);
    if (slots.length === 0) return null;
    if (slots.some(({ active }) => active)) {
      const found = await Promise.all(others.map((other) => hasTemporaryCopy(this.#parts, other)));
      if (found.includes(true)) await this.#session.query(LOG_SNAPSHOT, QUERY_MS);
    }
    const awaited = slotList(local.standbySlots).filter((name) => !slotNamed(local, name)?.active);
    if (awaited.length === 0) return null;
    const text = `the consumers of ${slots.map(({ name }) => name).join(', ')} wait: no standby streams from ${awaited.join(', ')} in synchronized_standby_slots`;
    return { text, transient: true };
  }

  /** A consumer's position never goes back, so one that resumes before the fork has never been beyond it. */
  async #checkConsumer(name: string, forkLsn: number): Promise<Problem | null> {
    const { places, log } = this.#parts;
    const lsn = await requestedLsn(this.#session, name);
    if (lsn === null || lsn > forkLsn)
      return {
        level: 'error',
        text: mayHaveBeenAhead(name),
        ...(lsn === null && { transient: true }),
      };
    await writeFork(places.dataDir, name, null);
    log('info', `the consumer of logical slot ${name} resumed before the fork, and misses nothing`);
    return null;
  }

  /** Logs each problem once. Never rejects. */
  async #reporting(key: string, failure: string, work: Promise<Problem | null>): Promise<void> {
    const { clock, log } = this.#parts;
    const problem = await work.catch(
      (error: unknown): Problem => ({ text: `${failure}: ${messageOf(error)}`, transient: true }),
    );
    this.#busy.delete(key);
    if (problem === null || this.#closed.signal.aborted) {
      this.#problems.delete(key);
      return;
    }
    const known = this.#problems.getOrInsert(key, { since: clock.now() });
    if (problem.transient && clock.now() - known.since < LASTING_MS) log('debug', problem.text);
    else if (known.logged !== problem.text) {
      known.logged = problem.text;
      log(problem.level ?? 'warning', problem.text);
    }
  }

  async #carryOut(name: string, action: SlotAction, round: Round): Promise<Problem | null> {
    switch (action.do) {
      case 'nothing':
        break;
      case 'report':
        return { level: action.level, text: `logical slot ${name} ${action.why}` };
      case 'flag':
        await writeFork(this.#parts.places.dataDir, name, 0);
        return {
          level: 'error',
          text: `logical slot ${name} is beyond the end of the WAL and skips changes; see tenurectl doctor`,
        };
      case 'check':
        return await this.#checkConsumer(name, action.forkLsn);
      case 'synchronize':
        await wakeSync(this.#session);
        return notReady({ name }, 'PostgreSQL has not made a usable copy; see tenurectl doctor');
      case 'wake':
        await wakeSync(this.#session);
        break;
      case 'adopt':
        await writeMark(this.#parts.places.dataDir, name, 'original');
        break;
      case 'release':
        await writeListed(this.#parts.places.dataDir, name);
        await writeMark(this.#parts.places.dataDir, name, null);
        break;
      case 'create': {
        // The `/status` key does not name a slot that was lost under Patroni, or before etcd was emptied.
        const [holder] = await holdersOf(this.#parts, name, round.task.standbys ?? []);
        if (holder !== undefined)
          return await this.#carryOut(
            name,
            notRecreated(`exists on ${holder} but not on the primary,`),
            round,
          );
        await this.#create(action.slot, await this.#createsFailover(name, round));
        break;
      }
      case 'copy':
        await this.#prepareCopy(name, round);
        break;
      case 'drop':
        await this.#drop(name, action.level, action.why);
        break;
      case 'advance':
        return await this.#maintain(action.copy, action.to, round);
    }
    return null;
  }

  async #prepareCopy(name: string, { task, local, primary }: Round): Promise<void> {
    const isPresent = slotNamed(local, name)?.temporary === false;
    const source = isPresent ? null : slotNamed(primary, name);
    const how = { ...ASKING, signal: this.#closed.signal };
    if (task.primary && source !== undefined)
      await this.copier.prepare(name, source, task.primary, how);
  }

  async #createsFailover(name: string, { task, local }: Round): Promise<boolean> {
    if (local.version < HAS_FAILOVER_SLOTS) return false;
    const obstacle = task.createsFailover
      ? await syncObstacle(this.#parts, task.others ?? [])
      : 'a member runs Patroni or a refused release';
    if (obstacle !== null && !this.#problems.has(name))
      this.#parts.log(
        'warning',
        `creating logical slot ${name} without failover, so replicas restart to copy it: ${obstacle}`,
      );
    return obstacle === null;
  }

  async #create({ name, database, plugin }: LogicalSlot, failover: boolean): Promise<void> {
    const { clock, log, places } = this.#parts;
    const sql = `SELECT lsn FROM pg_create_logical_replication_slot(${escapeLiteral(name)}, ${escapeLiteral(plugin)}${failover ? ', failover => true' : ''})`;
    const done = new AbortController();
    void clock.wait(LASTING_MS, done.signal).then(() => {
      if (!done.signal.aborted)
        log('warning', `creating logical slot ${name} waits for running transactions to end`);
    });
    const [row] = await this.#inDatabase(database, (session) =>
      session.query(sql, LONG_QUERY_MS),
    ).finally(() => done.abort());
    log(
      'info',
      `created logical slot ${name} in database ${database} at ${row?.lsn}; consumers of an earlier slot of that name, here or on another site, must resynchronize`,
    );
    this.#hint('a logical slot was created');
    await writeMark(places.dataDir, name, 'original');
  }

  /** A slot is dropped under a connected consumer only if it is unsafe, which is the case with the level `error`. */
  async #drop(name: string, level: 'info' | 'warning' | 'error', why: string): Promise<void> {
    if (level === 'error') await discardSlot(this.#parts, this.#session, name);
    else await this.#session.query(forSlot(name, 'pg_drop_replication_slot(slot_name)'), QUERY_MS);
    this.#parts.log(level, `dropped logical slot ${name}: ${why}`);
  }

  async #maintain(copy: SlotRow, to: number, round: Round): Promise<Problem | null> {
    const { task, local, primary } = round;
    const run = `${local.started} ${primary?.started}`;
    if (primary !== null && this.#anchors.get(copy.name)?.run !== run)
      this.#anchors.delete(copy.name);
    const settled = copy.mark === 'safe' && (primary === null || this.#anchors.has(copy.name));
    let { catalogXmin } = copy;
    try {
      if (!settled || to > (copy.confirmedLsn ?? 0))
        catalogXmin = await this.#advance(copy, to, !settled);
    } catch (error) {
      const lacksWal = sqlState(error) === UNDEFINED_FILE;
      if (!lacksWal || !task.mayDrop || isIgnored(copy, task.ignore)) throw error;
      await this.#drop(copy.name, 'warning', `the copy is unusable: ${messageOf(error)}`);
      return null;
    }
    if (catalogXmin === null) return notReady(copy, 'replay has not reached its position');
    return primary === null ? null : await this.#verify({ ...copy, catalogXmin }, run, round);
  }

  /**
   * @param twice catalog_xmin lags behind after an advance, and catches up in a second one to the same LSN
   * @returns the new catalog_xmin; null: replay has not reached the slot
   */
  async #advance({ name, database }: SlotRow, to: number, twice: boolean): Promise<number | null> {
    return await this.#inDatabase(database ?? undefined, async (session) => {
      if ((await session.query(advanceSql(name, to), LONG_QUERY_MS)).length === 0) return null;
      if (twice) await session.query(advanceSql(name, to), LONG_QUERY_MS);
      const [row] = await session.query(forSlot(name, 'catalog_xmin'), QUERY_MS);
      return row?.catalog_xmin ? Number(row.catalog_xmin) : null;
    });
  }

  async #verify(copy: SlotRow, run: string, { task, primary }: Round): Promise<Problem | null> {
    const { places, log } = this.#parts;
    const { name } = copy;
    const { mark, anchor } = verifyCopy(copy.mark, {
      copy: copy.catalogXmin,
      source: slotNamed(primary, name)?.catalogXmin ?? null,
      feedback: slotNamed(primary, task.feedbackSlot)?.catalogXmin ?? null,
      anchor: this.#anchors.get(name)?.xid ?? null,
    });
    if (anchor === null) this.#anchors.delete(name);
    else this.#anchors.set(name, { run, xid: anchor });
    if (mark !== copy.mark) {
      await writeMark(places.dataDir, name, mark);
      log(
        'info',
        `logical slot ${name} is ${mark === 'safe' ? '' : 'not yet '}safe for a failover`,
      );
    }
    if (anchor !== null) return mark === 'safe' ? null : notReady(copy, NOT_VERIFIED);
    return notReady(
      copy,
      `slot ${task.feedbackSlot} on the primary does not hold its catalog_xmin; check hot_standby_feedback on this standby and those it streams from`,
    );
  }

  #connect(statementMs: number, database?: string): Session {
    // Every advance would write two LOG entries. The daemon logs errors itself.
    const settings = `-c statement_timeout=${statementMs} -c lock_timeout=0 -c search_path=pg_catalog -c log_min_messages=fatal`;
    return ownSession(this.#parts, settings, database);
  }

  /** The connection is not kept: it would block DROP DATABASE. */
  async #inDatabase<T>(
    database: string | undefined,
    work: (session: Session) => Promise<T>,
  ): Promise<T> {
    const { signal } = this.#closed;
    signal.throwIfAborted();
    using session = this.#connect(LONG_QUERY_MS, database);
    using _closing = addAbortListener(signal, () => session.close());
    return await work(session);
  }
}

function notReady({ name }: Pick<SlotRow, 'name'>, why: string): Problem {
  return { text: `logical slot ${name} is not ready for a failover: ${why}`, transient: true };
}
