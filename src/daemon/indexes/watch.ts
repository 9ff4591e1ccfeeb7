/**
 * Keeps clients away from indexes that were built with another sort order than the local server has.
 *
 * Each new primary checks its databases (repair.ts). Ordinarily it serves clients meanwhile. If there is a reason to
 * expect outdated indexes, it refuses them from before its start or promotion, so that none gets in before the check.
 * The reasons are a standby's verdict, and libraries or data that have not been served together yet.
 */
import { join } from 'node:path';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists } from '../../base/files.ts';
import { decodeJson } from '../../base/json-file.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import type { SqlFacts } from '../../core/model/model.ts';
import type { Upgrade } from '../../core/model/upgrade.ts';
import { applyTemporarySettings } from '../../postgres/conf/reconfigure.ts';
import type { Admission } from '../../postgres/local.ts';
import type { Parts } from '../../postgres/parts.ts';
import { endClientSessions } from '../../postgres/sql/client-sessions.ts';
import type { Status } from '../../status/status.ts';
import { StateFile } from '../state-file.ts';
import { installation, type LibraryRecord, recordSchema } from './libraries.ts';
import { repairIndexes } from './repair.ts';

/** How long a start or promotion waits for the check, so that it usually ends with a server that admits clients. */
const CHECK_MS = 3000;
const FIRST_RETRY_MS = 1000;
const LAST_RETRY_MS = 300_000;

const awaitsStatistics = ({ phase, rollback, statistics }: Upgrade): boolean =>
  (phase === 'switched' || phase === 'finished') && !rollback && statistics === undefined;

/** The time for which one postmaster is the primary. */
interface Term {
  /** Its start time. Null: no HA cycle has seen it yet. */
  postmaster: string | null;
  readonly ended: AbortController;
  /** Resolves once clients can be admitted, with the number of indexes that were rebuilt for that. */
  readonly withdrawn: PromiseWithResolvers<number>;
}

export class IndexWatch implements Admission {
  readonly #parts: Parts;
  readonly #status: Status;
  readonly #file: StateFile;
  readonly #failures: WarnOnce;
  #record: LibraryRecord = {};
  /** Of the running server. Null: it could not be read. */
  #installation: string | null | undefined;
  #reading: Promise<void> | undefined;
  /**
   * Clients have been using these indexes with this sort order, on this server or on its primary. An old mismatch is then
   * only marked and reported, because an update of Tenure or an adoption must not stop a running cluster.
   */
  #isServed = false;
  #term: Term | null = null;
  /** The temporary settings have changed, and the server may not have them yet. */
  #isApplyDue = false;

