/** The publication, slot and subscription of an import. All three have the same name. */
import { escapeLiteral } from 'pg';
import { messageOf } from '../../base/errors.ts';
import { formatConninfo } from '../../postgres/sql/conninfo.ts';
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import { beginSnapshot, type Table } from '../tables.ts';
import { flushedLsn } from '../target.ts';
import { applyFailure } from './apply-failure.ts';
import { removePassword, storePassword } from './passfile.ts';

/** PostgreSQL restarts a failing apply worker for ever. Without progress, these limits stop the import. */
const MAX_ERRORS = 3;
const MAX_RESTARTS = 5;
const MAX_DISCONNECTED_MS = 60_000;

/** The connection parameters with which the subscriber finds the publisher and logs in. */
type Login = Readonly<Record<string, string>>;

/** `source` publishes and `copy` subscribes. In the reverse direction, `source` is the cluster. */
export class Replication {
  readonly #job: Job;
  readonly #source: Connection;
  readonly #copy: Connection;
  readonly #name: string;
  readonly #sendersSinceProgress = new Set<string>();
  #confirmed = '';
  #connectedAt = 0;
  #countsErrors = false;
  #errors = 0;
  #errorsAtProgress = 0;
  /** As of the last check, for progress messages. */
  lag = 'unknown';

  constructor(job: Job, source: Connection, copy: Connection, name: string) {
    this.#job = job;
    this.#source = source;
    this.#copy = copy;
    this.#name = name;
  }

