/**
 * Collects invalid values in etcd, as one line per key with the value found and the values allowed. Decoders report
 * here and never throw (rule S4).
 */
import { shown } from './json.ts';

/** Reports an invalid value of one key. `allowed` describes the valid values. */
export type Report = (found: string, allowed: string) => void;

export class Problems {
  readonly #base: string;
  readonly #lines = new Map<string, string>();

  constructor(base: string) {
    this.#base = base;
  }

  /** Only the first problem of a key is kept: the rest usually follows from it. */
  about(key: string): Report {
    return (found, allowed) => {
      if (this.#lines.has(key)) return;
      const name = key.startsWith(`${this.#base}/`) ? key.slice(this.#base.length + 1) : key;
      this.#lines.set(key, `${name}: found ${shown(found)}, allowed: ${allowed}`);
    };
  }

  lines(): readonly string[] {
    return [...this.#lines.values()].sort();
  }
}
