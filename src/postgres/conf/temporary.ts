/** Settings that follow the member's state: a disk lacks room, the data are damaged, indexes are outdated, it takes no reads, or it was just promoted. */
import type { Refusal } from '../../protocol/disk-reserve.ts';
import type { LocalPostgresOptions } from '../options.ts';
import type { ServerSettings } from '../postgres.ts';
import { WITHOUT_SORT_ORDER } from '../sql/collations.ts';
import { withoutTemporary } from './conffile.ts';
import { gateLines, quoteUser } from './hba.ts';
import { hbaFiles } from './hba-files.ts';

const FULL_DISK = {
  default_transaction_read_only: 'on',
  // Vacuuming a freshly loaded table writes all of it to the WAL again.
  autovacuum: 'off',
  // A checkpoint then frees old segments instead of renaming them.
  wal_recycle: 'off',
};

type Switch =
  'refuses' | 'keepsWal' | 'isDamaged' | 'noloadbalance' | 'sortsDifferently' | 'checksIndexes';

export class TemporarySettings {
  /** A standby has the same parameters, so that they apply from the moment of its promotion. */
  refuses: Refusal | null = null;
  /** pg_wal has unarchived files that a restartpoint would delete. */
  keepsWal = false;
  /** As a standby, the member refuses clients. */
  isDamaged = false;
  /** The member has that tag. */
  noloadbalance = false;
  /** As a standby, the member sorts text differently than the indexes expect. */
  sortsDifferently = false;
  /** The member refuses clients until it knows that no outdated index is in use. */
  checksIndexes = false;
  /**
   * The first checkpoint after a failover is still to come. It would recycle the segments that the standby has collected, up to
   * `max_wal_size`, and pg_rewind would then copy all those unused files to the former primary.
   */
  expectsRewind = false;
  version = 0;
  /** The version that a running server is known to have. */
  applied = 0;
  #backlogChecked = false;

  /** A previous daemon's protection of unarchived WAL stays in postgresql.conf until this one has checked the backlog. */
  resumeFrom(conf: string): void {
    if (this.#backlogChecked) return;
    this.keepsWal = conf.includes('wal_keep_size', withoutTemporary(conf).length);
  }

  set<K extends Switch>(key: K, value: this[K]): void {
    if (this[key] !== value) this.version++;
    this[key] = value;
    if (key === 'keepsWal') this.#backlogChecked = true;
  }

  refusesClients(role: 'primary' | 'standby' | 'recovering'): boolean {
    if (this.checksIndexes) return true;
    return role === 'primary' ? this.refuses === 'clients' : this.isDamaged;
  }

  parameters(role: 'primary' | 'standby'): Readonly<Record<string, string>> {
    return {
      ...(this.refuses !== null && FULL_DISK),
      ...((this.checksIndexes || (this.sortsDifferently && role === 'standby')) &&
        WITHOUT_SORT_ORDER),
      ...(this.expectsRewind && role === 'primary' && { wal_recycle: 'off' }),
      ...(this.keepsWal && role === 'standby' && { wal_keep_size: '2097151MB' }),
    };
  }
}

/** Tenure's roles that log in over TCP. The superuser is left out where possible, as applications may use it too. */
export function networkRoles(
  { superuser, replication, rewind = superuser, useUnixSocket }: LocalPostgresOptions,
  { parameters }: ServerSettings,
): string[] {
  const hasSocket = useUnixSocket && parameters.unix_socket_directories?.startsWith('/');
  return [replication, rewind, ...(hasSocket ? [] : [superuser])].map((one) => one.username);
}

/**
 * The pg_hba rules of a server that refuses clients. Null: Tenure does not write that file.
 * @param path of pg_hba.conf, for the files that the rules name
 */
export async function rulesWithoutClients(
  options: LocalPostgresOptions,
  settings: ServerSettings,
  path: string,
): Promise<readonly string[] | null> {
  const { pgHba } = settings;
  if (pgHba === null) return null;
  const { username } = options.superuser;
  const remote = networkRoles(options, settings);
  const lines = await gateLines(path, [...new Set([username, ...remote])], {
    ...hbaFiles,
    text: async (one) => (one === path ? pgHba.join('\n') : await hbaFiles.text(one)),
  });
  // The daemon may be admitted only as the member of a group.
  if (!lines?.some((line) => line.includes(quoteUser(username)))) return pgHba;
  return remote.includes(username)
    ? lines
    : [`host all ${quoteUser(username)} all reject`, ...lines];
}
