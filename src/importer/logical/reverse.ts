/**
 * --reversible: the source subscribes to the target. The subscription runs before the cut-over, so that the standbys
 * have the slot by then. Its publication publishes nothing until the forward subscription is gone. PostgreSQL decodes
 * each change with the publication of its time, so no change returns to the source, wherever the slot resumes.
 */

import { randomBytes } from 'node:crypto';
import { escapeIdentifier, escapeLiteral } from 'pg';
import { hostPort } from '../../core/model/address.ts';
import { type Connection, NO_STATEMENT_LOGGING } from '../connection.ts';
import { contentKey } from '../contents.ts';
import type { Job } from '../job.ts';
import type { Table } from '../tables.ts';
import {
  alterDatabase,
  databaseSetting,
  flushedLsn,
  MAINTENANCE_DATABASE,
  type Target,
} from '../target.ts';
import { firingTriggers, setTriggers, type Trigger } from '../triggers.ts';
import { guardTables, removeGuard } from '../write-guard.ts';
import { runningSubscriptions, setSubscriptions, subscriptionNames } from './own-subscriptions.ts';
import { dropSlot, dropSubscription, Replication } from './replication.ts';
import { unreplicatedState } from './unreplicated.ts';

/** A setting of the source database from the cut-over on: how it was before, and what a rollback has to know. */
export interface ReverseRecord {
  readonly name: string;
  readonly connectionLimit: number;
  readonly readOnly: string | null;
  /** Disabled, because the rows that they wrote in the target are replicated too. */
  readonly triggers: readonly Trigger[];
  /** The OIDs of the source's own subscriptions, which are disabled. Absent: none was. */
  readonly subscriptions?: readonly string[];
  /** The `contentKey` of each relation that the import left out. */
  readonly excluded: readonly string[];
  /** The target's `unreplicatedState` at the cut-over. */
  readonly baseline: Readonly<Record<string, string>>;
  /** The source has every row of the closed target. From here on, a rollback can only be completed. */
  readonly rolledBack?: true;
}

export const RECORD = 'tenure.reversible_import';
const READ_ONLY = 'default_transaction_read_only';
/** Covers the restarts of several standbys, which take turns. */
const COPIES_MS = 180_000;

export class Reverse {
  /** Of the role, the publication, the slot and the subscription. */
  readonly name: string;
  readonly #job: Job;
  readonly #source: Connection;
  readonly #target: Target;
  #replication: Replication | undefined;
  /** Afterwards, writers may keep the source from ever catching up completely. */
  #cutoverLsn: string | undefined;

  constructor(job: Job, source: Connection, target: Target, name: string) {
    this.name = name;
    this.#job = job;
    this.#source = source;
    this.#target = target;
  }

