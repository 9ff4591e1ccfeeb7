/** A slow disk and a lack of processor time, for running servers. scripts/env/disks.sh sets the kernel's limits. */
import type { Lab } from './lab.ts';
import { isAlive, type ProcessId } from './processes.ts';
import { askRoot } from './root-helper.ts';

export const HAS_LIMITS = process.env.TENURE_LAB_LIMITS !== undefined;
/** Completes the sentence "It needs …". */
export const LIMITS_NEED = 'root, loop devices, mkfs.ext4 and cgroups of version 1';

export type EndLimit = () => Promise<void>;

/**
 * Limits the writes that reach each of these disks of own-disk.ts, until the limit is ended or the lab closes. A flush of the WAL is
 * one write, and waits in one queue with all others. Reads, and writes that only reach the page cache, stay fast.
 */
export async function slowDisks(
  lab: Lab,
  folders: readonly (string | undefined)[],
  writesPerSecond: number,
): Promise<EndLimit> {
  if (folders.includes(undefined))
    throw new Error('only a member with a disk of its own can be slowed');
  const limit = async (perSecond: number | null): Promise<void> => {
    await Promise.all(folders.map((folder) => askRoot('/limit-writes', { folder, perSecond })));
  };
  await limit(writesPerSecond);
  return atMostOnce(lab, () => limit(null));
}

let cpuLimits = 0;

/**
 * Gives these processes, and the children that they start from now on, so many cores for all of them together.
 * @param cores at least 0.01
 */
export async function limitCpu(
  lab: Lab,
  processes: readonly (ProcessId | undefined)[],
  cores: number,
): Promise<EndLimit> {
  const pids = processes.flatMap((one) => (one && isAlive(one) ? [one.pid] : []));
  if (pids.length === 0) throw new Error('none of the processes to limit is running');
  cpuLimits += 1;
  const name = `${process.pid}-${cpuLimits}`;
  await askRoot('/limit-cpu', { name, pids, cores });
  return atMostOnce(lab, () => askRoot('/release-cpu', { name }));
}

/** The lab ends the limit before it kills anything, because a throttled process is also slow to die. */
function atMostOnce(lab: Lab, end: EndLimit): EndLimit {
  let ending: Promise<void> | undefined;
  const once = (): Promise<void> => {
    ending ??= end();
    return ending;
  };
  lab.onClose(once);
  return once;
}
