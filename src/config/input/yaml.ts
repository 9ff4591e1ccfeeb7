/**
 * YAML as Patroni reads it: version 1.1 in the dialect of PyYAML. The library's 1.1 would read `y` and `n` as booleans,
 * passwords such as `0987` and `12e5` as numbers, and dates as timestamps.
 */
import {
  Composer,
  type CST,
  type ErrorCode,
  LineCounter,
  Parser,
  type ScalarTag,
  type Tags,
} from 'yaml';
import { isObject } from '../../base/objects.ts';
import { MAX_BYTES, MAX_DEPTH, TOO_DEEP, TOO_LARGE } from '../../core/model/input-limits.ts';
import { ConfigError } from '../errors.ts';
import { lexemesOf } from './yaml-lexemes.ts';
import { QUOTE_IT, type Reporter, UNKNOWN_TAG, YamlValues } from './yaml-values.ts';

/** PyYAML's patterns for each type, which are narrower than the library's. */
const NARROWER: Readonly<Record<string, RegExp>> = {
  'bool true': /^(?:yes|Yes|YES|true|True|TRUE|on|On|ON)$/,
  'bool false': /^(?:no|No|NO|false|False|FALSE|off|Off|OFF)$/,
  int: /^[-+]?(?:0|[1-9][0-9_]*)$/,
  'int TIME': /^[-+]?[1-9][0-9_]*(?::[0-5]?[0-9])+$/,
  'float EXP': /^[-+]?(?:[0-9][0-9_]*)?\.[0-9_]*[eE][-+][0-9]+$/,
  float: /^[-+]?(?:[0-9][0-9_]*\.[0-9_]*|\.[0-9][0-9_]*)$/,
};

function narrowed(tag: ScalarTag): ScalarTag {
  if (tag.test?.test('.nan')) return tag;
  const kind = tag.tag.replace('tag:yaml.org,2002:', '');
  const test =
    kind === 'bool'
      ? NARROWER[tag.identify?.(true) ? 'bool true' : 'bool false']
      : NARROWER[tag.format === undefined ? kind : `${kind} ${tag.format}`];
  return test ? { ...tag, test } : tag;
}

/** Dates stay text. Times such as `12:30` are base-60 numbers, as in PyYAML. */
function dialect(tags: Tags): Tags {
  return tags
    .filter((tag) => typeof tag === 'string' || tag.tag !== 'tag:yaml.org,2002:timestamp')
    .map((tag) => (typeof tag !== 'string' && 'test' in tag ? narrowed(tag as ScalarTag) : tag));
}

