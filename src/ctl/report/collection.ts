/** A folder of the archive, and how a member's folder travels. */
import { gunzipSync, gzipSync } from 'node:zlib';
import * as z from 'zod';
import { clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { packedPartSchema } from '../../protocol/report.ts';
import type { Mask } from './mask.ts';

/** For a local file or program. */
export const READ_MS = 10_000;
/** Just below the HTTP client's limit. */
const PACKED_BYTES = 1_000_000;
const UNPACKED_BYTES = 32 * 1024 * 1024;

const texts = z.record(z.string(), z.string());
const partSchema = z.object({
  scope: z.string(),
  name: z.string(),
  witness: z.boolean(),
  files: texts,
  /** Why each of these could not be collected. */
  missing: texts,
});
export type Part = z.infer<typeof partSchema>;
export type Folder = Pick<Part, 'files' | 'missing'>;

/** Masks all that it is given. */
export class Collection implements Folder {
  readonly files: Record<string, string> = {};
  readonly missing: Record<string, string> = {};
  readonly #mask: Mask;

  constructor(mask: Mask) {
    this.#mask = mask;
  }

  /** Content that is no text becomes JSON, and null means that there is nothing to collect. Never rejects. */
  async add(name: string, read: () => unknown, limitMs = READ_MS): Promise<void> {
    try {
      const content = await within(clock, limitMs, 'reading', Promise.resolve(read()));
      if (content !== null) this.files[name] = `${this.#textOf(name, content).trimEnd()}\n`;
    } catch (error) {
      this.lack(name, error);
    }
  }

  lack(name: string, cause: unknown): void {
    this.missing[name] = this.#mask.text(messageOf(cause)).replace(/\s+/g, ' ');
  }

  #textOf(name: string, content: unknown): string {
    if (typeof content === 'string') return this.#mask.text(content);
    const masked = this.#mask.tree(content);
    return name.endsWith('.jsonl') && Array.isArray(masked)
      ? masked.map((entry) => JSON.stringify(entry)).join('\n')
      : JSON.stringify(masked, null, 2);
  }
}

/** Drops the older half of the largest file until the part fits into one answer. */
export function pack(part: Part): string {
  const packed = gzipSync(JSON.stringify(part)).toString('base64');
  const [largest] = Object.entries(part.files).sort(([, a], [, b]) => b.length - a.length);
  if (packed.length <= PACKED_BYTES || !largest?.[1]) return packed;
  const [name, text] = largest;
  return pack({
    ...part,
    files: { ...part.files, [name]: text.slice(text.length / 2).replace(/^[^\n]*\n?/, '') },
    missing: { ...part.missing, [`the start of ${name}`]: 'too large for one answer' },
  });
}

export function unpack(answer: unknown): Part {
  try {
    const packed = Buffer.from(packedPartSchema().parse(answer).gzip, 'base64');
    const text = gunzipSync(packed, { maxOutputLength: UNPACKED_BYTES }).toString();
    return partSchema.parse(JSON.parse(text));
  } catch (cause) {
    throw new Error('this version of tenurectl cannot read the answer', { cause });
  }
}
