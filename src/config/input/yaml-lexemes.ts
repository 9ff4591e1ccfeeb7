/**
 * PyYAML ignores indentation inside quotes and brackets; the library's lexer ends them at the first line that is
 * not indented. Such a value is lexed again as a document of its own, where no indentation is required.
 */
import { CST, Lexer } from 'yaml';

/** A line of this form inside quotes more likely follows a forgotten quote than continues the text. */
const NEXT_ENTRY = /\n *(?:[\w.-]+:|-)\s/;
/** What may follow a value on its line. */
const LINE_END = /^[ \t]*(?:#|\n|$)/;
/** The lexer's own signals, which are not part of the text. */
const MARKERS: readonly string[] = [CST.DOCUMENT, CST.SCALAR, CST.FLOW_END];

/** One lexeme, or all lexemes of a value in brackets. */
interface Group {
  readonly lexemes: readonly string[];
  readonly length: number;
  readonly unclosed: boolean;
}

/**
 * The lexemes of `text`, for the library's parser.
 * @param count called for each lexeme; it throws to end the work
 */
export function* lexemesOf(text: string, count: () => void): Generator<string> {
  let offset = 0;
  let repairing = true;
  let groups = groupsOf(text, false, count);
  for (let next = groups.next(); !next.done; next = groups.next()) {
    let group = next.value;
    if (group.unclosed && repairing) {
      const whole = wholeValue(text.slice(offset), count);
      // The first value that never closes makes the document invalid.
      if (whole === null) repairing = false;
      else {
        group = whole;
        groups = groupsOf(text.slice(offset + whole.length), true, count);
      }
    }
    offset += group.length;
    yield* group.lexemes;
  }
}

/** The quoted or bracketed value with which `text` begins; null: its end is missing or in doubt. */
function wholeValue(text: string, count: () => void): Group | null {
  const [group] = groupsOf(text, true, count);
  if (group === undefined || group.unclosed) return null;
  const doubtful = group.lexemes.some((lexeme) => /^["']/.test(lexeme) && NEXT_ENTRY.test(lexeme));
  return doubtful || !LINE_END.test(text.slice(group.length)) ? null : group;
}

/** @param inDocument `text` continues a document that has begun */
function* groupsOf(text: string, inDocument: boolean, count: () => void): Generator<Group, void> {
  let lexemes: string[] = [];
  let length = 0;
  let depth = 0;
  let skipStart = inDocument;
  let isText = false;
  for (const lexeme of new Lexer().lex(text)) {
    if (skipStart && lexeme === CST.DOCUMENT) {
      skipStart = false;
      continue;
    }
    const type: string = isText ? 'text' : (CST.tokenType(lexeme) ?? '');
    isText = type === 'scalar';
    lexemes.push(lexeme);
    if (!MARKERS.includes(lexeme)) {
      length += lexeme.length;
      // The parser splits a scalar into its lines, and each costs as much as a lexeme.
      for (let at = 0; at >= 0; at = lexeme.indexOf('\n', at + 1)) count();
    }
    if (type === 'flow-map-start' || type === 'flow-seq-start') depth++;
    if (type === 'flow-map-end' || type === 'flow-seq-end') depth--;
    const cut = type === 'flow-error-end';
    if (depth > 0 && !cut) continue;
    yield { lexemes, length, unclosed: cut || (type.endsWith('quoted-scalar') && isOpen(lexeme)) };
    [lexemes, length, depth] = [[], 0, 0];
  }
  if (lexemes.length > 0) yield { lexemes, length, unclosed: true };
}

function isOpen(quoted: string): boolean {
  const quote = quoted.charAt(0);
  const escapes = quote === '"' ? /\\./gs : /''/g;
  return !quoted.slice(1).replace(escapes, '').endsWith(quote);
}
