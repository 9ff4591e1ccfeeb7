/** Quotes words for a POSIX shell. */

export const shellQuoted = (word: string): string => `'${word.replaceAll("'", "'\\''")}'`;

/** Quotes only the words that need it. */
export function shellLine(words: readonly string[]): string {
  return words.map((word) => (/^[\w=./-]+$/.test(word) ? word : shellQuoted(word))).join(' ');
}
