/** Persists the last known `/sync`, which a restore of etcd could otherwise erase (rule S5). */
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { Clock } from '../base/clock.ts';
import { RecordFile } from '../base/record-file.ts';
import type { SavedSync, WrittenSync } from '../store/reset/restored.ts';

/** Delay before saving. An election writes `/sync`, and the promotion that follows needs the same disk. */
export const SYNC_SAVE_DELAY_MS = 200;

const schema = z.object({
  timeline: z.number().int().nonnegative(),
  revision: z.number().int().positive(),
  system: z.string().optional(),
  leader: z.string().nullable(),
  standbys: z.array(z.string()),
  quorum: z.number().int().nonnegative(),
  seen: z.literal(true).optional(),
  returned: z.array(z.string()).optional(),
});

export class SyncRecordFile implements SavedSync {
  readonly #file: RecordFile;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #warn: (text: string) => void;
  #last: WrittenSync | null = null;
  #saved: WrittenSync | null = null;
  #isSaving = false;
  /** Cancels the scheduled write. Null if none is scheduled. */
  #cancel: (() => void) | null = null;

  constructor(path: string, clock: Pick<Clock, 'after'>, warn: (text: string) => void) {
    this.#file = new RecordFile(path);
    this.#clock = clock;
    this.#warn = warn;
  }

  /** Never rejects: an unreadable file is treated as if the disk had been lost. */
  async load(): Promise<void> {
    try {
      const text = await this.#file.read();
      this.#last = text === null ? null : schema.nullable().parse(JSON.parse(text));
      this.#saved = this.#last;
    } catch (error) {
      this.#warn(`ignoring sync.record, which cannot be read: ${String(error)}`);
    }
  }

  get last(): WrittenSync | null {
    return this.#last;
  }

  keep(written: WrittenSync | null, atOnce = false): void {
    this.#last = written;
    if (this.#isSaving || isDeepStrictEqual(written, this.#saved)) return;
    if (this.#cancel !== null && !atOnce) return;
    this.#cancel?.();
    this.#cancel = this.#clock.after(atOnce ? 0 : SYNC_SAVE_DELAY_MS, () => void this.#save());
  }

  async #save(): Promise<void> {
    this.#cancel = null;
    this.#isSaving = true;
    const written = this.#last;
    try {
      await this.#file.write(JSON.stringify(written));
    } catch (error) {
      this.#warn(`could not write sync.record: ${String(error)}`);
    }
    this.#saved = written;
    this.#isSaving = false;
    if (this.#last !== written) this.keep(this.#last);
  }
}
