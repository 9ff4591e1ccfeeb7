/** Converts the values of an SQLite column to the type that an existing column has. */
import { isUtf8 } from 'node:buffer';
import { escapeIdentifier as quote } from 'pg';
import type { Job } from '../job.ts';
import type { Pair } from './destinations.ts';
import type { SqliteFile } from './file.ts';
import { asText, BYTEA, inputText, typeNamed, type Value } from './types.ts';

export interface Conversion {
  /** Names the column and its type in messages. */
  readonly subject: string;
  /** The value in the input syntax of the target's type. */
  text(value: Value): string;
  /** Casts an expression of type text. */
  stored(text: string): string;
  /** True if `stored` rounds or cuts the value, as explicit casts do without an error. */
  changed(text: string): string;
}

const TIMESTAMPTZ = 'timestamp with time zone';
const MOMENTS = [TIMESTAMPTZ, 'timestamp without time zone', 'date'];

/** A type that holds more than the key does, so that a loss shows. */
const WIDER: Readonly<Record<string, string>> = {
  smallint: 'numeric',
  integer: 'numeric',
  bigint: 'numeric',
  real: 'double precision',
  date: TIMESTAMPTZ,
  'timestamp without time zone': TIMESTAMPTZ,
};

export function conversionOf(job: Job, file: SqliteFile, table: string, pair: Pair): Conversion {
  const { type, baseType } = pair.to;
  const subject = `column ${quote(table)}.${quote(pair.from.name)} (${type} in the target)`;
  const wide = WIDER[baseType] ?? baseType;
  const stored = (text: string): string => `${text}::${wide}::${type}`;
  const changed = (text: string): string => {
    const [before, after] = [`${text}::${wide}`, stored(text)];
    if (wide === type) return 'false';
    // SQLite keeps decimals as doubles, in which 0.1 + 0.2 is 0.30000000000000004.
    if (baseType === 'numeric') return `round(${before}, scale(${after}) + 6) <> ${after}`;
    if (baseType === 'real') return `${before} NOT IN (${after}, ${after}::text::float8)`;
    if (wide === 'numeric') return `${after} <> ${before}`;
    // The operators of an extension's type are not in the search path.
    return `${after}::${wide}::text <> ${before}::text`;
  };
  const column = { job, file, table, name: pair.from.name, subject };
  return { subject, stored, changed, text: textFor(baseType, column) };
}

interface Column {
  readonly job: Job;
  readonly file: SqliteFile;
  readonly table: string;
  readonly name: string;
  readonly subject: string;
}

function textFor(type: string, column: Column): Conversion['text'] {
  if (type === 'bytea') return (value) => inputText(BYTEA, value);
  if (MOMENTS.includes(type)) return momentText(column);
  if (type === 'interval') return intervalText(column);
  const uuid = type === 'uuid' ? typeNamed(type) : null;
  return (value) => {
    if (uuid?.holds(value)) return inputText(uuid, value);
    if (!(value instanceof Uint8Array)) return asText(value);
    if (!isUtf8(value) || value.includes(0))
      throw new Error(`${column.subject} has a BLOB that is not text`);
    return Buffer.from(value).toString();
  };
}

function hasTable(file: SqliteFile, name: string): boolean {
  return file.all('SELECT 1 FROM sqlite_schema WHERE name = ?', name).length > 0;
}

function intervalText({ file, subject }: Column): Conversion['text'] {
  const django = hasTable(file, 'django_migrations');
  return (value) => {
    if (typeof value === 'string') return value;
    if (!django || typeof value !== 'bigint')
      throw new Error(`${subject} has a value of unknown unit; store text such as '90 seconds'`);
    // Django stores microseconds, and gives PostgreSQL whole days separately.
    const day = 86_400_000_000n;
    return `${value / day} days ${(value % day) / 1_000_000n} seconds ${value % 1_000_000n} microseconds`;
  };
}

function momentText(column: Column): Conversion['text'] {
  const { job, subject } = column;
  let unitMs: number | undefined;
  let warned = false;
  return (value) => {
    if (typeof value === 'bigint') {
      unitMs ??= epochUnitMs(column);
      return new Date(Number(value) * unitMs).toISOString();
    }
    // PostgreSQL would also accept 'now', and guess the order of 01/02/03.
    if (typeof value !== 'string' || !/^\d{4}-\d\d-\d\d/.test(value))
      throw new Error(
        `${subject} has ${typeof value === 'object' ? 'a BLOB' : `the value '${asText(value).slice(0, 60)}'`}, which is neither an ISO 8601 date nor a whole Unix time`,
      );
    if (!warned && /\.\d{6}0*[1-9]/.test(value)) {
      warned = true;
      job.warn(`the times in ${subject} are rounded to microseconds`);
    }
    return value;
  };
}

/** 10^11 is the year 5138 in seconds and 1973 in milliseconds. Prisma always stores milliseconds. */
function epochUnitMs({ job, file, table, name, subject }: Column): number {
  const [{ extreme = 0 } = {}] = file.all<{ extreme: number }>(
    `SELECT CAST(${quote(name)} AS REAL) AS extreme FROM ${quote(table)}
      WHERE typeof(${quote(name)}) = 'integer' ORDER BY abs(extreme) DESC LIMIT 1`,
  );
  if (Math.abs(extreme) >= 2.5e14)
    throw new Error(`${subject} has numbers that are too large for a Unix time in milliseconds`);
  const unitMs = Math.abs(extreme) >= 1e11 || hasTable(file, '_prisma_migrations') ? 1 : 1000;
  job.warn(
    `the numbers in ${subject} are read as Unix times in ${unitMs === 1 ? 'milliseconds' : 'seconds'}: ${extreme} becomes ${new Date(extreme * unitMs).toISOString()}`,
  );
  return unitMs;
}
