/** Translates NOT NULL, defaults, generated columns and CHECK constraints. */
import { escapeIdentifier as quote } from 'pg';
import { type Definition, objectName, qualified, type Translation } from './definition.ts';
import { attempt, parse } from './expression.ts';
import type { SqliteColumn, SqliteTable } from './file.ts';
import { rowsWith } from './obstacles.ts';
import { convert, DOUBLE_PRECISION, literal, truth, untranslatable } from './operands.ts';
import { fold, type Token, tokenize, unquoted } from './tokens.ts';

/**
 * For each column, the expression with which PostgreSQL generates it, or null if its values are copied.
 * @param nameAt the names that the columns have when the table is created
 */
export function generationsOf(
  { columns, clauses: { generated } }: SqliteTable,
  nameAt: (position: number) => string = String,
): (string | null)[] {
  const renamed = columns.map((column, at) => ({ ...column, target: nameAt(at) }));
  // PostgreSQL forbids a reference to another generated column, and its numeric arithmetic would
  // not reproduce the values that SQLite computed in floating point.
  const unusable = columns.filter(
    ({ name, type }) => generated.has(name) || type.name === 'numeric',
  );
  const uses = (token: Token): boolean =>
    token.inner.some(uses) || unusable.some(({ name }) => fold(name) === fold(unquoted(token)));
  return columns.map(({ name, type }) => {
    const expression = generated.get(name);
    if (expression === undefined || uses(expression)) return null;
    const sql = attempt(() => convert(parse([expression], { columns: renamed }), type.name));
    // Adding 0 turns -0 into 0. The two systems give zeros different signs.
    return sql !== null && type.name === DOUBLE_PRECISION ? `${sql} + 0` : sql;
  });
}

export function columnDefinitions({ schema }: Translation, table: SqliteTable): Definition[] {
  const generations = generationsOf(table);
  return table.columns.flatMap((column, at) => {
    const name = `${quote(table.name)}.${quote(column.name)}`;
    const alter = `ALTER TABLE ${qualified(schema, table)} ALTER ${quote(column.target)}`;
    const definitions: Definition[] = [];
    if (column.required)
      definitions.push({ what: `NOT NULL of ${name}`, sql: `${alter} SET NOT NULL` });
    if (table.clauses.generated.has(column.name) && generations[at] === null)
      definitions.push({ what: `the expression that generates ${name}`, sql: null });
    const { defaultSql } = column;
    if (defaultSql !== null)
      definitions.push({
        what: `the default ${defaultSql} of ${name}`,
        sql: attempt(() => `${alter} SET DEFAULT ${defaultOf(defaultSql, column)}`),
      });
    return definitions;
  });
}

function defaultOf(sql: string, { type }: SqliteColumn): string {
  const tokens = tokenize(sql);
  const [only] = tokens.length === 1 ? tokens : [];
  // SQLite takes a name after DEFAULT for a string.
  const isName =
    only?.kind === 'name' ||
    (only?.kind === 'word' && !/^(NULL|TRUE|FALSE|CURRENT_(DATE|TIME|TIMESTAMP))$/.test(only.key));
  return convert(isName ? literal(unquoted(only)) : parse(tokens, { columns: [] }), type.name);
}

export function checks({ schema, selection }: Translation, table: SqliteTable): Definition[] {
  const taken = new Set<string | null>([null]);
  return table.clauses.checks.map(({ name, expression }) => {
    const own = objectName(name, selection);
    const constraint = taken.has(own) ? '' : `CONSTRAINT ${own}`;
    taken.add(own);
    const test =
      attempt(() => truth(parse([expression], table))) ??
      attempt(() => jsonTest(expression, table));
    return {
      what: `CHECK ${expression.text.replace(/\s+/g, ' ')} of ${quote(table.name)}`,
      sql: test && `ALTER TABLE ${qualified(schema, table)} ADD ${constraint} CHECK (${test})`,
      obstacles: [
        rowsWith(table, `NOT ${expression.text}`, 'is not imported (some rows violate it)'),
      ],
    };
  });
}

/** A cast fails where json_valid() is false. That is the same only if nothing else can pass the check. */
function jsonTest(expression: Token, { columns }: SqliteTable): string {
  const flat = (token: Token): Token[] =>
    token.kind === 'group' ? token.inner.flatMap(flat) : [token];
  const words = flat(expression)
    .map((token) => fold(unquoted(token)))
    .join(' ');
  const column = columns.find(({ name }) => {
    const [valid, absent] = [`json_valid ${fold(name)}`, `${fold(name)} is null`];
    return [valid, `${valid} or ${absent}`, `${absent} or ${valid}`].includes(words);
  });
  if (column === undefined || !/^(text|json)$/.test(column.type.name)) untranslatable();
  return `json_typeof(${quote(column.target)}::json) <> ''`;
}
