/**
 * Chooses PostgreSQL types for SQLite columns. SQLite stores any value in any column, so a column
 * gets the first candidate for its declared type that holds all its values exactly.
 */

import { hash } from 'node:crypto';
import { orElse } from '../../base/errors.ts';

/** An INTEGER is a bigint, a REAL is a number. */
export type Value = bigint | number | string | Uint8Array;

export interface ColumnType {
  readonly name: string;
  holds(value: Value): boolean;
  /** The text that `comparedSql` must return for the imported value. */
  compared(value: Value): string;
  comparedSql(column: string): string;
}

const DAY = /^(?!0000)\d{4}-(0[1-9]|1[0-2])-(?!00)\d\d$/;
const TIMESTAMP =
  /^(\d{4}-\d\d-\d\d)(?:[ T]((?:[01]\d|2[0-3]):[0-5]\d)(?:(:[0-5]\d)(?:\.(\d{1,6})0*)?)? ?(Z|[+-](?:0\d|1[0-4]):[0-5]\d)?)?$/;
const TIME_OF_DAY = /^((?:[01]\d|2[0-3]):[0-5]\d)(?:(:[0-5]\d)(?:\.(\d{1,6})0*)?)?$/;
const UUID_TEXT = /^[\da-f]{8}(-?[\da-f]{4}){3}-?[\da-f]{12}$/i;

function isDate(value: Value): boolean {
  if (typeof value !== 'string' || !DAY.test(value)) return false;
  const day = Number(value.slice(8));
  return day <= 28 || new Date(value).getUTCDate() === day;
}

/** Like SQLite's date functions, takes a time without a zone as UTC. */
function utcTimestamp(value: Value): string | null {
  if (typeof value !== 'string') return null;
  const [, day = '', time = '00:00', seconds = ':00', fraction = '', zone = 'Z'] =
    TIMESTAMP.exec(value) ?? [];
  if (!isDate(day)) return null;
  const local = `${day}T${time}${seconds}`;
  const utc = zone === 'Z' ? local : new Date(local + zone).toISOString();
  return isDate(utc.slice(0, 10)) ? `${utc.slice(0, 19)}.${fraction.padEnd(6, '0')}` : null;
}

function timeOfDay(value: Value): string | null {
  const [, time, seconds = ':00', fraction = ''] =
    (typeof value === 'string' && TIME_OF_DAY.exec(value)) || [];
  return time === undefined ? null : `${time}${seconds}.${fraction.padEnd(6, '0')}`;
}

function uuidDigits(value: Value): string | null {
  if (value instanceof Uint8Array)
    return value.length === 16 ? Buffer.from(value).toString('hex') : null;
  return typeof value === 'string' && UUID_TEXT.test(value.replace(/^\{(.*)\}$/, '$1'))
    ? value.replace(/[-{}]/g, '').toLowerCase()
    : null;
}

function isJson(text: string): boolean {
  return orElse(() => JSON.parse(text), undefined) !== undefined;
}

export function asText(value: Value): string {
  return Object.is(value, -0) ? '-0' : String(value);
}

function asBytes(value: Value): Uint8Array {
  return value instanceof Uint8Array ? value : Buffer.from(asText(value));
}

function plain(name: string, holds: ColumnType['holds']): ColumnType {
  return { name, holds, compared: asText, comparedSql: (column) => `${column}::text` };
}

