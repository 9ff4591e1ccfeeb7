/** Answers a completion script, in the format that scripts.ts describes. */
import type { Command } from 'commander';
import { type CommandLine, splitLine } from './command-line.ts';
import { expectedAt, type Word } from './expected.ts';
import { namesFor, type OpenSessions } from './names.ts';
import type { Shell } from './scripts.ts';

/** Returns null if the word does not apply. */
type Format = (word: Word, line: CommandLine, prefix: string) => string | null;

const FORMATS: Readonly<Record<Shell, Format>> = { bash: forReadline, zsh: forDescribe };

export async function reply(
  program: Command,
  open: OpenSessions,
  shell: Shell,
  typed: string,
  breaks: string,
): Promise<string> {
  const line = splitLine(typed, breaks);
  const expected = expectedAt(program, line.words, line.current);
  if (expected.kinds.includes('file')) return 'files\n';
  if (expected.kinds.includes('directory')) return 'directories\n';
  const names = (await namesFor(expected, open)).map((text) => ({ text }));
  const lines = [...expected.words, ...names].flatMap(
    (word) => FORMATS[shell](word, line, expected.prefix) ?? [],
  );
  return ['words', ...new Set(lines), ''].join('\n');
}

/** Bash inserts a completion as it is, so the part that was not typed yet must be quoted here. */
function forReadline({ text }: Word, line: CommandLine, prefix: string): string | null {
  const { current, replaced, quote, escaping } = line;
  if (!(prefix + text).startsWith(current)) return null;
  const rest = (prefix + text).slice(current.length);
  if (quote !== '') {
    const special = quote === "'" ? /'/ : /["$`\\!]/;
    return escaping || special.test(rest) ? null : replaced + rest || null;
  }
  const quoted = rest.replace(/[^\p{L}\p{M}\p{N}_./-]/gu, '\\$&');
  if (!escaping) return replaced + quoted || null;
  // Readline leaves a lone backslash when that is all that several names have in common.
  return quoted.startsWith('\\') ? replaced + quoted.slice(1) : null;
}

/** Zsh matches and quotes by itself. Its `_describe` takes `word:description`. */
function forDescribe({ text, description }: Word): string {
  const word = text.replace(/[\\:]/g, '\\$&');
  return description ? `${word}:${description}` : word;
}
