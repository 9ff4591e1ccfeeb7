/** Tells the relations that an import creates from those that somebody else adds to its database. */
import { hash } from 'node:crypto';
import type { Connection } from './connection.ts';
import { USER_SCHEMAS } from './tables.ts';

/** Indexes, identity sequences and members of extensions belong to another object. */
const CONTENTS = `
  SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
   WHERE n.oid IN ${USER_SCHEMAS} AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')
     AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid
       AND (deptype = 'e' OR deptype = 'i' AND relkind = 'S'))
  UNION ALL SELECT 'large objects' WHERE EXISTS (SELECT FROM pg_largeobject_metadata)`;

/** Unquoted `schema.name` of each relation, and one entry for all large objects. */
export function contentsOf(connection: Connection): Promise<string[]> {
  return connection.column(CONTENTS);
}

/** Short and ASCII, because the marker is stored in a catalog that databases of all encodings share. */
export function contentKey(name: string): string {
  return hash('sha256', name, 'base64url').slice(0, 8);
}

/** The cleanup would destroy somebody else's data. Retrying does not help. */
export class ForeignContents extends Error {}
