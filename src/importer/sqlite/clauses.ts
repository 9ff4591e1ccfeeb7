/** The parts of CREATE TABLE and CREATE INDEX that no pragma reports. */
import { splitAtCommas, type Token, tokenize, unquoted } from './tokens.ts';

export interface TableClauses {
  readonly checks: { readonly name: string | null; readonly expression: Token }[];
  /** By column name. */
  readonly generated: Map<string, Token>;
  /** By column name, in upper case, unless it is BINARY. */
  readonly collations: Map<string, string>;
  /** The DEFERRABLE clause or '' of each foreign key, at the key's id in pragma_foreign_key_list. */
  readonly deferrals: string[];
  /** Those that do not fail the statement, and FAIL, which keeps its earlier rows. */
  readonly conflictActions: Set<string>;
  /** Of a virtual table. */
  readonly module: string | null;
}

const TABLE_CONSTRAINT = /^(CONSTRAINT|PRIMARY|UNIQUE|CHECK|FOREIGN)$/;

export function tableClauses(sql: string): TableClauses {
  const tokens = tokenize(sql);
  const module =
    tokens[1]?.key === 'VIRTUAL'
      ? tokens[tokens.findIndex(({ key }) => key === 'USING') + 1]
      : undefined;
  const clauses: TableClauses = {
    checks: [],
    generated: new Map(),
    collations: new Map(),
    deferrals: [],
    conflictActions: new Set(),
    module: module === undefined ? null : unquoted(module),
  };
  if (module === undefined) for (const item of listOf(tokens)) addClauses(clauses, item);
  return clauses;
}

function listOf(statement: readonly Token[]): Token[][] {
  return splitAtCommas(statement.find(({ kind }) => kind === 'group')?.inner ?? []);
}

function addClauses(clauses: TableClauses, item: readonly Token[]): void {
  const column =
    item[0] === undefined || TABLE_CONSTRAINT.test(item[0].key) ? '' : unquoted(item[0]);
  const keyAt = (index: number): string => item[index]?.key ?? '';
  for (const [at, { key }] of item.entries()) {
    const next = item[at + 1];
    if (key === 'REFERENCES') clauses.deferrals.unshift('');
    if (key === 'DEFERRABLE' && keyAt(at - 1) !== 'NOT' && clauses.deferrals.length > 0)
      clauses.deferrals[0] = keyAt(at + 2) === 'DEFERRED' ? `${key} INITIALLY DEFERRED` : key;
    if (next === undefined) continue;
    if (key === 'CHECK') {
      const name = keyAt(at - 2) === 'CONSTRAINT' ? item[at - 1] : undefined;
      clauses.checks.push({ name: name === undefined ? null : unquoted(name), expression: next });
    }
    if (key === 'AS') clauses.generated.set(column, next);
    if (key === 'COLLATE' && unquoted(next).toUpperCase() !== 'BINARY')
      clauses.collations.set(column, unquoted(next).toUpperCase());
    if (key === 'CONFLICT' && keyAt(at - 1) === 'ON' && /^(REPLACE|IGNORE|FAIL)$/.test(next.key))
      clauses.conflictActions.add(next.key);
  }
}

/** The keys come without their order and collation, which pragma_index_xinfo reports. */
export function indexClauses(sql: string): { keys: Token[][]; predicate: Token[] } {
  const tokens = tokenize(sql);
  const keys = listOf(tokens).map((key) => {
    const unordered = /^(ASC|DESC)$/.test(key.at(-1)?.key ?? '') ? key.slice(0, -1) : key;
    return unordered.at(-2)?.key === 'COLLATE' ? unordered.slice(0, -2) : unordered;
  });
  const where = tokens.findIndex(({ key }) => key === 'WHERE');
  return { keys, predicate: where < 0 ? [] : tokens.slice(where + 1) };
}
