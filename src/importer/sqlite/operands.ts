/** Typed pieces of PostgreSQL SQL, and the conversions that SQLite applies to them implicitly. */
import { escapeLiteral } from 'pg';
import { inputText, typeNamed, type Value } from './types.ts';

export interface Operand {
  /** Needs no further parentheses. */
  readonly sql: string;
  /** The name of a `ColumnType`. */
  readonly type: string;
  readonly literal?: Value | null;
  readonly collation?: string | undefined;
  /** The same value in other types. SQLite has the current time only as text. */
  readonly forms?: Readonly<Record<string, string>>;
}

/** PostgreSQL has no equivalent of the expression that is known to give the same results. */
export class Untranslatable extends Error {}

export function untranslatable(): never {
  throw new Untranslatable();
}

export const DOUBLE_PRECISION = 'double precision';
/** Each converts implicitly to the later ones. */
const NUMBERS = ['bigint', 'numeric', DOUBLE_PRECISION];

export function literal(value: Value | null): Operand {
  if (value === null) return { sql: 'NULL', type: 'text', literal: null };
  if (typeof value === 'bigint') return { sql: `(${value})`, type: 'bigint', literal: value };
  if (typeof value === 'number') {
    const sql = Number.isFinite(value) ? `(${value})` : `'${value}'::float8`;
    return { sql, type: 'numeric', literal: value };
  }
  const type = typeof value === 'string' ? 'text' : 'bytea';
  return { sql: escapeLiteral(inputText(typeNamed(type), value)), type, literal: value };
}

export function condition(sql: string): Operand {
  return { sql: `(${sql})`, type: 'boolean' };
}

export function isNumber({ type }: Operand): boolean {
  return NUMBERS.includes(type);
}

/** The operand as a column of that type would store it. */
export function convert(operand: Operand, type: string): string {
  if (operand.type === type || operand.literal === null) return operand.sql;
  if (operand.literal !== undefined) return constant(operand.literal, type);
  if (operand.type === 'boolean' && NUMBERS.includes(type)) return `${operand.sql}::int`;
  if (operand.type === 'bigint' && type === 'text') return `${operand.sql}::text`;
  if (isNumber(operand) && NUMBERS.indexOf(operand.type) < NUMBERS.indexOf(type))
    return operand.sql;
  return operand.forms?.[type] ?? untranslatable();
}

function constant(given: Value, name: string): string {
  const type = typeNamed(name);
  const value = withAffinity(given, name);
  if (!type.holds(value)) untranslatable();
  const text = name === 'timestamptz' ? `${type.compared(value)}Z` : inputText(type, value);
  return `${escapeLiteral(text)}::${name}`;
}

function withAffinity(value: Value, type: string): Value {
  const whole = typeof value === 'number' && Number.isSafeInteger(value);
  if (type === 'text') return whole ? value.toFixed(1) : value;
  if (whole) return BigInt(value);
  if (typeof value !== 'string' || !NUMBERS.includes(type)) return value;
  if (/^[-+]?\d{1,18}$/.test(value)) return BigInt(value);
  return /^[-+]?\d*\.\d+$/.test(value) ? withAffinity(Number(value), type) : value;
}

/** Converts the operands to one type. Constants adapt to the others. */
export function unify(operands: readonly Operand[]): { type: string; sql: string[] } {
  const known = operands.filter((operand) => operand.literal !== null);
  const leader = known.find((operand) => operand.literal === undefined) ?? known[0];
  const widest = NUMBERS.findLast((type) => known.some((operand) => operand.type === type));
  const type = (leader !== undefined && isNumber(leader) ? widest : leader?.type) ?? 'text';
  return { type, sql: operands.map((operand) => convert(operand, type)) };
}

export function truth(operand: Operand): string {
  return isNumber(operand) ? `(${operand.sql} <> 0)` : convert(operand, 'boolean');
}

/** A text expression whose equal values are those that the SQLite collation takes for equal. */
export function collated(sql: string, collation = 'BINARY'): string {
  if (collation === 'NOCASE') return `lower(${sql} COLLATE "C")`;
  if (collation === 'RTRIM') return `rtrim(${sql}, ' ')`;
  return collation === 'BINARY' ? sql : untranslatable();
}

/** Both sides of a comparison, or the operand and the list of IN. */
export function comparable(operands: readonly Operand[], ordered: boolean): string[] {
  const { type, sql } = unify(operands);
  if (type === 'json') untranslatable();
  if (type !== 'text') return sql;
  // Whether SQLite orders a number as text depends on the column's affinity.
  if (ordered && operands.some(isNumber)) untranslatable();
  const collation = operands.find((operand) => operand.collation !== undefined)?.collation;
  return sql.map((text) => `${collated(text, collation)}${ordered ? ' COLLATE "C"' : ''}`);
}

/** SQLite computes in 64-bit integers or in doubles, and a division by zero gives NULL. */
export function arithmetic(operator: string, left: Operand, right: Operand): Operand {
  const operands = [left, right].map((operand): Operand => {
    if (typeof operand.literal === 'number')
      return { sql: `${operand.sql}::float8`, type: DOUBLE_PRECISION };
    if (operand.type !== 'boolean' && !isNumber(operand)) untranslatable();
    return operand.type === 'boolean'
      ? { sql: `${operand.sql}::int`, type: 'bigint' }
      : { sql: operand.sql, type: operand.type };
  });
  const { type, sql } = unify(operands);
  // Whole values in a NUMERIC column are integers to SQLite, and are divided as such.
  if ((operator === '/' && type === 'numeric') || (operator === '%' && type !== 'bigint'))
    untranslatable();
  const second = '/%'.includes(operator) ? `nullif(${sql[1]}, 0)` : sql[1];
  return { sql: `(${sql[0]}::${type} ${operator} ${second})`, type };
}
