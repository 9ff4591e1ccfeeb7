/**
 * A small record that is replaced durably by one write in place. Writing and renaming a new file takes four
 * file system journal commits, and clients wait for the record of a promotion (rule F4).
 *
 * The file has two fixed-size slots that are written alternately, so a torn write leaves one intact. Each
 * slot is a line `SEQUENCE DIGEST RECORD`, padded with spaces.
 */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isMissing, makePrivateFolder, syncFolder, unlessMissing } from './files.ts';

/** The size of a slot in bytes, which is one file system block. */
const SLOT = 4096;

/** The largest record in bytes: a slot minus the sequence number, the digest and the separators. */
export const MAX_RECORD_BYTES = SLOT - 1 - '999999999999999 0123456789abcdef '.length;

/** The file holds no valid record. */
export class RecordDamaged extends Error {}

interface Slot {
  readonly sequence: number;
  readonly text: string;
}

export class RecordFile {
  readonly #path: string;
  #sequence = 0;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Returns the last completely written record, or null if there is none.
   * @throws RecordDamaged if both slots are corrupt, or any I/O error (rule S4)
   */
  async read(): Promise<string | null> {
    const bytes = await readFile(this.#path).catch(unlessMissing);
    if (bytes === null) return null;
    // The power failed between the file's creation and the first write.
    if (bytes.length === 0) return null;
    const slots = [decode(bytes.subarray(0, SLOT)), decode(bytes.subarray(SLOT, 2 * SLOT))];
    const newest = slots
      .filter((slot) => slot !== null)
      .toSorted((one, other) => other.sequence - one.sequence)[0];
    if (newest === undefined) throw new RecordDamaged('both copies of the record are corrupt');
    this.#sequence = newest.sequence;
    return newest.text;
  }

  /**
   * Writes durably. Calls must not overlap.
   * @throws RangeError if the text is too long, or any I/O error
   */
  async write(text: string): Promise<void> {
    const sequence = this.#sequence + 1;
    const slot = encode({ sequence, text });
    await using handle = await this.#open();
    if ((await handle.stat()).size === 2 * SLOT) {
      await writeAll(handle, slot, (sequence % 2) * SLOT);
    } else {
      await writeAll(handle, Buffer.concat([slot, slot]), 0);
      await handle.truncate(2 * SLOT);
      await handle.sync();
      await syncFolder(dirname(this.#path));
    }
    this.#sequence = sequence;
  }

  /** Opens the file with O_DSYNC, so that each write is durable when it returns. */
  async #open(): Promise<FileHandle> {
    const flags = constants.O_RDWR | constants.O_CREAT | constants.O_DSYNC;
    try {
      return await open(this.#path, flags, 0o600);
    } catch (error) {
      if (!isMissing(error)) throw error;
      await makePrivateFolder(dirname(this.#path));
      return open(this.#path, flags, 0o600);
    }
  }
}

async function writeAll(handle: FileHandle, bytes: Buffer, position: number): Promise<void> {
  const { bytesWritten } = await handle.write(bytes, 0, bytes.length, position);
  if (bytesWritten !== bytes.length)
    throw new Error(`only ${bytesWritten} of ${bytes.length} bytes could be written`);
}

function encode({ sequence, text }: Slot): Buffer {
  const line = Buffer.from(`${sequence} ${digest(sequence, text)} ${text}`);
  if (line.length >= SLOT || text.includes('\n') || text.endsWith(' '))
    throw new RangeError(
      `cannot write a record of ${line.length} bytes: it must be one line of at most ${SLOT - 1} bytes without trailing spaces`,
    );
  return Buffer.concat([line, Buffer.alloc(SLOT - 1 - line.length, ' '), Buffer.from('\n')]);
}

/** Returns null for a slot that is unwritten or torn. */
function decode(bytes: Buffer): Slot | null {
  const [, sequence, found, text] =
    /^(\d{1,15}) ([0-9a-f]{16}) (.*?) *\n$/s.exec(bytes.toString()) ?? [];
  if (sequence === undefined || text === undefined) return null;
  const slot = { sequence: Number(sequence), text };
  return digest(slot.sequence, text) === found ? slot : null;
}

function digest(sequence: number, text: string): string {
  return createHash('sha256').update(`${sequence} ${text}`).digest('hex').slice(0, 16);
}
