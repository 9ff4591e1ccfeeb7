/**
 * Compares tables by their row count and the sum of a 64-bit hash of each row. A sum needs neither
 * a key nor a sort, so the servers compute it in one scan and in constant memory.
 */
import { hash } from 'node:crypto';
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';
import type { Table } from './tables.ts';

export interface Digest {
  readonly rows: bigint;
  readonly sum: bigint;
}

export interface Comparison {
  readonly name: string;
  source(): Promise<Digest> | Digest;
  target(): Promise<Digest>;
}

/** The value that {@link digestOf} adds up. */
export function rowHash(text: string): bigint {
  return BigInt.asIntN(64, BigInt(`0x${hash('sha256', text).slice(0, 16)}`));
}

/** {@link rowHash} of an expression of type bytea. */
export function hashSql(bytes: string): string {
  return `('x' || encode(substr(sha256(${bytes}), 1, 8), 'hex'))::bit(64)::bigint`;
}

/** @param bytes an expression of type bytea for one row of `from` */
export async function digestOf(
  connection: Connection,
  bytes: string,
  from: string,
): Promise<Digest> {
  const both = await connection.value(
    `SELECT count(*) || ' ' || coalesce(sum(${hashSql(bytes)}), 0) FROM ${from}`,
  );
  const [rows, sum] = both.split(' ').map(BigInt) as [bigint, bigint];
  return { rows, sum };
}

/** Reads large objects in pieces, through a function that their owner may call too. */
export async function largeObjectDigest(connection: Connection): Promise<Digest> {
  const piece = 1024 * 1024;
  const content = `(WITH RECURSIVE pieces (next, length, hash) AS (
      SELECT 0::bigint, ${piece}, oidsend(m.oid)
      UNION ALL SELECT next + ${piece}, length(data), sha256(hash || data)
        FROM (SELECT next, hash, lo_get(m.oid, next, ${piece}) AS data FROM pieces WHERE length = ${piece} OFFSET 0) p
    ) SELECT hash FROM pieces WHERE length < ${piece})`;
  return await digestOf(connection, content, 'pg_largeobject_metadata m');
}

/** Both connections must be in a snapshot from `beginSnapshot`. */
export async function compareDatabases(
  job: Job,
  source: Connection,
  target: Connection,
  tables: readonly Table[],
): Promise<void> {
  const encoding = 'SHOW server_encoding';
  const converted = (await source.value(encoding)) !== (await target.value(encoding));
  const common = converted ? "'UTF8'" : 'getdatabaseencoding()';
  const onBoth = (name: string, digest: (side: Connection) => Promise<Digest>): Comparison => ({
    name,
    source: () => digest(source),
    target: () => digest(target),
  });
  const units = new Map(tables.map((table) => [table.rehashedIn ?? table.name, table]));
  const comparisons = [...units].map(([name, { columns, filter, rehashedIn }]) => {
    const rows = rehashedIn ?? `ONLY ${name} ${filter}`;
    return onBoth(name, (side) =>
      digestOf(side, `convert_to(ROW(${columns})::text, ${common})`, rows),
    );
  });
  if (await source.exists('SELECT FROM pg_largeobject_metadata'))
    comparisons.push(onBoth('large objects', largeObjectDigest));
  await compare(job, comparisons);
}

/** @throws Error names every table that differs */
export async function compare(job: Job, comparisons: readonly Comparison[]): Promise<void> {
  const differences: string[] = [];
  let current = '';
  const work = async (): Promise<void> => {
    for (const [index, comparison] of comparisons.entries()) {
      const { name } = comparison;
      current = `${name}, ${index + 1} of ${comparisons.length}`;
      const [source, target] = await Promise.all([comparison.source(), comparison.target()]);
      if (source.rows !== target.rows)
        differences.push(
          `${name} (${source.rows} rows in the source, ${target.rows} in the target)`,
        );
      else if (source.sum !== target.sum)
        differences.push(`${name} (same row count, different values)`);
      else job.say(`  ${name}: ${source.rows} ${source.rows === 1n ? 'row' : 'rows'}, identical`);
    }
  };
  await job.step('Comparing rows', work, () => current);
  if (differences.length > 0)
    throw new Error(`source and target differ in ${differences.join(', ')}`);
}