/** Characters that are easy to overlook, and for which the parser's own error is misleading. */
const UNSEEN: readonly (readonly [RegExp, string])[] = [
  [/\0/, 'a zero byte; save the file as UTF-8'],
  [/^ *\t+[^\s#]/m, 'a tab in the indentation; use spaces'],
  [/[\u00a0\u2000-\u200b\u202f\u3000]/, 'a non-ASCII space; replace it with an ordinary space'],
  [/^```/m, 'a Markdown code fence; remove the lines with ```'],
];

/** Reports the first of these patterns that matches, with its line number. */
function unseen(content: string): readonly string[] {
  for (const [pattern, what] of UNSEEN) {
    const found = pattern.exec(content);
    if (found !== null)
      return [`line ${content.slice(0, found.index).split('\n').length}: found ${what}`];
  }
  return [];
}

/** Words, punctuation, blanks and line ends. The parser keeps objects for each, so 1 MB of short ones would exhaust the heap. */
const MAX_TOKENS = 150_000;

/**
 * Parses one document; an empty one gives an empty map. Keys, and numbers too long to be exact, stay text.
 * @param warnings receives a line for each value that may have been misread
 * @throws ConfigError with the line, column and reason of the first fault, which usually causes the later ones
 */
export function parseYaml(
  written: string,
  source: string,
  warnings: string[] = [],
): Record<string, unknown> {
  if (Buffer.byteLength(written) > MAX_BYTES)
    throw new ConfigError(source, [`the text is ${TOO_LARGE}`]);
  const content = written.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n');
  const lines = new LineCounter();
  lines.addNewLine(0);
  const reporter: Reporter = {
    fail: (offset, text) => {
      const { line, col } = lines.linePos(offset);
      throw new ConfigError(source, [...unseen(content), `line ${line}, column ${col}: ${text}`]);
    },
    warn: (offset, text) => warnings.push(`${source}, line ${lines.linePos(offset).line}: ${text}`),
  };
  const root = compose(tokensOf(content, new Parser(lines.addNewLine), reporter), reporter);
  const value = new YamlValues(reporter).read(root, []) ?? {};
  if (isObject(value)) return value;
  throw new ConfigError(source, [
    ...unseen(content),
    'line 1: the document must be a map of keys and values',
  ]);
}

/** Enforces the limits while the parser runs, before anything recurses. */
function* tokensOf(content: string, parser: Parser, { fail }: Reporter): Generator<CST.Token> {
  let tokens = 0;
  const count = (): void => {
    if (++tokens > MAX_TOKENS)
      fail(parser.offset, `more than the limit of ${MAX_TOKENS} YAML tokens`);
  };
  for (const lexeme of lexemesOf(content, count)) {
    yield* parser.next(lexeme);
    // The document and a scalar are on the stack too.
    if (parser.stack.length > MAX_DEPTH + 2) fail(parser.offset, TOO_DEEP);
  }
  yield* parser.end();
}

type Place = number | readonly [number, ...number[]] | { readonly offset: number };

/** The root node of the only document. */
function compose(tokens: Iterable<CST.Token>, { fail }: Reporter): unknown {
  // The library's check for unique keys takes quadratic time, and does not compare the values.
  const composer = new Composer({
    version: '1.1',
    customTags: dialect,
    intAsBigInt: true,
    uniqueKeys: false,
  });
  let first: readonly [offset: number, reason: string] | undefined;
  // Replaces a private handler that keeps an Error for each fault: those of a log file would fill the heap.
  Object.assign(composer, {
    onError: (at: Place, code: ErrorCode, message: string, warning = false): void => {
      if (warning || message.startsWith('Comments must be separated')) return;
      first ??= [offsetOf(at), reasonOf(code, message)];
    },
  });
  let documents = 0;
  for (const token of tokens) {
    if (token.type === 'error') fail(token.offset, UNEXPECTED);
    if (token.type === 'document' && ++documents > 1)
      fail(token.offset, 'a second YAML document begins; remove the --- line');
    Array.from(composer.next(token));
    if (first !== undefined) fail(...first);
  }
  const [document] = composer.end();
  for (const { pos, code, message } of document?.errors ?? [])
    fail(pos[0], reasonOf(code, message));
  return document?.contents;
}

function offsetOf(at: Place): number {
  if (typeof at === 'number') return at;
  return 'offset' in at ? at.offset : at[0];
}

const UNEXPECTED = `unexpected text; check the indentation, and ${QUOTE_IT}`;

/** In place of the library's messages that name no remedy, or that quote the text, which may be a password. */
const REASONS: Readonly<Partial<Record<ErrorCode, string>>> = {
  BAD_DIRECTIVE: 'a line that begins with % is not a valid YAML directive',
  BAD_DQ_ESCAPE: 'invalid backslash escape in double quotes; use single quotes',
  BAD_SCALAR_START: `the value begins with a character that YAML reserves; ${QUOTE_IT}`,
  BLOCK_AS_IMPLICIT_KEY: `a value is followed by a colon; check the indentation, and ${QUOTE_IT}`,
  TAG_RESOLVE_FAILED: UNKNOWN_TAG,
  UNEXPECTED_TOKEN: UNEXPECTED,
};

function reasonOf(code: ErrorCode, message: string): string {
  if (message.startsWith('Missing closing'))
    return 'the closing quote is missing; add it, or indent the rest of the text further than its key';
  return REASONS[code] ?? message;
}
