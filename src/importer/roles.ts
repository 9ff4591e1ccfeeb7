/** Decides which roles and memberships an import creates, so that no role gains a right by it. */
import { escapeLiteral, escapeIdentifier as quote } from 'pg';
import type { Connection } from './connection.ts';

const POWERS = ['superuser', 'createrole', 'createdb', 'replication', 'bypassrls'] as const;
const ATTRIBUTES = [...POWERS, 'inherit', 'login'] as const;

export interface Role extends Readonly<Record<(typeof ATTRIBUTES)[number], boolean>> {
  readonly name: string;
  readonly connectionLimit: number;
  readonly validUntil: string | null;
  readonly password: string | null;
  readonly comment: string | null;
}

export interface Membership {
  readonly role: string;
  readonly member: string;
  /** For GRANT, such as `WITH ADMIN OPTION`. */
  readonly options: string;
}

export interface Roles {
  readonly roles: readonly Role[];
  readonly memberships: readonly Membership[];
  /** False: the user may not read them, and all are null. */
  readonly passwordsKnown: boolean;
}

export interface RolePlan {
  readonly source: Roles;
  readonly target: Roles;
  readonly created: readonly Role[];
  readonly granted: readonly Membership[];
  /** Memberships of the source that the cluster will not have. */
  readonly withheld: readonly Membership[];
  /** Excluded, and missing in the cluster. They exist during the restore, which would fail without them. */
  readonly placeholders: readonly string[];
  /** For an ordinary role of the source that is a superuser in the cluster, the role that takes its place. */
  readonly standIns: ReadonlyMap<string, string>;
}

/** The comment on a placeholder. */
export const PLACEHOLDER = 'Temporary role of tenurectl import';

export async function readRoles(connection: Connection): Promise<Roles> {
  const passwordsKnown = await connection.exists(
    "SELECT WHERE has_table_privilege('pg_authid', 'SELECT')",
  );
  const roles = await connection.column(
    `SELECT json_build_object('name', rolname, 'superuser', rolsuper, 'createrole', rolcreaterole,
       'createdb', rolcreatedb, 'replication', rolreplication, 'bypassrls', rolbypassrls,
       'inherit', rolinherit, 'login', rolcanlogin, 'connectionLimit', rolconnlimit,
       'validUntil', rolvaliduntil, 'password', nullif(rolpassword, '********'),
       'comment', shobj_description(oid, 'pg_authid'))
     FROM ${passwordsKnown ? 'pg_authid' : 'pg_roles'} ORDER BY rolname`,
  );
  const memberships = await connection.query<Membership>(
    `SELECT pg_get_userbyid(roleid) AS role, pg_get_userbyid(member) AS member,
       coalesce('WITH ' || nullif(concat_ws(', ', CASE WHEN bool_or(admin_option) THEN 'ADMIN OPTION' END,
         'INHERIT ' || bool_or((j->>'inherit_option')::bool), 'SET ' || bool_or((j->>'set_option')::bool)), ''), '') AS options
     FROM pg_auth_members m, to_jsonb(m) j GROUP BY roleid, member ORDER BY 1, 2`,
  );
  return {
    roles: roles
      .map((json) => JSON.parse(json) as Role)
      .filter(({ comment }) => comment !== PLACEHOLDER),
    memberships,
    passwordsKnown,
  };
}

/** The role and all those that it is a member of, directly or not. */
export function groupsOf(name: string, memberships: readonly Membership[]): Set<string> {
  const groups = new Set([name]);
  for (const group of groups)
    for (const { role, member } of memberships) if (member === group) groups.add(role);
  return groups;
}

/** What a role can do in every database, by itself or after SET ROLE: attributes and predefined roles. */
export function powersOf(name: string, { roles, memberships }: Roles): string[] {
  const groups = groupsOf(name, memberships);
  const reached = roles.filter((role) => groups.has(role.name));
  return [
    ...POWERS.filter((power) => reached.some((role) => role[power])).map((power) =>
      power.toUpperCase(),
    ),
    ...[...groups].filter(isPredefined),
  ];
}

const isPredefined = (name: string): boolean => name.startsWith('pg_');

const covers = (held: readonly string[], wanted: readonly string[]): boolean =>
  held.includes('SUPERUSER') || wanted.every((one) => held.includes(one));