  constructor(parts: Parts, status: Status) {
    const warn = (text: string): void => parts.log('warning', text);
    [this.#parts, this.#status] = [parts, status];
    this.#file = new StateFile(join(parts.places.stateDir, 'libraries.json'), warn);
    this.#failures = new WarnOnce(warn);
  }

  async load(): Promise<void> {
    this.#record = decodeJson(await this.#file.load(), recordSchema) ?? {};
    if (this.#record.holdsClients) this.#hold('outdated');
    else this.#isServed = await exists(this.#parts.places.postmasterPid);
  }

  close(): void {
    this.#term?.ended.abort();
    this.#term = null;
  }

  async starting(as: 'primary' | 'standby', start: () => Promise<void>): Promise<void> {
    this.close();
    this.#isServed = false;
    this.#set('sortsDifferently', false);
    this.#reading = this.#readInstallation();
    if (as === 'primary') await this.#reading;
    // The data may be those of a backup, about which only their catalogs can tell.
    if (as === 'primary' && this.#isNewInstallation()) this.#note({ libc: undefined });
    const isDue = this.#record.holdsClients === true || this.#isNewInstallation();
    this.#hold(as === 'primary' && isDue ? 'unchecked' : null);
    await start();
    if (as === 'primary') await this.#checkBriefly();
  }

  async promoting<T>(promote: () => Promise<T>): Promise<T> {
    const { sortOrder } = this.#status.snapshot();
    if (sortOrder === 'unchecked') await this.#reading;
    if (sortOrder === 'different') await this.#refuseClients('outdated');
    else if (sortOrder === 'unchecked' && this.#isNewInstallation())
      await this.#refuseClients('unchecked');
    const result = await promote();
    await this.#checkBriefly();
    return result;
  }

  /** Called in each HA cycle in which the server answers and no job runs. */
  observed(sql: SqlFacts): void {
    // This observation began before the promotion ended.
    if (sql.inRecovery && this.#term?.postmaster === null) return;
    const { sortOrder } = this.#status;
    const verdict = sortOrder.verdict(sql);
    if (this.#installation === undefined) void this.#readInstallation();
    this.#set('sortsDifferently', verdict === 'different');
    if (sql.inRecovery) {
      this.close();
      this.#hold(null);
      this.#isServed = verdict === 'same' && sortOrder.hasMismatch;
      this.#note({ libc: sortOrder.primaryLibc ?? this.#record.libc });
      if (verdict === 'different') this.#note({ served: undefined });
    } else {
      const { postmasterStartTime } = sql;
      const isKnown = (this.#term?.postmaster ?? postmasterStartTime) === postmasterStartTime;
      const term = this.#term !== null && isKnown ? this.#term : this.#beginTerm();
      term.postmaster = postmasterStartTime;
      if (!this.#avoids()) this.#hold(null);
    }
    if (verdict === 'same' && sortOrder.hold === null && this.#installation)
      this.#note({ served: this.#installation });
    // A write that was skipped or has failed is repeated here.
    this.#note({});
    void this.#apply();
  }

  /** Resolves once this primary admits clients, or has stopped. @returns how many indexes it has rebuilt for that */
  withdrawn(): Promise<number> {
    return this.#term?.withdrawn.promise ?? Promise.resolve(0);
  }

  #avoids(): boolean {
    return !this.#isServed && this.#status.snapshot().settings.usesOutdatedIndexes !== true;
  }

  #isNewInstallation(): boolean {
    return !this.#installation || this.#installation !== this.#record.served;
  }

  async #readInstallation(): Promise<void> {
    this.#installation = null;
    const read = await installation(this.#parts);
    if (read.known) this.#installation = read.value;
  }

  #note(change: LibraryRecord): void {
    this.#record = { ...this.#record, ...change };
    void this.#file.save(JSON.stringify(this.#record));
  }

  /** The next start or {@link #apply} carries it out. */
  #set(key: 'sortsDifferently' | 'checksIndexes', value: boolean): void {
    const { temporary } = this.#parts.configuration;
    this.#isApplyDue ||= temporary[key] !== value;
    temporary.set(key, value);
  }

  #hold(wanted: Status['sortOrder']['hold']): void {
    const hold = this.#avoids() ? wanted : null;
    const { sortOrder } = this.#status;
    if (hold === sortOrder.hold && (hold !== null) === (this.#record.holdsClients ?? false)) return;
    sortOrder.hold = hold;
    this.#set('checksIndexes', hold !== null);
    this.#note({ holdsClients: hold !== null });
    this.#status.changed();
  }

  /** Never rejects, because the next HA cycle tries again. */
  async #apply(): Promise<void> {
    const { temporary } = this.#parts.configuration;
    if (!this.#isApplyDue) return;
    this.#isApplyDue = false;
    await applyTemporarySettings(this.#parts).catch((error: unknown) =>
      this.#failures.warn(`could not apply the rules for outdated indexes: ${messageOf(error)}`),
    );
    this.#isApplyDue ||= temporary.version !== temporary.applied;
  }

  /** Never rejects, because a failure here must not prevent a promotion. */
  async #refuseClients(why: 'outdated' | 'unchecked'): Promise<void> {
    this.#hold(why);
    if (this.#status.sortOrder.hold === null) return;
    await this.#apply();
    const ending = endClientSessions(this.#parts, 'true');
    await within(this.#parts.clock, CHECK_MS, 'PostgreSQL', ending).catch((error: unknown) =>
      this.#failures.warn(`could not end the clients' sessions: ${messageOf(error)}`),
    );
  }

  async #checkBriefly(): Promise<void> {
    const { withdrawn } = this.#beginTerm();
    if (this.#status.sortOrder.hold !== 'unchecked') return;
    await within(this.#parts.clock, CHECK_MS, 'the check', withdrawn.promise).catch(() => 0);
  }

  #beginTerm(): Term {
    this.close();
    const term: Term = {
      postmaster: null,
      ended: new AbortController(),
      withdrawn: Promise.withResolvers(),
    };
    this.#term = term;
    void this.#repair(term).finally(() => term.withdrawn.resolve(0));
    return term;
  }

  /** Never rejects. It goes on until every database has been checked. */
  async #repair({ ended: { signal }, withdrawn }: Term): Promise<void> {
    const { sortOrder } = this.#status;
    const formerLibc = this.#record.libc;
    let databases: string[] | undefined;
    for (
      let pauseMs = FIRST_RETRY_MS;
      !signal.aborted;
      pauseMs = Math.min(2 * pauseMs, LAST_RETRY_MS)
    ) {
      try {
        databases = await repairIndexes({
          parts: this.#parts,
          signal,
          databases,
          formerLibc,
          isServed: this.#isServed,
          avoids: () => this.#avoids(),
          isLeftToUpgrade: () => {
            const upgrade = this.#status.snapshot().cluster?.upgrade;
            return upgrade !== undefined && awaitsStatistics(upgrade);
          },
          refuseClients: () => this.#refuseClients('outdated'),
          onMarked: (libc) => this.#note({ libc }),
          onWithdrawn: async (rebuilt) => {
            signal.throwIfAborted();
            if (sortOrder.hold === 'outdated')
              this.#parts.log('info', 'no outdated index is in use any more; admitting clients');
            // The health checks pass only once PostgreSQL has been told to admit clients.
            this.#set('checksIndexes', false);
            await this.#apply();
            this.#hold(null);
            withdrawn.resolve(rebuilt);
          },
        });
        if (databases.length === 0) return;
      } catch (error) {
        // The first failure is usually a server that is stopping.
        if (!signal.aborted && pauseMs > FIRST_RETRY_MS)
          this.#failures.warn(`the check of the indexes has failed: ${messageOf(error)}`);
        // A suspicion alone must not keep the cluster down.
        if (!signal.aborted && sortOrder.hold === 'unchecked' && pauseMs > FIRST_RETRY_MS)
          this.#hold(null);
      }
      await this.#parts.clock.wait(pauseMs, signal);
    }
  }
}