  /** Leaves the source connection in the snapshot at which the slot starts, and returns its name. */
  publish(tables: readonly Table[]): Promise<string> {
    const work = async (): Promise<string> => {
      await this.#source.query(`CREATE PUBLICATION ${this.#name}`);
      // A trial while the publication is empty finds a network or login problem before the long copy.
      await this.trySubscribing();
      await this.addTables(tables);
      const sender = await this.#job.connect({ ...this.#source.endpoint, replication: 'database' });
      const [slot] = await sender.query(
        `CREATE_REPLICATION_SLOT ${this.#name} LOGICAL pgoutput EXPORT_SNAPSHOT`,
      );
      if (!slot?.snapshot_name)
        throw new Error('the source exported no snapshot for the replication slot');
      return await beginSnapshot(this.#source, tables, slot.snapshot_name).finally(() =>
        sender.close(),
      );
    };
    return this.#job.step(
      `Creating publication and slot ${this.#name}`,
      work,
      () => 'waiting for open transactions on the source',
    );
  }

  /** FOR ALL TABLES would break UPDATE on a table that is created later without a key. */
  async addTables(tables: readonly Table[]): Promise<void> {
    for (const { name, publishable } of tables)
      if (publishable)
        await this.#source.query(`ALTER PUBLICATION ${this.#name} ADD TABLE ONLY ${name}`);
  }

  /** Why the subscription could not be created, or null. */
  async rejection(login: Login): Promise<string | null> {
    const rejection = await this.#copy.rejection(`BEGIN; ${await this.#createSubscription(login)}`);
    await this.#copy.query('ROLLBACK');
    return rejection;
  }

  async trySubscribing(): Promise<void> {
    const rejection = await this.rejection(await this.#ownLogin());
    await removePassword(this.#copy, this.#name);
    if (rejection !== null)
      throw new Error(
        `the leader cannot subscribe to the source; the URL must also work from the leader's machine (${rejection})`,
      );
  }

  /** @param login default: that of the publisher's connection */
  async subscribe(login?: Login): Promise<void> {
    await this.#copy.query(await this.#createSubscription(login ?? (await this.#ownLogin())));
    await this.watch();
  }

  async setLogin(login: Login): Promise<void> {
    await this.#copy.query(`ALTER SUBSCRIPTION ${this.#name} CONNECTION ${this.#conninfo(login)}`);
  }

  /** Makes `check` ignore the errors and disconnections so far. */
  async watch(): Promise<void> {
    this.#countsErrors = (await this.#copy.majorVersion()) >= 15;
    this.#errors = this.#errorsAtProgress = await this.#errorCount();
    this.#connectedAt = this.#job.clock.now();
  }

  async #ownLogin(): Promise<Login> {
    const { endpoint } = this.#source;
    const { host, port, database } = endpoint;
    const { username, password: _, ...more } = endpoint.user;
    const passfile = await storePassword(this.#copy, this.#name, endpoint);
    return { host, port: String(port), dbname: database, user: username, ...more, ...passfile };
  }

  #conninfo(login: Login): string {
    // target_session_attrs would pass over a primary that is read-only because its disk is full.
    const options =
      '-c DateStyle=ISO -c IntervalStyle=postgres -c extra_float_digits=3 -c default_transaction_read_only=off';
    const conninfo = formatConninfo(
      Object.entries({
        connect_timeout: '20',
        // A subscription's login ignores connect_timeout, and wal_receiver_timeout applies only afterwards.
        keepalives_idle: '10',
        keepalives_interval: '10',
        tcp_user_timeout: '60000',
        options,
        ...login,
      }),
    );
    return escapeLiteral(conninfo);
  }

  async #createSubscription(login: Login): Promise<string> {
    // Since PostgreSQL 16 changes are applied as the table's owner, whom row-level security may bind.
    const owner = (await this.#copy.majorVersion()) >= 16 ? ', run_as_owner = true' : '';
    // With the default, off, the source would discard changes that no standby has yet.
    return `CREATE SUBSCRIPTION ${this.#name} CONNECTION ${this.#conninfo(login)}
      PUBLICATION ${this.#name} WITH (create_slot = false, copy_data = false, synchronous_commit = on${owner})`;
  }

  /** Waits until the subscriber has flushed what the publisher has committed, by default so far. */
  async catchUp(upTo?: string): Promise<void> {
    const lsn = upTo ?? (await flushedLsn(this.#source));
    await this.#job.until(() => this.check(lsn), 50);
  }

  /** Whether the target has confirmed `lsn`. @throws Error replication is broken */
  async check(lsn = '0/0'): Promise<boolean> {
    // After a failover the subscription would resume, but skip the changes that the old leader alone had.
    await this.#copy.query('SELECT');
    const [slot] = await this.#source.query<{
      pid: string | null;
      confirmed: string;
      reached: string;
      lag: string;
    }>(
      `SELECT active_pid AS pid, confirmed_flush_lsn AS confirmed, confirmed_flush_lsn >= $2 AS reached,
              pg_size_pretty(pg_current_wal_lsn() - confirmed_flush_lsn) AS lag
         FROM pg_replication_slots WHERE slot_name = $1 AND restart_lsn IS NOT NULL`,
      [this.#name, lsn],
    );
    if (slot === undefined)
      throw new Error(
        `replication slot ${this.#name} was dropped or invalidated on the ${this.#source.endpoint.side}`,
      );
    const now = this.#job.clock.now();
    if (slot.confirmed !== this.#confirmed) {
      this.#sendersSinceProgress.clear();
      this.#errorsAtProgress = this.#errors;
    }
    await this.#reportErrors();
    if (slot.confirmed !== this.#confirmed || slot.pid !== null) this.#connectedAt = now;
    if (slot.pid !== null) this.#sendersSinceProgress.add(slot.pid);
    this.#confirmed = slot.confirmed;
    this.lag = slot.lag;
    if (
      this.#errors - this.#errorsAtProgress >= MAX_ERRORS ||
      this.#sendersSinceProgress.size > MAX_RESTARTS ||
      now - this.#connectedAt > MAX_DISCONNECTED_MS
    )
      throw new Error(`the subscription cannot apply changes; ${await applyFailure(this.#copy)}`);
    return slot.reached === 't';
  }

  /** A lost connection counts too, so one error does not end the import. */
  async #reportErrors(): Promise<void> {
    const count = await this.#errorCount();
    if (count > this.#errors)
      this.#job.warn(
        `the subscription failed to apply a change; ${await applyFailure(this.#copy)}`,
      );
    this.#errors = count;
  }

  async #errorCount(): Promise<number> {
    if (!this.#countsErrors) return 0;
    const [count = '0'] = await this.#copy.column(
      'SELECT apply_error_count FROM pg_stat_subscription_stats WHERE subname = $1',
      [this.#name],
    );
    return Number(count);
  }

  async unsubscribe(): Promise<void> {
    await dropSubscription(this.#copy, this.#name);
    await removePassword(this.#copy, this.#name);
    await dropSlot(this.#job, this.#source, this.#name);
  }

  /** Ends the source's snapshot. The import is complete without this, so a failure is a warning. */
  async dropPublication(): Promise<void> {
    const drop = `DROP PUBLICATION ${this.#name}`;
    try {
      await this.#source.query('ROLLBACK');
      await this.#source.query(drop);
    } catch (error) {
      this.#job.warn(`if you reopen the source, run ${drop} there (${messageOf(error)})`);
    }
  }
}

/** Works without a connection to the source. */
export async function dropSubscription(copy: Connection, name: string): Promise<void> {
  await copy.query(`ALTER SUBSCRIPTION ${name} DISABLE`);
  await copy.query(`ALTER SUBSCRIPTION ${name} SET (slot_name = NONE)`);
  await copy.query(`DROP SUBSCRIPTION ${name}`);
}

export async function dropSlot(job: Job, source: Connection, name: string): Promise<void> {
  const slot = `FROM pg_replication_slots WHERE slot_name = ${escapeLiteral(name)}`;
  await job.until(async () => {
    await source.query(`SELECT pg_terminate_backend(active_pid) ${slot}`);
    // A subscriber that is still running can take the slot again at any moment.
    await source.rejection(`SELECT pg_drop_replication_slot(slot_name) ${slot} AND NOT active`);
    return !(await source.exists(`SELECT ${slot}`));
  });
}
