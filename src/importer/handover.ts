/** After the restore, takes objects and privileges from the roles that must not keep them. */
import { escapeIdentifier as quote } from 'pg';
import type { Connection } from './connection.ts';
import { PLACEHOLDER, type RolePlan } from './roles.ts';

/** Catalogs by the prefix of their columns. Event triggers and wrappers must stay with a superuser. */
const OWNED = {
  namespace: 'nsp',
  class: 'rel',
  proc: 'pro',
  type: 'typ',
  foreign_server: 'srv',
  collation: 'coll',
  conversion: 'con',
  operator: 'opr',
  ts_config: 'cfg',
  ts_dict: 'dict',
  statistic_ext: 'stx',
};

/** REASSIGN OWNED refuses the bootstrap superuser. Indexes and owned sequences follow their table. */
const OWNERSHIPS = `
  SELECT format('ALTER %s %s OWNER TO %I', replace(type, 'statistics object', 'statistics'), identity, $2::text) FROM (
    ${Object.entries(OWNED)
      .map(([name, prefix]) => `SELECT tableoid, oid, ${prefix}owner FROM pg_${name}`)
      .join(' UNION ALL ')}
  ) o (class, id, owner), pg_identify_object(class, id, 0)
  WHERE owner = $1::regrole AND (id >= 16384 OR (type, identity) = ('schema', 'public'))
    AND type !~ 'index|toast' AND coalesce(schema, identity) !~ '^pg_(toast_)?temp_'
    AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid, objsubid) = (class, id, 0)
      AND (deptype IN ('e', 'i') OR deptype = 'a' AND type = 'sequence'))`;

const LARGE_OBJECTS = `SELECT format('ALTER LARGE OBJECT %s OWNER TO %I', oid, $2::text)
  FROM pg_largeobject_metadata WHERE lomowner = $1::regrole LIMIT 500`;

const PRIVILEGES = `
  SELECT format('GRANT %s %s ON %s TO %I %s', privilege_type, columns, object, $2::text,
      CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END) FROM (
    SELECT '', 'TABLE ' || oid::regclass, relacl, relowner FROM pg_class
    UNION ALL SELECT format('(%I)', attname), 'TABLE ' || attrelid::regclass, attacl, 0 FROM pg_attribute WHERE NOT attisdropped
    UNION ALL SELECT '', 'SCHEMA ' || oid::regnamespace, nspacl, nspowner FROM pg_namespace
    UNION ALL SELECT '', 'ROUTINE ' || oid::regprocedure, proacl, proowner FROM pg_proc
    UNION ALL SELECT '', 'TYPE ' || oid::regtype, typacl, typowner FROM pg_type
    UNION ALL SELECT '', format('FOREIGN SERVER %I', srvname), srvacl, srvowner FROM pg_foreign_server
    UNION ALL SELECT '', 'LARGE OBJECT ' || oid, lomacl, lomowner FROM pg_largeobject_metadata
  ) o (columns, object, acl, owner), aclexplode(acl) WHERE grantee = $1::regrole AND grantee <> owner
  UNION ALL SELECT format('ALTER DEFAULT PRIVILEGES FOR ROLE %s %s GRANT %s ON %s TO %s %s',
      CASE defaclrole WHEN $1::regrole THEN quote_ident($2) ELSE defaclrole::regrole::text END,
      'IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace, privilege_type,
      CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS'
        WHEN 'T' THEN 'TYPES' WHEN 'n' THEN 'SCHEMAS' ELSE 'LARGE OBJECTS' END,
      CASE grantee WHEN 0 THEN 'PUBLIC' WHEN $1::regrole THEN quote_ident($2) ELSE grantee::regrole::text END,
      CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
    FROM pg_default_acl, aclexplode(defaclacl) WHERE $1::regrole IN (defaclrole, grantee)
  UNION ALL SELECT format('ALTER POLICY %I ON %s TO %s, %I', polname, polrelid::regclass,
      array_to_string(polroles::regrole[], ', '), $2) FROM pg_policy WHERE $1::regrole = ANY (polroles)
  UNION ALL SELECT format('CREATE USER MAPPING FOR %I SERVER %I %s', $2, srvname,
      (SELECT 'OPTIONS (' || string_agg(format('%I %L', option_name, option_value), ', ') || ')'
         FROM pg_options_to_table(umoptions))) FROM pg_user_mappings WHERE umuser = $1::regrole`;

export async function handOver(copy: Connection, plan: RolePlan): Promise<void> {
  for (const [role, standIn] of plan.standIns) {
    const apply = async (sql: string): Promise<number> => {
      const statements = await copy.column(sql, [quote(role), standIn]);
      for (const statement of statements) await copy.query(statement);
      return statements.length;
    };
    await apply(OWNERSHIPS);
    while ((await apply(LARGE_OBJECTS)) > 0);
    await apply(PRIVILEGES);
  }
  for (const role of plan.placeholders.map(quote))
    await copy.query(`REASSIGN OWNED BY ${role} TO CURRENT_USER; DROP OWNED BY ${role}`);
  await dropPlaceholders(copy, plan.placeholders);
}

/**
 * One that another import's database still refers to stays until that import drops it.
 * @param names default: all
 */
export async function dropPlaceholders(
  admin: Connection,
  names?: readonly string[],
): Promise<void> {
  const statements = await admin.column(
    `SELECT format('DROP ROLE %I', rolname) FROM pg_roles
      WHERE shobj_description(oid, 'pg_authid') = $1 AND coalesce(rolname = ANY ($2::name[]), true)`,
    [PLACEHOLDER, names ?? null],
  );
  for (const statement of statements) await admin.rejection(statement);
}
