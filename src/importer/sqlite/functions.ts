/** The SQLite functions and pattern operators that have an equivalent in PostgreSQL. */
import { escapeLiteral } from 'pg';
import {
  collated,
  comparable,
  condition,
  convert,
  isNumber,
  type Operand,
  unify,
  untranslatable,
} from './operands.ts';

/** Generated columns and indexes cannot read the clock in either system. */
const UTC = "(now() AT TIME ZONE 'UTC')";
const EPOCH = 'floor(extract(epoch FROM now()))::bigint';
const now = (format: string, forms: Record<string, string>): Operand => ({
  sql: `to_char(${UTC}, '${format}')`,
  type: 'text',
  forms,
});
const DATETIME = now('YYYY-MM-DD HH24:MI:SS', { timestamptz: 'now()', date: `${UTC}::date` });
const DATE = now('YYYY-MM-DD', {
  date: `${UTC}::date`,
  timestamptz: "date_trunc('day', now(), 'UTC')",
});
const TIME = now('HH24:MI:SS', { time: `date_trunc('second', ${UTC})::time` });

export const CLOCK_KEYWORDS: ReadonlyMap<string, Operand> = new Map([
  ['CURRENT_TIMESTAMP', DATETIME],
  ['CURRENT_DATE', DATE],
  ['CURRENT_TIME', TIME],
]);

/** By the function's name and its constant arguments before 'now'. */
const CLOCK_CALLS: ReadonlyMap<string, Operand> = new Map([
  ['DATETIME', DATETIME],
  ['DATE', DATE],
  ['TIME', TIME],
  ['UNIXEPOCH', { sql: EPOCH, type: 'bigint' }],
  [
    'STRFTIME %s',
    { sql: `${EPOCH}::text`, type: 'text', forms: { bigint: EPOCH, numeric: EPOCH } },
  ],
  ['STRFTIME %Y-%m-%d %H:%M:%S', DATETIME],
  ['STRFTIME %Y-%m-%d %H:%M:%f', now('YYYY-MM-DD HH24:MI:SS.MS', { timestamptz: 'now()' })],
  ['STRFTIME %Y-%m-%dT%H:%M:%SZ', now('YYYY-MM-DD"T"HH24:MI:SS"Z"', { timestamptz: 'now()' })],
  ['STRFTIME %Y-%m-%dT%H:%M:%fZ', now('YYYY-MM-DD"T"HH24:MI:SS.MS"Z"', { timestamptz: 'now()' })],
]);

const text = (operand: Operand): string => convert(operand, 'text');

function clock(name: string, operands: readonly Operand[]): Operand | undefined {
  const words = operands.map(({ literal }) => (typeof literal === 'string' ? literal : '?'));
  if (words.at(-1)?.toLowerCase() === 'now') words.pop();
  return CLOCK_CALLS.get([name, ...words].join(' '));
}

/**
 * @param indexed an index serves only queries that spell its expression, and those call plain
 *   lower(). Elsewhere the function keeps to ASCII letters, as in SQLite.
 */
export function call(name: string, operands: readonly Operand[], indexed: boolean): Operand {
  const [first, ...rest] = operands;
  const time = clock(name, operands);
  if (time !== undefined || first === undefined) return time ?? untranslatable();
  const plain = (type: string, as = name): Operand => ({
    sql: `${as}(${operands.map(text).join()})`,
    type,
  });
  switch (name) {
    case 'LENGTH':
      return first.type === 'bytea'
        ? { sql: `length(${first.sql})`, type: 'bigint' }
        : plain('bigint');
    case 'LOWER':
    case 'UPPER':
      return indexed ? plain('text') : { sql: `${name}(${text(first)} COLLATE "C")`, type: 'text' };
    case 'TRIM':
      return plain('text', 'btrim');
    case 'LTRIM':
    case 'RTRIM':
    case 'REPLACE':
      return plain('text');
    case 'INSTR':
      return plain('bigint', 'strpos');
    case 'SUBSTR':
    case 'SUBSTRING': {
      // SQLite counts a negative position from the end.
      const bounds = rest.map(({ literal }) =>
        typeof literal === 'bigint' && literal > 0n ? literal : untranslatable(),
      );
      return { sql: `substr(${text(first)}, ${bounds.join()})`, type: 'text' };
    }
    case 'ABS':
      return isNumber(first) ? { sql: `abs(${first.sql})`, type: first.type } : untranslatable();
    case 'COALESCE':
    case 'IFNULL': {
      const { type, sql } = unify(operands);
      return { sql: `coalesce(${sql.join()})`, type };
    }
    case 'NULLIF': {
      const equal = comparable(operands, false).join(' = ');
      return { sql: `(CASE WHEN ${equal} THEN NULL ELSE ${first.sql} END)`, type: first.type };
    }
    default:
      return untranslatable();
  }
}

/** SQLite's LIKE ignores the case of ASCII letters and has no escape character by default. */
export function like(operand: Operand, pattern: Operand): Operand {
  const [left, right] = [operand, pattern].map((side) => collated(text(side), 'NOCASE'));
  return condition(`${left} LIKE ${right} ESCAPE ''`);
}

export function glob(operand: Operand, { literal: pattern }: Operand): Operand {
  if (typeof pattern !== 'string') untranslatable();
  const expression = pattern.replace(/\[\^?[^\]^][^\]]*\]|[ -/:-@[-`{-~]/g, (part) => {
    if (part.length > 1) return `[${part.slice(1).replace(/[[\\]/g, '\\$&')}`;
    if (part === '[') untranslatable();
    return { '*': '.*', '?': '.' }[part] ?? `\\${part}`;
  });
  return condition(`${text(operand)} COLLATE "C" ~ ${escapeLiteral(`^${expression}$`)}`);
}
