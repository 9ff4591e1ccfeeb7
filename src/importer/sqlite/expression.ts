/**
 * Translates the expressions of CHECK constraints, defaults, generated columns and indexes. The
 * result is built from a fixed set of operators and functions, with every name and constant quoted
 * anew, because the target runs it as a superuser.
 */
import { escapeIdentifier as quote } from 'pg';
import type { SqliteColumn } from './file.ts';
import { CLOCK_KEYWORDS, call, glob, like } from './functions.ts';
import {
  arithmetic,
  comparable,
  condition,
  convert,
  literal,
  type Operand,
  truth,
  Untranslatable,
  unify,
  untranslatable,
} from './operands.ts';
import { fold, splitAtCommas, type Token, unquoted } from './tokens.ts';

export interface Scope {
  readonly columns: readonly SqliteColumn[];
  readonly indexed?: boolean;
}

/** SQLite's precedence, from the weakest binding. */
const LEVELS = [
  ['OR'],
  ['AND'],
  [],
  ['=', '==', '!=', '<>', 'IS', 'IN', 'LIKE', 'GLOB', 'BETWEEN', 'ISNULL', 'NOTNULL', 'NOT'],
  ['<', '<=', '>', '>='],
  ['+', '-'],
  ['*', '/', '%'],
  ['||'],
  ['COLLATE'],
];
const PREFIX_NOT = 2;
const EQUALITY = 3;

/** Null if `translate` meets something without an equivalent. */
export function attempt<T>(translate: () => T): T | null {
  try {
    return translate();
  } catch (error) {
    if (error instanceof Untranslatable) return null;
    throw error;
  }
}

export function parse(tokens: readonly Token[], scope: Scope): Operand {
  return new Parser(tokens, scope).whole();
}

class Parser {
  readonly #tokens: readonly Token[];
  readonly #scope: Scope;
  #at = 0;

  constructor(tokens: readonly Token[], scope: Scope) {
    this.#tokens = tokens;
    this.#scope = scope;
  }

  whole(): Operand {
    const operand = this.#expression(0);
    return this.#at === this.#tokens.length ? operand : untranslatable();
  }