const BIGINT = plain('bigint', (value) => typeof value === 'bigint');
const NUMERIC = plain(
  'numeric',
  (value) =>
    typeof value === 'bigint' ||
    (typeof value === 'number' && /^(?!-0$)[-.\d]+$/.test(asText(value))),
);
const TEXT = plain('text', (value) => !(value instanceof Uint8Array));
const BOOLEAN: ColumnType = {
  name: 'boolean',
  holds: (value) =>
    typeof value !== 'object' && /^([01tfyn]|true|false|yes|no)$/i.test(asText(value)),
  compared: (value) => (/^[1ty]/i.test(asText(value)) ? '1' : '0'),
  comparedSql: (column) => `${column}::int::text`,
};
const UUID: ColumnType = {
  name: 'uuid',
  holds: (value) => uuidDigits(value) !== null,
  compared: (value) => String(uuidDigits(value)),
  comparedSql: (column) => `encode(uuid_send(${column}), 'hex')`,
};
/** Unlike jsonb, it keeps the text as it is. */
const JSON_TEXT = plain('json', (value) => typeof value !== 'object' && isJson(asText(value)));
const TIME: ColumnType = {
  name: 'time',
  holds: (value) => timeOfDay(value) !== null,
  compared: (value) => String(timeOfDay(value)),
  comparedSql: (column) => `to_char(${column}, 'HH24:MI:SS.US')`,
};
const DATE = plain('date', isDate);
const TIMESTAMPTZ: ColumnType = {
  name: 'timestamptz',
  holds: (value) => utcTimestamp(value) !== null,
  compared: (value) => String(utcTimestamp(value)),
  comparedSql: (column) => `to_char(${column}, 'YYYY-MM-DD"T"HH24:MI:SS.US')`,
};
const DOUBLE: ColumnType = {
  name: 'double precision',
  holds: (value) =>
    typeof value === 'number' || (typeof value === 'bigint' && Number.isSafeInteger(Number(value))),
  compared: (value) => {
    const bits = Buffer.allocUnsafe(8);
    bits.writeDoubleBE(Number(value));
    return bits.toString('hex');
  },
  comparedSql: (column) => `encode(float8send(${column}), 'hex')`,
};
export const BYTEA: ColumnType = {
  name: 'bytea',
  holds: () => true,
  compared: (value) => hash('sha256', asBytes(value)),
  comparedSql: (column) => `encode(sha256(${column}), 'hex')`,
};

const ONLY_TEXT = plain('text', (value) => typeof value === 'string');

/** Type names that say more than an affinity, then SQLite's rules for the affinity, in their order. */
const BY_DECLARATION: readonly (readonly [RegExp, ...ColumnType[]])[] = [
  [/BOOL|^BIT( ?\(1\))?$/i, BOOLEAN, BIGINT],
  [/DATETIME|TIMESTAMP/i, TIMESTAMPTZ, BIGINT, DOUBLE],
  [/DATE/i, DATE, TIMESTAMPTZ, BIGINT, DOUBLE],
  [/^TIME\b/i, TIME, BIGINT, DOUBLE],
  [/^(UUID|GUID|UNIQUEIDENTIFIER)/i, UUID],
  [/^JSON/i, JSON_TEXT],
  [/(?<!PO)INT(?!ERVAL)|^(LONG|YEAR|(BIG|SMALL)?SERIAL)$/i, BIGINT, NUMERIC, DOUBLE],
  [/CHAR|CLOB|TEXT|^STRING/i, TEXT],
  [/BLOB|BINARY|^BYTEA$/i, BYTEA],
  [/REAL|FLOA|DOUB/i, DOUBLE],
  [/^(NUM|DEC|MONEY)/i, NUMERIC, DOUBLE],
];
const BY_VALUES = [ONLY_TEXT, BIGINT, DOUBLE];

/** Null if only the values can tell. */
export function preferredTypes(declared: string): ColumnType[] | null {
  const [pattern, ...types] = BY_DECLARATION.find(([names]) => names.test(declared)) ?? [null];
  return pattern === null ? null : types;
}

/** In order of preference. The last one holds everything. */
export function candidateTypes(declared: string): ColumnType[] {
  return [...(preferredTypes(declared) ?? BY_VALUES), TEXT, BYTEA];
}

export function typeNamed(name: string): ColumnType {
  const types = [BIGINT, NUMERIC, DOUBLE, TEXT, BOOLEAN, UUID, JSON_TEXT, TIME, DATE, TIMESTAMPTZ];
  return types.find((type) => type.name === name) ?? BYTEA;
}

/** The value in PostgreSQL's input syntax. */
export function inputText(type: ColumnType, value: Value): string {
  if (type === UUID) return type.compared(value);
  return type === BYTEA ? `\\x${Buffer.from(asBytes(value)).toString('hex')}` : asText(value);
}
