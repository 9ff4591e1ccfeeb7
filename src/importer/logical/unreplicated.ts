/** What logical replication does not carry. The cut-over either copies it or proves that it is unchanged. */
import { escapeLiteral } from 'pg';
import { digestOf, largeObjectDigest } from '../compare.ts';
import type { Connection } from '../connection.ts';
import type { SequencePair } from '../data-only.ts';
import { quotedColumn, type Table, TEXT_FORMATS, USER_SCHEMAS } from '../tables.ts';

/** A checksum for each kind of object. */
export type UnreplicatedState = ReadonlyMap<string, bigint>;

const RELATIONS = `(SELECT oid FROM pg_class WHERE relnamespace IN ${USER_SCHEMAS} AND relkind <> 'i')`;

/** Only columns that VACUUM, TRUNCATE, REINDEX and REFRESH leave alone. */
const DEFINITIONS = {
  schemas: `oid, nspname, nspowner, nspacl FROM pg_namespace WHERE oid IN ${USER_SCHEMAS}`,
  tables: `oid, relname, relnamespace, relpersistence, relowner, relacl, relrowsecurity, relforcerowsecurity, relpartbound
    FROM pg_class WHERE oid IN ${RELATIONS}`,
  columns: `attrelid, attnum, attname, atttypid, atttypmod, attnotnull, attidentity, attacl
    FROM pg_attribute WHERE attrelid IN ${RELATIONS} AND attnum > 0`,
  defaults: `adrelid, adnum, adbin FROM pg_attrdef WHERE adrelid IN ${RELATIONS}`,
  indexes: `indrelid, indkey, indisunique FROM pg_index WHERE indrelid IN ${RELATIONS} AND indisvalid`,
  constraints: `oid, conname FROM pg_constraint WHERE connamespace IN ${USER_SCHEMAS}`,
  sequences: `* FROM pg_sequence WHERE seqrelid IN ${RELATIONS}`,
  views: `oid, xmin FROM pg_rewrite WHERE ev_class IN ${RELATIONS}`,
  triggers: `oid, tgfoid, tgenabled FROM pg_trigger WHERE tgrelid IN ${RELATIONS}`,
  'event triggers': 'oid, evtfoid, evtenabled FROM pg_event_trigger',
  extensions: 'oid, extversion FROM pg_extension',
  'default privileges': '* FROM pg_default_acl',
  policies: `* FROM pg_policy WHERE polrelid IN ${RELATIONS}`,
  functions: `oid, xmin FROM pg_proc WHERE pronamespace IN ${USER_SCHEMAS}`,
  types: `t.oid, typname, enumlabel FROM pg_type t LEFT JOIN pg_enum ON enumtypid = t.oid
    WHERE typnamespace IN ${USER_SCHEMAS}`,
};

const SEQUENCES_PER_QUERY = 200;
const BATCH_BYTES = 4_000_000;
const BATCH_ROWS = 5000;

export async function unreplicatedState(source: Connection): Promise<UnreplicatedState> {
  const state = new Map([['large objects', (await largeObjectDigest(source)).sum]]);
  for (const [kind, sql] of Object.entries(DEFINITIONS))
    state.set(kind, (await digestOf(source, 'textsend(d::text)', `(SELECT ${sql}) d`)).sum);
  return state;
}

export async function requireUnchanged(
  source: Connection,
  baseline: UnreplicatedState,
): Promise<void> {
  const state = await unreplicatedState(source);
  const changed = [...state.keys()].filter((kind) => state.get(kind) !== baseline.get(kind));
  if (changed.length > 0) throw notCarried(source, changed);
}

export function notCarried(source: Connection, kinds: readonly string[]): Error {
  return new Error(
    `the ${source.endpoint.side} changed in ways that logical replication does not carry: ${kinds.join(', ')}`,
  );
}

export async function copySequences(
  source: Connection,
  copy: Connection,
  sequences: readonly SequencePair[],
): Promise<void> {
  for (let start = 0; start < sequences.length; start += SEQUENCES_PER_QUERY) {
    const reads = sequences
      .slice(start, start + SEQUENCES_PER_QUERY)
      .map(
        ({ from, to }) =>
          `SELECT format('SELECT setval(%L, %L, %L)', ${escapeLiteral(to)}, last_value, is_called) FROM ${from}`,
      );
    await copy.query((await source.column(reads.join(' UNION ALL '))).join(';'));
  }
}

/**
 * Replaces the rows of a table over the open connections: the closed source admits no pg_dump.
 * Both must be in a transaction, the source with TEXT_FORMATS.
 */
export async function recopyTable(
  source: Connection,
  copy: Connection,
  { name, filter }: Table,
): Promise<void> {
  const attributes =
    'SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped';
  const all = await quotedColumn(copy, `${attributes} ORDER BY attnum`, [name]);
  const given = await quotedColumn(source, attributes, [name]);
  const stored = (await quotedColumn(copy, `${attributes} AND attgenerated = ''`, [name])).filter(
    (column) => given.includes(column),
  );
  const fields = all.map((column) => (given.includes(column) ? column : 'NULL'));
  const rows = `SELECT ROW(${fields.join()})::text AS line FROM ONLY ${name} ${filter}`;
  await source.query(`DECLARE lines NO SCROLL CURSOR FOR ${rows}`);
  const widest = Number(
    await source.value(`SELECT coalesce(max(octet_length(line)), 1) FROM (${rows}) r`),
  );
  // Triggers and foreign keys do not fire: the session has session_replication_role = replica.
  await copy.query(`${TEXT_FORMATS}; DELETE FROM ONLY ${name} ${filter}`);
  for (;;) {
    const batch = await source.column(
      `FETCH ${Math.min(BATCH_ROWS, Math.ceil(BATCH_BYTES / widest))} FROM lines`,
    );
    if (batch.length === 0) break;
    await copy.query(
      `INSERT INTO ${name} (${stored.join()}) OVERRIDING SYSTEM VALUE SELECT ${stored.join()} FROM unnest($1::${name}[])`,
      [batch],
    );
  }
  await source.query('CLOSE lines');
}
