/** Splits an unfinished command line into words as a shell does, but expands nothing. */

export interface CommandLine {
  /** The finished words after the program's name, without their quoting. */
  readonly words: readonly string[];
  /** The word at the cursor, without its quoting. */
  readonly current: string;
  /** The end of the line that readline replaces with a completion, as it was typed. */
  readonly replaced: string;
  /** The quotation mark that is open at the cursor, or ''. */
  readonly quote: string;
  /** The line ends with a backslash that applies to the next character. */
  readonly escaping: boolean;
}

/** @param breaks bash's COMP_WORDBREAKS: the characters at which readline begins a new word */
export function splitLine(line: string, breaks: string): CommandLine {
  const words: string[] = [];
  let word: string | null = null;
  let quote = '';
  let escaping = false;
  let [afterBreak, afterQuote] = [0, 0];
  for (const [at, char] of line.split('').entries()) {
    if (escaping) {
      if (quote !== '' && !'$`"\\\n'.includes(char)) word = `${word ?? ''}\\`;
      if (char !== '\n') word = (word ?? '') + char;
      escaping = false;
    } else if (char === '\\' && quote !== "'") escaping = true;
    else if (char === quote) quote = '';
    else if (quote !== '') word = (word ?? '') + char;
    else if (char === '"' || char === "'") {
      word ??= '';
      quote = char;
      afterQuote = at + 1;
    } else if (' \t\n'.includes(char)) {
      if (word !== null) words.push(word);
      word = null;
      afterBreak = at + 1;
    } else {
      word = (word ?? '') + char;
      // Readline keeps an @ in the word that it begins.
      if (breaks.includes(char)) afterBreak = char === '@' ? at : at + 1;
    }
  }
  const replaced = line.slice(quote === '' ? afterBreak : afterQuote);
  return { words: words.slice(1), current: word ?? '', replaced, quote, escaping };
}
