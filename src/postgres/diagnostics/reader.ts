/** Collects the PostgreSQL part of a member's diagnostics. Each part can fail alone. */

import { attempt } from '../../base/attempt.ts';
import { awaitFields } from '../../base/objects.ts';
import { staggered } from '../../base/staggered.ts';
import type { Known, Upstream } from '../../core/model/model.ts';
import type { Diagnostics, LoginAttempt } from '../../protocol/diagnostics.ts';
import type { RefusedCheck } from '../../protocol/refusals.ts';
import type { ArchiveKeeper } from '../archive/keeper.ts';
import type { Credentials } from '../options.ts';
import type { Parts } from '../parts.ts';
import { inaccessibleFiles } from '../provision/inaccessible-files.ts';
import { failedLogin, refusalOfCheck, serverError } from '../sql/server-errors.ts';
import type { Row } from '../sql/session.ts';
import { readCommitSettings } from './commit-settings.ts';
import { readCopyFacts } from './copies.ts';
import { FileSearch } from './file-search.ts';
import { readHba } from './hba-rules.ts';
import { readLogicalSlots } from './logical-slots.ts';
import { tryLogin } from './logins.ts';
import { NamedCollations, readMismatches } from './named-collations.ts';
import { readOwnLogin, readOwnRoles } from './own-roles.ts';
import { diagnosticsSession } from './query.ts';
import { readArchive, readCertificates, readCollations, readRewind } from './server-facts.ts';
import { readSettings, unreportedSettings } from './settings.ts';
import { tryStandbyReads } from './standby-reads.ts';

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
  | 'unreportedSettings'
  | 'commitSettings'
  | 'failedReads'
  | 'hba'
  | 'rewind'
  | 'collations'
  | 'namedCollations'
  | 'archive'
  | 'postgresCertificates'
  | 'logins'
  | 'ownLogin'
  | 'ownRoles'
  | 'logicalSlots'
  | 'copies'
  | 'failedLogin'
  | 'refusals'
>;

const byWhat = (one: RefusedCheck, other: RefusedCheck): number => (one.what < other.what ? -1 : 1);

function tryLogins(
  { clock, options }: Parts,
  others: readonly Upstream[],
): Promise<LoginAttempt[]> {
  const inTurn = staggered(clock, SPREAD_MS / (2 * others.length));
  return Promise.all(
    others.flatMap((other) => [
      inTurn(() => tryLogin(options, other, 'replication')),
      inTurn(() => tryLogin(options, other, 'rewind')),
    ]),
  );
}

export class DiagnosticsReader {
  readonly #parts: Parts;
  readonly #archive: ArchiveKeeper;
  readonly #inTurn: ReturnType<typeof staggered>;
  readonly #namedCollations: NamedCollations;
  readonly #fileSearch: FileSearch;
  readonly #running = new Set<string>();

  constructor(parts: Parts, archive: ArchiveKeeper) {
    this.#parts = parts;
    this.#archive = archive;
    this.#inTurn = staggered(parts.clock, PREVIOUS_MS);
    this.#fileSearch = new FileSearch(parts.clock, (deeper) => inaccessibleFiles(parts, deeper));
    this.#namedCollations = new NamedCollations(parts.clock, (database, version) =>
      readMismatches(parts, database, version),
    );
  }

  /** Waits for a read in progress. Never rejects. */
  read(
    others: readonly Upstream[],
    poolerUsers: readonly Credentials[] = [],
  ): Promise<ServerDiagnostics> {
    return this.#inTurn(() => this.#read(others, poolerUsers));
  }

  async #read(
    others: readonly Upstream[],
    poolerUsers: readonly Credentials[],
  ): Promise<ServerDiagnostics> {
    const parts = this.#parts;
    const { select, loginError, close } = diagnosticsSession(parts);
    const refusals: RefusedCheck[] = [];
    const unreported = unreportedSettings(parts);
    const part = <T>(name: string, read: () => Promise<T>): Promise<Known<T>> =>
      this.#part(name, () =>
        read().catch((error: unknown) => {
          const refusal = refusalOfCheck(name, error);
          if (refusal !== null) refusals.push(refusal);
          throw error;
        }),
      );
    const { error, ...facts } = await awaitFields({
      ownLogin: this.#part('own login', () => readOwnLogin(parts)),
      ownRoles: this.#part('own roles', () => readOwnRoles(parts, select, poolerUsers)),
      settings: part('settings', () => readSettings(parts, select, unreported)),
      commitSettings: part('commit settings', () => readCommitSettings(select)),
      failedReads: part('reads', () => tryStandbyReads(parts, select)),
      hba: part('pg_hba', () => readHba(parts, select)),
      rewind: part('rewind privileges', () => readRewind(parts, select)),
      collations: part('collations', () => readCollations(select)),
      namedCollations: part('named collations', () => this.#namedCollations.read(select)),
      archive: part('archive', () => readArchive(parts, select, this.#archive)),
      postgresCertificates: part('certificates', () => readCertificates(parts, select)),
      logins: part('logins', () => tryLogins(parts, others)),
      logicalSlots: part('logical slots', () => readLogicalSlots(parts, select, others)),
      copies: part('files', () => readCopyFacts(parts, this.#fileSearch)),
      error: loginError(),
    });
    close();
    const failed = serverError(error) && failedLogin(parts.options.superuser.username, error);
    return {
      ...facts,
      unreportedSettings: unreported,
      ...(failed ? { failedLogin: failed } : { refusals: refusals.toSorted(byWhat) }),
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
