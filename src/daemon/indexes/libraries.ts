/** Tells before a start whether PostgreSQL may sort the data differently than at its last start. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { attempt } from '../../base/attempt.ts';
import type { Known } from '../../core/model/known.ts';
import { type Parts, toolFor } from '../../postgres/parts.ts';
import { libcVersion } from '../../postgres/requirements/installed-collations.ts';

const READ_MS = 2000;

/** The content of `libraries.json`. */
export const recordSchema = z.object({
  /** The {@link installation} with which clients last used these data. */
  served: z.string().optional(),
  /** The version of glibc with which the indexes were last written. PostgreSQL 13 and 14 do not record it. */
  libc: z.string().optional(),
  /** Clients are refused until the indexes have been checked. */
  holdsClients: z.boolean().optional(),
});

export type LibraryRecord = z.infer<typeof recordSchema>;

/** A text that changes with glibc, with the data directory, and with the program `postgres`, which is linked to one version of ICU. */
export function installation(parts: Parts): Promise<Known<string>> {
  const read = async (): Promise<string> => {
    const [libc, program, data] = await Promise.all([
      libcVersion(parts).catch(() => 'no glibc'),
      toolFor(parts, 'postgres').then((path) => stat(path)),
      stat(join(parts.places.dataDir, 'PG_VERSION')),
    ]);
    // The daemon itself changes the modification time of PG_VERSION.
    return [libc, program.size, program.mtimeMs, data.ino, data.birthtimeMs].join(' ');
  };
  return attempt(parts.clock, READ_MS, 'the installation', read());
}