  /** Subscribes in a transaction that is rolled back, and leaves no role. */
  async tryLogin(): Promise<void> {
    const { admin, database } = this.#target;
    const tried = (await this.#target.exists()) ? database : MAINTENANCE_DATABASE;
    const login = await this.#newLogin(tried);
    const trial = new Replication(this.#job, admin, this.#source, this.name);
    const rejection = await trial.rejection(login);
    await this.#target.replicated();
    const { members } = await this.#job.operator.slot(this.name);
    for (const { host, port } of rejection === null ? members.slice(1) : []) {
      const why = await trial.rejection({
        ...login,
        host,
        port: String(port),
        target_session_attrs: 'any',
      });
      if (why !== null)
        this.#job.warn(
          `the source could not follow a failover to ${hostPort(host, port)} (${why})`,
        );
    }
    await dropReverse(this.#job, admin, this.name);
    if (rejection !== null)
      throw new Error(
        `the source cannot subscribe to the cluster; it must reach the members' PostgreSQL ports, and postgresql.pg_hba must admit the role ${this.name} (${rejection})`,
      );
  }

  /** The forward subscription may still run. */
  async subscribe(copy: Connection, tables: readonly Table[]): Promise<void> {
    const [job, { name }] = [this.#job, this];
    const replication = new Replication(job, copy, this.#source, name);
    this.#replication = replication;
    await job.step(`Creating the reverse subscription ${name}`, async () => {
      await copy.query(`CREATE PUBLICATION ${name} WITH (publish = '')`);
      await replication.addTables(tables);
      // The consumer of a failover slot gets no commit that a failover could lose.
      const failover = (await copy.majorVersion()) >= 17 ? ', failover => true' : '';
      await copy.query(`SELECT pg_create_logical_replication_slot($1, 'pgoutput'${failover})`, [
        name,
      ]);
      await replication.subscribe(await this.#newLogin(this.#target.database));
      await replication.catchUp();
    });
    const deadline = job.clock.now() + COPIES_MS;
    let lacking: readonly string[] = [];
    const copied = async (): Promise<boolean> => {
      ({ lacking } = await job.operator.slot(name));
      return lacking.length === 0 || job.clock.now() > deadline;
    };
    await job.step('Waiting for the standbys to copy its slot', () => job.until(copied, 500));
    job.warnOf(
      'a failover to these members would lose the way back; see tenurectl doctor',
      lacking,
    );
  }

  async catchUp(): Promise<void> {
    await this.#replication?.watch();
    await this.#replication?.catchUp(this.#cutoverLsn);
  }

  /** The members may have changed since the import. */
  async reconnect(replication: Replication): Promise<void> {
    await replication.setLogin(await this.#newLogin(this.#target.database));
  }

  /** The role is the subscription's own, so the source stores no password that `rotate` replaces. */
  async #newLogin(database: string): Promise<Record<string, string>> {
    const [{ name }, { admin }] = [this, this.#target];
    const password = randomBytes(24).toString('hex');
    const exists = await admin.exists('SELECT FROM pg_roles WHERE rolname = $1', [name]);
    await admin.query(`${exists ? 'ALTER' : 'CREATE'} ROLE ${name} LOGIN REPLICATION PASSWORD '${password}';
      COMMENT ON ROLE ${name} IS ${escapeLiteral(roleComment(this.#target))};
      GRANT CONNECT ON DATABASE ${escapeIdentifier(database)} TO ${name}`);
    await this.#source.query(
      `SELECT set_config(name, split_part(pair, '=', 2), false)
         FROM pg_settings JOIN unnest($1::text[]) pair ON name = split_part(pair, '=', 1)`,
      [NO_STATEMENT_LOGGING],
    );
    const { members } = await this.#job.operator.slot(name);
    const tls = await admin.exists('SELECT FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl');
    return {
      host: members.map(({ host }) => host).join(),
      port: members.map(({ port }) => port).join(),
      target_session_attrs: 'read-write',
      dbname: database,
      user: name,
      password,
      sslmode: tls ? 'require' : 'prefer',
    };
  }

  /** In the cut-over, once the target has every change and before its event triggers are enabled. */
  async publish(copy: Connection): Promise<void> {
    const actions = 'insert, update, delete, truncate';
    await copy.query(`ALTER PUBLICATION ${this.name} SET (publish = '${actions}')`);
    this.#cutoverLsn = await flushedLsn(copy);
  }

  /** An apply worker obeys ALLOW_CONNECTIONS, so other means must keep everything else from writing to the source. */
  async restrictSource(copy: Connection, excluded: readonly string[]): Promise<void> {
    const source = this.#source;
    const { database } = source.endpoint;
    const limit = 'SELECT datconnlimit FROM pg_database WHERE datname = current_database()';
    const state = [...(await unreplicatedState(copy))];
    const subscriptions = await runningSubscriptions(source, this.name);
    const record: ReverseRecord = {
      name: this.name,
      connectionLimit: Number(await source.value(limit)),
      readOnly: await databaseSetting(source, database, READ_ONLY),
      triggers: await firingTriggers(source),
      subscriptions,
      excluded: excluded.map(contentKey),
      baseline: Object.fromEntries(state.map(([kind, sum]) => [kind, String(sum)])),
    };
    await source.query('BEGIN');
    await setTriggers(source, record.triggers, 'disabled');
    await setSubscriptions(source, subscriptions, 'disabled');
    await guardTables(source, this.name, excluded);
    const changes = ['CONNECTION LIMIT 0', `SET ${READ_ONLY} = on`, storing(record)];
    await alterDatabase(source, database, changes);
    await source.query('COMMIT');
    this.#job.warnOf(
      'these subscriptions of the source are disabled, and their publishers retain WAL until you subscribe in the cluster or drop their slots',
      await subscriptionNames(source, subscriptions, 'disabled'),
    );
  }

  /** Waits until the subscription has resumed after the cut-over. */
  async verify(): Promise<void> {
    await this.#job.step('Checking the reverse subscription', () => this.catchUp());
    this.#job.say('The source follows the cluster until you run import --rollback or --finish');
  }
}

const roleComment = ({ database }: Target): string => `Replicates ${database} to its source`;

export const reverseOf = (importName: string): string => importName.replace('import', 'reverse');

/** The role remembers the name, because a major upgrade changes the system identifier in `importName`. */
export async function reverseName(target: Target): Promise<string> {
  const [name = reverseOf(target.importName)] = await target.admin.column(
    "SELECT rolname FROM pg_roles WHERE rolname ~ '^tenure_reverse_[0-9a-f]{12}$' AND shobj_description(oid, 'pg_authid') = $1",
    [roleComment(target)],
  );
  return name;
}

/** Drops the slot and the role. Needs no connection to the target database, which may be closed. */
export async function dropReverse(job: Job, admin: Connection, name: string): Promise<void> {
  await dropSlot(job, admin, name);
  if (await admin.exists('SELECT FROM pg_roles WHERE rolname = $1', [name]))
    await admin.query(`DROP OWNED BY ${name}; DROP ROLE ${name}`);
}

/** Null also if the source follows another cluster or database. */
export async function readRecord(
  beside: Connection,
  database: string,
  name: string,
): Promise<ReverseRecord | null> {
  const record = JSON.parse((await databaseSetting(beside, database, RECORD)) ?? 'null');
  return record?.name === name ? (record as ReverseRecord) : null;
}

/** The event triggers come last, so that they record nothing of this. */
export async function unsubscribeSource(
  source: Connection,
  name: string,
  record: ReverseRecord | null,
): Promise<void> {
  if (await source.exists('SELECT FROM pg_subscription WHERE subname = $1', [name]))
    await dropSubscription(source, name);
  await removeGuard(source, name);
  await setTriggers(source, record?.triggers ?? [], 'enabled');
}

export const storing = (record: ReverseRecord): string =>
  `SET ${RECORD} = ${escapeLiteral(JSON.stringify(record))}`;

/** The changes that undo `restrictSource`, but keep the record. */
export const admitting = ({ connectionLimit, readOnly }: ReverseRecord): string[] => [
  `CONNECTION LIMIT ${Number(connectionLimit)}`,
  readOnly === null ? `RESET ${READ_ONLY}` : `SET ${READ_ONLY} = ${escapeLiteral(readOnly)}`,
];
