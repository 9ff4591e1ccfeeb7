/** Things that are wrong for as long as they last: each is said when it begins, not as often as it is seen. */
export class Complaints {
  readonly #say: (text: string) => void;
  #said: ReadonlySet<string> = new Set();

  constructor(say: (text: string) => void) {
    this.#say = say;
  }

  /** @param present all that is wrong now */
  see(...present: readonly string[]): void {
    for (const text of present) if (!this.#said.has(text)) this.#say(text);
    this.#said = new Set(present);
  }
}
