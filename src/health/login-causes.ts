/** Why the logins of Tenure's own roles are refused. The SQLSTATE narrows the cause down, and the catalogs decide. Pure. */
import type { Diagnostics, LoginAttempt, OwnRoles } from '../protocol/diagnostics.ts';
import { catalogOf, diagnosticsOf, type Facts, leaderOf, mayBePrimary, statusOf } from './facts.ts';

export type Cause =
  | 'password'
  | 'expired'
  | 'no-login'
  | 'missing-role'
  | 'attribute'
  | 'role-limit'
  | 'role-setting'
  | 'missing-database'
  | 'closed-database'
  | 'database-limit'
  | 'connect-privilege'
  | 'full-server'
  | 'rule'
  | 'other';

export interface Refusal {
  readonly cause: Cause;
  readonly user: string;
  /** `own`: the daemon's login to its own server. */
  readonly purpose: LoginAttempt['purpose'] | 'own' | 'superuser' | 'pooler';
  /** Null: the leader's catalogs show the cause, and no login was tried. */
  readonly attempt: Attempt | null;
}

interface Attempt {
  readonly source: string;
  readonly target: string;
  readonly error: string;
}

const diagnosedMembers = (facts: Facts): Diagnostics[] =>
  facts.members.flatMap(({ name }) => diagnosticsOf(facts, name) ?? []);

export function refusalsIn(facts: Facts): Refusal[] {
  const members = diagnosedMembers(facts);
  return [
    ...members.flatMap((member) => ownRefusal(facts, member) ?? []),
    ...members.flatMap((member) =>
      neededLogins(facts, member).flatMap((login) => refusalOf(facts, member, login) ?? []),
    ),
    ...shownByCatalogs(facts),
  ];
}

/** The logins that `source` needs when another member is the primary. */
export function neededLogins(facts: Facts, { logins, policy }: Diagnostics): LoginAttempt[] {
  return (logins.known ? logins.value : []).filter(
    ({ target, purpose }) =>
      facts.members.some(({ name }) => name === target) &&
      mayBePrimary(facts, target) &&
      (purpose === 'replication' || policy.usePgRewind),
  );
}

/** Null also for a rejection by pg_hba.conf, which the check of the rules judges. */
export function refusalOf(facts: Facts, source: Diagnostics, login: LoginAttempt): Refusal | null {
  const { outcome, target, user, purpose, sqlState = null } = login;
  if (outcome !== 'refused' && outcome !== 'unknown') return null;
  if (statusOf(facts, target)?.resources?.failedLogin?.broken) return null;
  const attempt = { source: source.name, target, error: login.error ?? '' };
  const cause =
    causeOf(facts, { user, purpose }, attempt, sqlState) ??
    (outcome === 'refused' ? 'other' : null);
  return cause && { cause, user, purpose, attempt };
}

/** The replication logins that pg_hba.conf rejects now. */
export function rejectedStreams(facts: Facts): Refusal[] {
  return diagnosedMembers(facts).flatMap((member) =>
    neededLogins(facts, member)
      .filter(({ outcome, purpose }) => outcome === 'hba' && purpose === 'replication')
      .map(({ user, purpose, target, error }) => ({
        cause: 'rule' as const,
        user,
        purpose,
        attempt: { source: member.name, target, error: error ?? '' },
      })),
  );
}

function ownRefusal(facts: Facts, { name, failedLogin }: Diagnostics): Refusal | null {
  if (failedLogin === undefined) return null;
  const { user, error, sqlState, damaged } = failedLogin;
  const attempt = { source: name, target: name, error };
  const cause = causeOf(facts, { user, purpose: 'own' }, attempt, sqlState);
  // A library that a setting names is missing in the same way as a file of the data directory.
  if (cause === null || (damaged && cause !== 'role-setting')) return null;
  return { cause, user, purpose: 'own', attempt };
}

/** Null: the server is starting or broken, which is no fault of the login. */
function causeOf(
  facts: Facts,
  { user, purpose }: Pick<Refusal, 'user' | 'purpose'>,
  { target, error }: Attempt,
  sqlState: string | null,
): Cause | null {
  const catalog = catalogOf(facts, target);
  const role = catalog?.roles.find(({ name }) => name === user);
  const database = diagnosticsOf(facts, target)?.policy.database ?? 'postgres';
  // Names appear in every translation of a message.
  const names = (name: string): boolean => error.split(/["«»„“”\s]+/).includes(name);
  switch (sqlState) {
    case '28P01':
    case '28000':
      if (error.includes('pg_hba.conf')) return 'rule';
      if (catalog !== undefined && role === undefined) return 'missing-role';
      if (sqlState === '28P01') return role?.expired ? 'expired' : 'password';
      if (role ? !role.canLogin : error.includes('not permitted to log in')) return 'no-login';
      return error.includes('does not exist') ? 'missing-role' : 'other';
    case '3D000':
      return catalog?.database ? null : 'missing-database';
    case '55000':
      return catalog?.database?.allowsConnections === false ? 'closed-database' : 'other';
    case '53300':
      if (role?.connectionLimit !== -1 && !role?.isSuperuser && names(user)) return 'role-limit';
      return names(database) ? 'database-limit' : 'full-server';
    case '42501':
      // The same SQLSTATE is used for a file that the server may not open.
      if (/\b(base|global)\/|pg_filenode/.test(error)) return null;
      if (purpose === 'replication') return role?.replicates ? 'other' : 'attribute';
      if (purpose === 'own' && !role?.isSuperuser) return 'attribute';
      if (role?.mayConnect === false) return 'connect-privilege';
      return role?.settings.length ? 'role-setting' : 'other';
    case '58P01':
      return role?.settings.some(({ name }) => name !== 'role') ? 'role-setting' : null;
    default:
      return null;
  }
}

/** No check logs in with the password of the superuser or of PgBouncer's role, and a single member tries no login at all. */
function* shownByCatalogs(facts: Facts): Generator<Refusal> {
  const leader = diagnosticsOf(facts, leaderOf(facts) ?? '');
  if (!leader?.ownRoles.known) return;
  const { database, roles } = leader.ownRoles.value;
  const { superuser, replicationUser, rewindUser } = leader.policy;
  if (!database?.allowsConnections) {
    const cause = database === null ? 'missing-database' : 'closed-database';
    yield { cause, user: rewindUser, purpose: 'rewind', attempt: null };
  }
  const purposes = new Map<string, Refusal['purpose']>([
    [rewindUser, 'rewind'],
    [replicationUser, 'replication'],
    [superuser, 'superuser'],
  ]);
  // Other roles may log in without a password.
  for (const role of roles.filter(({ name }) => rotatedRoles(facts).includes(name)))
    for (const cause of defectsOf(role))
      yield { cause, user: role.name, purpose: purposes.get(role.name) ?? 'pooler', attempt: null };
}

function* defectsOf(role: OwnRoles['roles'][number]): Generator<Cause> {
  if (role.hasConfiguredPassword === false) yield 'password';
  if (role.expired) yield 'expired';
  if (!role.canLogin) yield 'no-login';
  if (role.connectionLimit === 0 && !role.isSuperuser && !role.replicates) yield 'role-limit';
}

/** The roles whose passwords `init` made, and `rotate` replaces. */
export function rotatedRoles({ rotation }: Facts): readonly string[] {
  return (rotation?.known && rotation.value?.passwords?.roles) || [];
}
