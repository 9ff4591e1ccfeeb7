/** Splits SQLite's SQL into tokens. The text comes from sqlite_schema, so SQLite has parsed it. */

export interface Token {
  readonly kind: 'blob' | 'string' | 'name' | 'number' | 'word' | 'symbol' | 'group';
  /** As written; for a group, including its parentheses. */
  readonly text: string;
  /** A word in upper case, or a symbol. Otherwise empty, so that quoted text is never a keyword. */
  readonly key: string;
  /** The tokens between the parentheses of a group. */
  readonly inner: readonly Token[];
}

const KINDS = ['blob', 'string', 'name', 'number', 'word', 'symbol'] as const;
const TOKEN = new RegExp(
  [
    /[ \t\n\f\r]+|--[^\n]*|\/\*.*?(?:\*\/|$)/,
    /(?<blob>x'[^']*')/,
    /(?<string>(?:'[^']*')+)/,
    /(?<name>(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\])/,
    /(?<number>0x[\da-f_]+|(?:\d[\d_]*\.?[\d_]*|\.\d[\d_]*)(?:e[-+]?\d+)?)/,
    /(?<word>[\w$\u0080-\uffff]+)/,
    /(?<symbol>\|\||->>?|<[=><]|>[=>]|[!=]=|.)/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'gis',
);

/** Both SQLite and PostgreSQL ignore the case of ASCII letters only. */
export function fold(name: string): string {
  return name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

export function tokenize(sql: string): Token[] {
  const outer: { tokens: Token[]; start: number }[] = [];
  let tokens: Token[] = [];
  for (const { 0: text, groups, index } of sql.matchAll(TOKEN)) {
    const kind = KINDS.find((name) => groups?.[name] !== undefined);
    if (kind === undefined) continue;
    const open = text === ')' ? outer.pop() : undefined;
    if (text === '(') {
      outer.push({ tokens, start: index });
      tokens = [];
    } else if (open !== undefined) {
      const whole = sql.slice(open.start, index + 1);
      open.tokens.push({ kind: 'group', text: whole, key: '', inner: tokens });
      tokens = open.tokens;
    } else {
      const key = kind === 'word' || kind === 'symbol' ? text.toUpperCase() : '';
      tokens.push({ kind, text, key, inner: [] });
    }
  }
  return tokens;
}

export function unquoted({ kind, text }: Token): string {
  if (kind !== 'string' && kind !== 'name') return text;
  const mark = text.charAt(0);
  return mark === '[' ? text.slice(1, -1) : text.slice(1, -1).replaceAll(mark + mark, mark);
}

export function splitAtCommas(tokens: readonly Token[]): Token[][] {
  const parts: Token[][] = tokens.length === 0 ? [] : [[]];
  for (const token of tokens)
    if (token.key === ',') parts.push([]);
    else parts.at(-1)?.push(token);
  return parts;
}
