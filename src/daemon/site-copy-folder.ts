/** Where a member keeps its former data during the clone of its site. Every daemon loads this, for the diagnostics. */
import { realpath } from 'node:fs/promises';
import { type Clock, within } from '../base/clock.ts';
import { exists } from '../base/files.ts';
import { controlPath } from '../postgres/wal/controlbytes.ts';

const LOOK_MS = 1000;

export const keptFolderOf = (realDataDir: string): string => `${realDataDir}.rejoin-site`;

/** Never rejects, and does not wait for a disk that hangs. */
export function findKeptData(clock: Clock, dataDir: string): Promise<string | undefined> {
  const find = async (): Promise<string | undefined> => {
    const folder = keptFolderOf(await realpath(dataDir));
    return (await exists(controlPath(folder))) ? folder : undefined;
  };
  return within(clock, LOOK_MS, dataDir, find()).catch(() => undefined);
}
