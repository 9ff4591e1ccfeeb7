/**
 * A disk that the operator has mounted at etcd's directory. Without it that directory is empty, which would look like
 * lost data, so the machine remembers that it has such a disk.
 */
import { existsSync } from 'node:fs';
import { writeAtomically } from '../../base/files.ts';
import { sudo } from '../../base/system-commands.ts';
import { mayAccess } from '../../base/users/account.ts';
import { ETCD_DISK } from '../../protocol/machine-services.ts';
import type { Layout } from '../layout.ts';
import { isMountPoint } from '../system/folders.ts';

export async function recordDisk({ etcdData, etcdDisk }: Layout): Promise<void> {
  if (existsSync(etcdDisk) || !isMountPoint(etcdData)) return;
  const text = `etcd starts only while a disk is mounted at ${etcdData}. Delete this file to do without one.\n`;
  // A full root disk must not keep etcd from starting. The next round tries again.
  await writeAtomically(etcdDisk, text, 0o644).catch(() => undefined);
}

/** Why etcd must be neither started, replaced nor founded on this machine, with the remedy. Null: it may be. */
export function diskProblem({ etcdData, etcdDisk }: Layout): string | null {
  if (!existsSync(etcdDisk) && mayAccess(etcdData)) return null;
  if (isMountPoint(etcdData))
    return mayAccess(etcdData)
      ? null
      : `${ETCD_DISK} at ${etcdData} is not writable for postgres; mount it read-write, and run ${sudo(`chown postgres: ${etcdData}`)}`;
  return existsSync(etcdDisk)
    ? `${ETCD_DISK} is not mounted at ${etcdData}; mount it, or delete ${etcdDisk} if it is gone for good`
    : null;
}
