/** Persists which replication slots came from the configuration, as PostgreSQL records no owner. */
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import { writePrivate } from '../base/files.ts';
import { readJson } from '../base/json-file.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { Observation } from '../core/model/model.ts';
import type { ConfiguredSlots } from './state.ts';

const schema = z.array(z.string());

export class SlotsFile implements ConfiguredSlots {
  readonly #path: string;
  readonly #warnings: WarnOnce;
  #names: readonly string[] = [];
  #saved = '[]';
  #saving = false;

  constructor(path: string, warn: (text: string) => void) {
    this.#path = path;
    this.#warnings = new WarnOnce(warn);
  }

  /** Never rejects: without the file, slots are only kept for too long. */
  async load(): Promise<void> {
    try {
      this.#names = (await readJson(this.#path, schema, { remedy: 'delete it' })) ?? [];
      this.#saved = JSON.stringify(this.#names);
    } catch (error) {
      this.#warn('read', error);
    }
  }

  /** Written to disk by the next {@link track}. */
  add(names: readonly string[]): void {
    this.#names = [...new Set([...this.#names, ...names])].sort();
  }

  track(
    { cluster, postgres: { sql } }: Pick<Observation, 'cluster' | 'postgres'>,
    configured: readonly string[],
  ): readonly string[] {
    if (sql.known)
      this.#names = this.#names.filter((kept) => sql.value.slots.some(({ name }) => name === kept));
    // Without /config the names may be those of an outdated bootstrap section.
    if (cluster.known && cluster.value.config.kind === 'valid') this.add(configured);
    void this.#save();
    return this.#names;
  }

  forget(dropped: readonly string[]): void {
    this.#names = this.#names.filter((name) => !dropped.includes(name));
    void this.#save();
  }

  /** One write at a time, and the HA loop waits for none. A failed write is repeated in the next cycle. */
  async #save(): Promise<void> {
    if (this.#saving) return;
    this.#saving = true;
    try {
      while (this.#saved !== JSON.stringify(this.#names)) {
        const text = JSON.stringify(this.#names);
        await writePrivate(this.#path, `${text}\n`);
        this.#saved = text;
        this.#warnings.see();
      }
    } catch (error) {
      this.#warn('write', error);
    } finally {
      this.#saving = false;
    }
  }

  #warn(action: 'read' | 'write', error: unknown): void {
    // The message of a failed write names a temporary file that differs each time.
    const cause = (error as NodeJS.ErrnoException).code ?? messageOf(error);
    this.#warnings.see(
      `cannot ${action} ${this.#path}: ${cause}; a slot that is removed from the configuration while this daemon is down may have to be dropped by hand`,
    );
  }
}
