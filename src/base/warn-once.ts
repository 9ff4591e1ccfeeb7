/**
 * Logs a lasting problem when it begins, rather than in every HA cycle. Its text identifies it;
 * `Details` are passed to the log function and are not compared.
 */
export class WarnOnce<Details extends unknown[] = []> {
  readonly #log: (text: string, ...details: Details) => void;
  #logged = new Set<string>();

  constructor(log: (text: string, ...details: Details) => void) {
    this.#log = log;
  }

  warn(text: string, ...details: Details): void {
    if (!this.#logged.has(text)) this.#log(text, ...details);
    this.#logged.add(text);
  }

  /** Takes all present problems. One that has gone is logged again if it returns. */
  see(this: WarnOnce, ...present: readonly string[]): void {
    for (const text of present) this.warn(text);
    this.#logged = new Set(present);
  }

  /** Like {@link see}, for the only present problem. */
  seeOnly(text: string, ...details: Details): void {
    this.warn(text, ...details);
    this.#logged = new Set([text]);
  }

  forget(text: string): void {
    this.#logged.delete(text);
  }

  clear(): void {
    this.#logged.clear();
  }
}
