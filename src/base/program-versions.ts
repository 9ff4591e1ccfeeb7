/**
 * The versions of PostgreSQL and the other programs that Tenure supports, and the releases at which they change.
 * `npm run docs` makes docs/reference/versions.md from it. A difference in SQL or in a file's format stays with its code.
 */

export interface PostgresVersion {
  readonly major: number;
  /** The first release of pgBackRest that supports it. */
  readonly pgbackrest: string;
  readonly testedBuild: string;
  /** The systems' repositories do not have it yet, so no message advises it. */
  readonly isPrerelease?: true;
}

/** Oldest first. CONTRIBUTING.md says what to check before adding one. */
export const POSTGRES_VERSIONS: readonly PostgresVersion[] = [
  { major: 13, pgbackrest: '2.30', testedBuild: 'conda-forge' },
  { major: 14, pgbackrest: '2.34', testedBuild: 'conda-forge' },
  { major: 15, pgbackrest: '2.39', testedBuild: 'Debian 12' },
  { major: 16, pgbackrest: '2.46', testedBuild: 'conda-forge' },
  { major: 17, pgbackrest: '2.53.1', testedBuild: 'Debian 13, conda-forge' },
  { major: 18, pgbackrest: '2.55', testedBuild: '18.6 of Debian unstable, conda-forge' },
  // The releases 2.59.x of pgBackRest name only betas of it.
  {
    major: 19,
    pgbackrest: '2.60',
    testedBuild: '19rc1 of Debian experimental',
    isPrerelease: true,
  },
];

const majorsOf = (versions: readonly PostgresVersion[]): number[] =>
  versions.map(({ major }) => major);

export const OLDEST_VERSION = Math.min(...majorsOf(POSTGRES_VERSIONS));
export const NEWEST_VERSION = Math.max(...majorsOf(POSTGRES_VERSIONS));
export const ADVISED_VERSION = Math.max(
  ...majorsOf(POSTGRES_VERSIONS.filter((one) => !one.isPrerelease)),
);

export const postgresVersion = (major: number): PostgresVersion | undefined =>
  POSTGRES_VERSIONS.find((one) => one.major === major);

/** By the name of the executable. `init` and `join` refuse a version before `oldest`. */
export const PROGRAMS = {
  openssl: { title: 'OpenSSL', oldest: '1.1', tested: ['3.0', '3.5'] },
  etcd: { title: 'etcd', oldest: '3.4', tested: ['3.4.23', '3.5.16', '3.5.30'] },
  haproxy: { title: 'HAProxy', oldest: '2.6', tested: ['2.6', '3.0', '3.2'] },
  pgbouncer: { title: 'PgBouncer', oldest: '1.16', tested: ['1.18', '1.24', '1.26.1'] },
  pgbackrest: { title: 'pgBackRest', oldest: '2.41', tested: ['2.45', '2.55', '2.60'] },
} as const;

export type ProgramName = keyof typeof PROGRAMS;

export interface VersionRange {
  readonly from?: string;
  readonly before?: string;
}

/** What some versions of a program do, and others do not. */
export interface Behavior {
  readonly program: ProgramName;
  readonly ranges: readonly VersionRange[];
  /** For the manual: what the program does, and Tenure's response. */
  readonly text: string;
}