  #next(): Token {
    return this.#tokens[this.#at++] ?? untranslatable();
  }

  #skip(key: string): boolean {
    const found = this.#tokens[this.#at]?.key === key;
    if (found) this.#at++;
    return found;
  }

  #expect(key: string): void {
    if (!this.#skip(key)) untranslatable();
  }

  #list(): Operand[] {
    const { kind, inner } = this.#next();
    if (kind !== 'group') untranslatable();
    return splitAtCommas(inner).map((tokens) => parse(tokens, this.#scope));
  }

  #expression(weakest: number): Operand {
    let left = this.#primary();
    for (;;) {
      const key = this.#tokens[this.#at]?.key ?? '';
      const level = LEVELS.findIndex((keys: readonly string[]) => keys.includes(key));
      if (level < weakest) return left;
      this.#at++;
      left = level === EQUALITY ? this.#test(key, left) : this.#binary(key, left, level);
    }
  }

  #binary(key: string, left: Operand, level: number): Operand {
    if (key === 'COLLATE') {
      // An explicit collation on the right side would have to override that of a column on the left.
      if (this.#scope.columns.some(({ collation }) => collation !== undefined)) untranslatable();
      return { ...left, collation: unquoted(this.#next()).toUpperCase() };
    }
    const right = this.#expression(level + 1);
    if (key === 'AND' || key === 'OR') return condition(`${truth(left)} ${key} ${truth(right)}`);
    if (key === '||')
      return { sql: `(${convert(left, 'text')} || ${convert(right, 'text')})`, type: 'text' };
    return /[<>]/.test(key) ? compare(left, key, right) : arithmetic(key, left, right);
  }

  #test(key: string, left: Operand): Operand {
    const right = (): Operand => this.#expression(EQUALITY + 1);
    switch (key) {
      case 'NOT':
        return condition(`NOT ${this.#test(this.#next().key, left).sql}`);
      case 'NULL':
      case 'ISNULL':
        return condition(`${left.sql} IS NULL`);
      case 'NOTNULL':
        return condition(`${left.sql} IS NOT NULL`);
      case 'IS': {
        const negated = this.#skip('NOT');
        const not = negated ? 'NOT ' : '';
        const keyword = this.#tokens[this.#at]?.key;
        const other = right();
        if (other.literal === null) return condition(`${left.sql} IS ${not}NULL`);
        if (other.literal !== undefined && (keyword === 'TRUE' || keyword === 'FALSE'))
          return condition(`${truth(left)} IS ${not}${keyword}`);
        return compare(left, negated ? 'IS DISTINCT FROM' : 'IS NOT DISTINCT FROM', other);
      }
      case 'IN': {
        const [operand, ...list] = comparable([left, ...this.#list()], false);
        return condition(list.length === 0 ? 'false' : `${operand} IN (${list.join()})`);
      }
      case 'BETWEEN': {
        const low = compare(left, '>=', right());
        this.#expect('AND');
        return condition(`${low.sql} AND ${compare(left, '<=', right()).sql}`);
      }
      case 'LIKE':
        return like(left, right());
      case 'GLOB':
        return glob(left, right());
      case '=':
      case '==':
        return compare(left, '=', right());
      case '!=':
      case '<>':
        return compare(left, '<>', right());
      default:
        return untranslatable();
    }
  }

  #primary(): Operand {
    if (this.#skip('NOT')) return condition(`NOT ${truth(this.#expression(PREFIX_NOT))}`);
    if (this.#skip('+')) return this.#primary();
    if (this.#skip('-')) {
      const operand = this.#primary();
      return typeof operand.literal === 'bigint' || typeof operand.literal === 'number'
        ? literal(-operand.literal)
        : arithmetic('*', literal(-1n), operand);
    }
    if (this.#skip('CASE')) return this.#case();
    if (this.#skip('NULL')) return literal(null);
    const token = this.#next();
    if (token.kind === 'group') return parse(token.inner, this.#scope);
    if (token.kind === 'string') return literal(unquoted(token));
    if (token.kind === 'blob') return literal(Buffer.from(token.text.slice(2, -1), 'hex'));
    if (token.kind === 'number') return numberOf(token.text.replaceAll('_', ''));
    if (this.#tokens[this.#at]?.kind === 'group')
      return call(token.key, this.#list(), this.#scope.indexed === true);
    return this.#named(this.#skip('.') ? this.#next() : token);
  }

  #named(token: Token): Operand {
    const name = fold(unquoted(token));
    const column = this.#scope.columns.find((candidate) => fold(candidate.name) === name);
    if (column !== undefined)
      return { sql: quote(column.target), type: column.type.name, collation: column.collation };
    if (token.key === 'TRUE' || token.key === 'FALSE') return literal(BigInt(token.key === 'TRUE'));
    // SQLite takes a double-quoted word for a string if no column has that name.
    if (token.text.startsWith('"') && !/^(rowid|oid|_rowid_)$/.test(name))
      return literal(unquoted(token));
    return CLOCK_KEYWORDS.get(token.key) ?? untranslatable();
  }

  #case(): Operand {
    const subject = this.#tokens[this.#at]?.key === 'WHEN' ? null : this.#expression(0);
    const tests: string[] = [];
    const results: Operand[] = [];
    while (this.#skip('WHEN')) {
      const test = this.#expression(0);
      tests.push(truth(subject === null ? test : compare(subject, '=', test)));
      this.#expect('THEN');
      results.push(this.#expression(0));
    }
    results.push(this.#skip('ELSE') ? this.#expression(0) : literal(null));
    this.#expect('END');
    const { type, sql } = unify(results);
    const branches = tests.map((test, at) => `WHEN ${test} THEN ${sql[at]}`);
    return { sql: `(CASE ${branches.join(' ')} ELSE ${sql.at(-1)} END)`, type };
  }
}

function compare(left: Operand, operator: string, right: Operand): Operand {
  return condition(comparable([left, right], /^[<>]=?$/.test(operator)).join(` ${operator} `));
}

function numberOf(text: string): Operand {
  if (/^0x/i.test(text)) return literal(BigInt.asIntN(64, BigInt(text)));
  return literal(/^\d+$/.test(text) && BigInt(text) < 2n ** 63n ? BigInt(text) : Number(text));
}
