/** Collects the PostgreSQL part of a member's diagnostics. Each part can fail alone. */

import { attempt } from '../../base/attempt.ts';
import { staggered } from '../../base/staggered.ts';
import type { Known, Upstream } from '../../core/model/model.ts';
import type { Diagnostics } from '../../protocol/diagnostics.ts';
import type { ArchiveKeeper } from '../archive/keeper.ts';
import type { Parts } from '../parts.ts';
import type { Row } from '../sql/session.ts';
import { readCommitSettings } from './commit-settings.ts';
import { readHba } from './hba-rules.ts';
import { readLogicalSlots } from './logical-slots.ts';
import { tryLogin } from './logins.ts';
import { NamedCollations, readMismatches } from './named-collations.ts';
import { diagnosticsSession } from './query.ts';
import {
  readArchive,
  readCertificates,
  readCollations,
  readRewind,
  readSettings,
} from './server-facts.ts';

const LIMIT_MS = 4500;
/** The logins to the other members begin within this time. */
const SPREAD_MS = 500;
/** How long a read for `doctor` waits for one that the schedule has begun. */
const PREVIOUS_MS = 2000;
const BACKENDS = `SELECT json_agg(a) AS backends
  FROM (SELECT pid::text, usename, datname FROM pg_stat_activity WHERE client_port IS NOT NULL) a`;

const LOGINS = `SELECT
  ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit NOT IN (0, -2)) AS databases,
  ARRAY(SELECT usename FROM pg_shadow WHERE passwd IS NOT NULL AND (valuntil IS NULL OR valuntil > now())) AS roles`;

export type Logins = Readonly<Record<'databases' | 'roles', readonly string[]>>;

type ServerDiagnostics = Pick<
  Diagnostics,
  | 'settings'
  | 'commitSettings'
  | 'hba'
  | 'rewind'
  | 'collations'
  | 'namedCollations'
  | 'archive'
  | 'postgresCertificates'
  | 'logins'
  | 'logicalSlots'
>;

export class DiagnosticsReader {
  readonly #parts: Parts;
  readonly #archive: ArchiveKeeper;
  readonly #inTurn: ReturnType<typeof staggered>;
  readonly #namedCollations: NamedCollations;
  readonly #running = new Set<string>();

  constructor(parts: Parts, archive: ArchiveKeeper) {
    this.#parts = parts;
    this.#archive = archive;
    this.#inTurn = staggered(parts.clock, PREVIOUS_MS);
    this.#namedCollations = new NamedCollations(parts.clock, (database, version) =>
      readMismatches(parts, database, version),
    );
  }

  /** Waits for a read in progress. Never rejects. */
  read(others: readonly Upstream[]): Promise<ServerDiagnostics> {
    return this.#inTurn(() => this.#read(others));
  }

  async #read(others: readonly Upstream[]): Promise<ServerDiagnostics> {
    const parts = this.#parts;
    const inTurn = staggered(parts.clock, SPREAD_MS / (2 * others.length));
    const { select, close } = diagnosticsSession(parts);
    const [
      settings,
      commitSettings,
      hba,
      rewind,
      collations,
      namedCollations,
      archive,
      postgresCertificates,
      logins,
      logicalSlots,
    ] = await Promise.all([
      this.#part('settings', () => readSettings(parts, select)),
      this.#part('commit settings', () => readCommitSettings(select)),
      this.#part('pg_hba', () => readHba(parts, select)),
      this.#part('rewind privileges', () => readRewind(parts, select)),
      this.#part('collations', () => readCollations(select)),
      this.#part('named collations', () => this.#namedCollations.read(select)),
      this.#part('archive', () => readArchive(parts, select, this.#archive)),
      this.#part('certificates', () => readCertificates(parts, select)),
      this.#part('logins', () =>
        Promise.all(
          others.flatMap((other) => [
            inTurn(() => tryLogin(parts.options, other, 'replication')),
            inTurn(() => tryLogin(parts.options, other, 'rewind')),
          ]),
        ),
      ),
      this.#part('logical slots', () => readLogicalSlots(parts, select, others)),
    ]);
    close();
    return {
      settings,
      commitSettings,
      hba,
      rewind,
      collations,
      namedCollations,
      archive,
      postgresCertificates,
      logins,
      logicalSlots,
    };
  }

  /** `pid`, `usename` and `datname` of each client session. @throws as Session.query */
  async backends(): Promise<readonly Row[]> {
    const { select, close } = diagnosticsSession(this.#parts);
    return (await select<{ backends: Row[] }>(BACKENDS).finally(close)).backends;
  }

  /** The databases and the roles that a pooler's clients may use. @throws as Session.query */
  logins(): Promise<Logins> {
    const { select, close } = diagnosticsSession(this.#parts);
    return select<Logins>(LOGINS).finally(close);
  }

  /** A part that hangs is not begun again: on a hung disk, each try would block another thread of libuv's pool. */
  async #part<T>(name: string, read: () => Promise<T>): Promise<Known<T>> {
    if (this.#running.has(name)) return { known: false, why: 'an earlier read has not returned' };
    this.#running.add(name);
    return await attempt(
      this.#parts.clock,
      LIMIT_MS,
      'PostgreSQL',
      read().finally(() => this.#running.delete(name)),
    );
  }
}