export const BEHAVIORS = {
  revokesLiveLeases: {
    program: 'etcd',
    ranges: [
      { from: '3.4', before: '3.4.31' },
      { from: '3.5', before: '3.5.13' },
    ],
    text: 'It can revoke live leases after a member was frozen, which risks two primaries. `init`, `join` and `doctor` warn.',
  },
  readsStale: {
    program: 'etcd',
    ranges: [
      { from: '3.4', before: '3.4.42' },
      { from: '3.5', before: '3.5.28' },
      { from: '3.6', before: '3.6.9' },
    ],
    text: 'A leader that was frozen and replaced can, rarely, answer a linearizable read with stale data. That [can delay a fence](../design/guarantees.md#stale-reads-of-etcd).',
  },
  // etcd 3.6 reads the members from a store in which 3.5.1 to 3.5.19 do not record a learner's promotion. Later versions
  // can inherit that record in a snapshot.
  hindersUpgrade: {
    program: 'etcd',
    ranges: [{ from: '3.5', before: '3.5.26' }],
    text: 'After an upgrade straight to 3.6, promoted learners can be learners again. `join` refuses 3.6 beside it.',
  },
  tracksExtraParameters: {
    program: 'pgbouncer',
    ranges: [{ from: '1.20' }],
    text: "It has `track_extra_parameters`, in which Tenure lists JDBC's `extra_float_digits`.",
  },
  confusesRoles: {
    program: 'pgbouncer',
    ranges: [{ from: '1.17', before: '1.26.1' }],
    text: "The password of one role in `auth_file` opens every other role (CVE-2026-107350). Before 1.19 that file has all roles, so Tenure then requires Debian's fixed package.",
  },
  hangsBeforeLogin: {
    program: 'pgbouncer',
    ranges: [{ from: '1.20', before: '1.26.1' }],
    text: 'With `ignore_startup_parameters`, any client can make it hang (CVE-2026-107349). `doctor` warns.',
  },
  lacksPreparedStatements: {
    program: 'pgbouncer',
    ranges: [{ before: '1.21' }],
    text: 'It does not support prepared statements. `init` and `join` warn.',
  },
  sizesPoolsOfRoles: {
    program: 'pgbouncer',
    ranges: [{ from: '1.23' }],
    text: 'A role can have its own `pool_size`, and settings without being in `auth_file`.',
  },
  limitsClientsOfPools: {
    program: 'pgbouncer',
    ranges: [{ from: '1.24' }],
    text: 'It can limit the clients of a database or a role.',
  },
  keepsConnectionsAtReload: {
    program: 'pgbouncer',
    ranges: [{ from: '1.24' }],
    text: 'A reload keeps its TLS connections to the server, so Tenure sends `RECONNECT` to shrink a busy pool.',
  },
  crashesAtReload: {
    program: 'pgbouncer',
    ranges: [{ from: '1.24' }],
    text: 'A reload during the TLS handshake of a server connection can crash it, as seen in 1.24.1 and 1.26.1. Tenure holds new connections back during its own reloads.',
  },
  tracksReadOnly: {
    program: 'pgbouncer',
    ranges: [{ from: '1.26' }],
    text: 'It keeps `default_transaction_read_only` for each client. Tenure disconnects the clients when a full disk changes that setting.',
  },
  lacksAnnotations: {
    program: 'pgbackrest',
    ranges: [{ before: '2.41' }],
    text: 'It has no annotations, in which Tenure records facts about a backup.',
  },
  stopsAtPageErrors: {
    program: 'pgbackrest',
    ranges: [{ from: '2.60' }],
    text: 'Its `restore` and `expire` fail at a backup with invalid page checksums. Tenure reports such a backup as damaged, and turns `checksum-page-error` off unless you set it.',
  },
} as const satisfies Record<string, Behavior>;

export type BehaviorName = keyof typeof BEHAVIORS;

/** The first version number in a program's output, such as 1.24.1. */
export const versionIn = (text: string): string | null => /\d+(?:\.\d+)+/.exec(text)?.[0] ?? null;

/** For sorting. A missing part counts as 0, and a suffix such as `-rc.1` is ignored. */
export function compareVersions(one: string, other: string): number {
  const part = (version: string, at: number): number =>
    Number(versionIn(version)?.split('.')[at] ?? 0);
  return [0, 1, 2].map((at) => part(one, at) - part(other, at)).find(Boolean) ?? 0;
}

export const isAtLeast = (version: string, least: string): boolean =>
  compareVersions(version, least) >= 0;

/** Whether the program is known to behave so. @param version a number, or the output that has it */
export function hasBehavior(name: BehaviorName, version: string): boolean {
  const isWithin = ({ from, before }: VersionRange): boolean =>
    (from === undefined || isAtLeast(version, from)) &&
    (before === undefined || !isAtLeast(version, before));
  return versionIn(version) !== null && BEHAVIORS[name].ranges.some(isWithin);
}

/** The first releases without the behavior, such as `3.4.31, 3.5.13`. */
export const fixedIn = (name: BehaviorName): string =>
  BEHAVIORS[name].ranges.flatMap(({ before }: VersionRange) => before ?? []).join(', ');
