/**
 * Debian starts every cluster in /etc/postgresql/VERSION/NAME at boot unless its start.conf forbids it. A former primary
 * that is started this way accepts writes without the leader key.
 */
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { exists, readIfThere, writeAtomically } from '../../base/files.ts';
import { isDebianConfigDir } from '../options.ts';

function startConfIn(configDir: string): string | null {
  return isDebianConfigDir(configDir) ? join(configDir, 'start.conf') : null;
}

/** For a configuration directory that Tenure fills. An existing start.conf is the operator's. */
export async function preventAutostart(configDir: string): Promise<void> {
  const path = startConfIn(configDir);
  if (path === null || (await exists(path))) return;
  await writeAtomically(path, '# Tenure starts this cluster.\nmanual\n', 0o644);
}

export async function autostartWarnings(configDir: string): Promise<readonly string[]> {
  const path = startConfIn(configDir);
  if (path === null) return [];
  try {
    if (!(await exists(join(configDir, 'postgresql.conf')))) return [];
    const mode = ((await readIfThere(path)) ?? 'auto').replace(/#.*/g, '').trim();
    if (mode !== 'auto') return [];
  } catch (error) {
    return [`${path} was not checked: ${messageOf(error)}`];
  }
  return [
    `Debian starts this PostgreSQL at boot, even if another member is the primary; set "manual" in ${path} and run systemctl daemon-reload`,
  ];
}
