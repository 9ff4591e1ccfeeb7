/**
 * pg_upgrade gives the new cluster the next transaction ID that the old one had before pg_upgrade started its server.
 * The rows of a later transaction would lie in the new cluster's future, where they are invisible and may be removed.
 */
import { copyFile, mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { controlPath } from '../postgres/wal/controlbytes.ts';
import { emptyFolder, workFolder } from './directories.ts';
import type { Conversion } from './pg-upgrade.ts';
import { runIn, toolsIn } from './programs.ts';

/** @param file the old cluster's pg_control, under any name @throws Error the ID is unknown */
export async function readNextTransactionId(conversion: Conversion, file: string): Promise<string> {
  const { parts, dataDir, inventory, oldBinDir } = conversion;
  // pg_controldata cannot read the file once pg_upgrade has renamed it.
  const folder = await emptyFolder(join(workFolder(dataDir), 'old-control'), parts.log);
  await mkdir(dirname(controlPath(folder)));
  await copyFile(file, controlPath(folder));
  const { stdout } = await runIn(conversion, workFolder(dataDir), {
    file: toolsIn(parts, oldBinDir).find('pg_controldata', inventory.version),
    args: ['-D', folder],
  });
  // Only a shutdown checkpoint accounts for every transaction.
  const isShutDown = /^Database cluster state: +shut down$/m.test(stdout);
  const id = /^Latest checkpoint's NextXID: +(\d+:\d+)$/m.exec(stdout)?.[1];
  if (isShutDown && id !== undefined) return id;
  throw new Error(
    "the old cluster's next transaction ID is unknown, because its pg_control records no clean shutdown",
  );
}

/** @throws Error the old cluster has written since `before` was read, so the new cluster must not be used */
export async function requireNoTransactionSince(
  conversion: Conversion,
  file: string,
  before: string,
): Promise<void> {
  const after = await readNextTransactionId(conversion, file);
  if (after === before) return;
  throw new Error(
    `something wrote to the old cluster while pg_upgrade ran (its next transaction ID moved from ${before} to ${after}), and those rows would be damaged in the new cluster; turn off what writes when a session starts, such as a login trigger or a library in session_preload_libraries`,
  );
}