/** @param definers the roles that own a view or a SECURITY DEFINER function, which run with their rights */
export function planRoles(
  original: Roles,
  target: Roles,
  excluded: readonly string[],
  definers: readonly string[],
): RolePlan {
  const existing = new Map(target.roles.map((role) => [role.name, role]));
  const lendsRights = (name: string): boolean =>
    definers.includes(name) || original.memberships.some(({ role }) => role === name);
  const standIns = new Map(
    original.roles
      .filter(
        ({ name, superuser }) => !superuser && existing.get(name)?.superuser && lendsRights(name),
      )
      .map(({ name }) => [name, `${name.slice(0, 54)}_imported`]),
  );
  const source = withStandIns(original, standIns);
  const missing = source.roles.filter(({ name }) => !existing.has(name) && !isPredefined(name));
  const created = missing.filter(({ name }) => !excluded.includes(name));
  const fresh = new Set(created.map(({ name }) => name));
  const rightsOf = (name: string, side: Roles): string[] => [
    ...powersOf(name, side),
    ...[...groupsOf(name, side.memberships)].map(quote),
  ];
  const harmless = ({ role, member }: Membership): boolean => {
    if (excluded.includes(role)) return false;
    if (fresh.has(member))
      return fresh.has(role) || covers(rightsOf(role, source), rightsOf(role, target));
    // A role of the cluster may join a new one, unless that leads to rights outside this database.
    const others = [...groupsOf(role, source.memberships)].filter((name) => !fresh.has(name));
    return (
      fresh.has(role) &&
      covers(rightsOf(member, target), [...powersOf(role, source), ...others.map(quote)])
    );
  };
  const wanted = source.memberships.filter(
    ({ role, member }) =>
      !isPredefined(member) &&
      !excluded.includes(member) &&
      !existing.get(member)?.superuser &&
      !target.memberships.some((one) => one.role === role && one.member === member),
  );
  return {
    source,
    target,
    created,
    granted: wanted.filter(harmless),
    withheld: wanted.filter((one) => !harmless(one)),
    placeholders: missing.map(({ name }) => name).filter((name) => excluded.includes(name)),
    standIns,
  };
}

function withStandIns(source: Roles, standIns: ReadonlyMap<string, string>): Roles {
  const renamed = (name: string): string => standIns.get(name) ?? name;
  const added = source.roles
    .filter(({ name }) => standIns.has(name))
    .map((role) => ({
      ...role,
      name: renamed(role.name),
      login: false,
      password: null,
      // Before PostgreSQL 16 it leads to a superuser's rights, which managed services prevent.
      createrole: false,
      comment: `Holds the rights that role ${role.name} had in the source of an import`,
    }));
  return {
    ...source,
    roles: [...source.roles, ...added],
    memberships: source.memberships.map(({ role, member, options }) => ({
      role: renamed(role),
      member: renamed(member),
      options,
    })),
  };
}

export function grantStatement({ role, member, options }: Membership): string {
  return `GRANT ${quote(role)} TO ${quote(member)} ${options}`.trim();
}

export function attributeStatements(role: Role): string[] {
  const { name, connectionLimit, validUntil, password, comment } = role;
  const options = [
    ...ATTRIBUTES.map((word) => (role[word] ? word : `no${word}`)),
    `CONNECTION LIMIT ${connectionLimit}`,
    ...(validUntil === null ? [] : [`VALID UNTIL ${escapeLiteral(validUntil)}`]),
    ...(password === null ? [] : [`PASSWORD ${escapeLiteral(password)}`]),
  ];
  return [
    `ALTER ROLE ${quote(name)} ${options.join(' ')}`,
    `COMMENT ON ROLE ${quote(name)} IS ${comment === null ? 'NULL' : escapeLiteral(comment)}`,
  ];
}

export function roleStatements({ created, granted, placeholders }: RolePlan): string[] {
  return [
    ...created.flatMap((role) => [createOrReuse(role.name), ...attributeStatements(role)]),
    ...placeholders.flatMap((name) => [
      createOrReuse(name),
      `COMMENT ON ROLE ${quote(name)} IS '${PLACEHOLDER}'`,
    ]),
    ...granted.map(grantStatement),
  ];
}

/** Another import may have a placeholder of this name. */
function createOrReuse(name: string): string {
  return `DO ${escapeLiteral(`BEGIN
    IF shobj_description(to_regrole(${escapeLiteral(quote(name))}), 'pg_authid') IS DISTINCT FROM '${PLACEHOLDER}'
    THEN CREATE ROLE ${quote(name)}; END IF; END`)}`;
}
