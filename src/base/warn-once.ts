/** Logs a lasting problem when it begins, rather than in every HA cycle. */
export class WarnOnce {
  readonly #log: (text: string) => void;
  #logged = new Set<string>();

  constructor(log: (text: string) => void) {
    this.#log = log;
  }

  warn(text: string): void {
    if (!this.#logged.has(text)) this.#log(text);
    this.#logged.add(text);
  }

  /** Takes all present problems. One that has gone is logged again if it returns. */
  see(...present: readonly string[]): void {
    for (const text of present) this.warn(text);
    this.#logged = new Set(present);
  }
}
