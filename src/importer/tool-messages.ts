/** Picks the warnings and errors from the verbose output of pg_dump and pg_restore. */

const KEPT_ERRORS = 10;
const KEPT_CHARACTERS = 2000;
const MESSAGE = /^pg_(?:dump|restore): (.*)/s;
const SUMMARY = /^warning: errors ignored on restore/;

export class ToolMessages {
  /** The first few of those that are not tolerated. */
  readonly errors: string[] = [];
  errorCount = 0;
  toleratedCount = 0;
  /** pg_restore went on to the end of the archive after an error. */
  completed = false;
  readonly #warn: (text: string) => void;
  readonly #tolerated: (error: string) => boolean;
  #message: string | null = null;
  #entry = '';

  constructor(warn: (text: string) => void, tolerated: (error: string) => boolean) {
    this.#warn = warn;
    this.#tolerated = tolerated;
  }

  add(line: string): void {
    const text = MESSAGE.exec(line)?.[1];
    // The failed statement is left out, because that of a user mapping contains a password.
    if (/^(pg_\w+: detail: )?(Command|Query) was:/.test(line)) this.flush();
    else if (text === undefined || /^(detail|hint): /.test(text)) this.#append(text ?? line);
    else {
      this.flush();
      if (SUMMARY.test(text)) this.completed = true;
      else if (/^(error|fatal|warning): /i.test(text)) this.#message = text;
      else this.#entry = /^from TOC entry \d+; \d+ \d+ (.*) \S*$/.exec(text)?.[1] ?? this.#entry;
    }
  }

  #append(text: string): void {
    if (this.#message === null || /^\s*\^?$|^LINE \d+:/.test(text)) return;
    this.#message = `${this.#message} ${text.trim()}`.slice(0, KEPT_CHARACTERS);
  }

  flush(): void {
    const message = this.#message;
    this.#message = null;
    if (message === null) return;
    const text = message.replace(/^\w+: +(could not execute query: ERROR: +)?/, '');
    if (/^warning/i.test(message)) this.#warn(text);
    else if (this.#tolerated(text)) this.toleratedCount += 1;
    else if (++this.errorCount <= KEPT_ERRORS)
      this.errors.push(this.#entry === '' ? text : `${this.#entry}: ${text}`);
  }

  /** Empty if there was no error. */
  failure(): string {
    const more = this.errorCount - this.errors.length;
    return [...this.errors, ...(more > 0 ? [`and ${more} more`] : [])].join('; ');
  }
}
