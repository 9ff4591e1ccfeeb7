/** The kernel's limits on disk writes and processor time, in cgroups of version 1. Only root can set them. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

type Controller = 'blkio' | 'cpu';

const ROOT = '/sys/fs/cgroup';
const WRITE_LIMIT = 'blkio.throttle.write_iops_device';
const CPU_LIMIT = 'cpu.cfs_quota_us';
/** The default of cpu.cfs_period_us. */
const PERIOD_US = 100_000;

export const hasLimits = (): boolean =>
  existsSync(join(ROOT, 'blkio', WRITE_LIMIT)) && existsSync(join(ROOT, 'cpu', CPU_LIMIT));

/** The directory of the cgroup that a process is in. */
export function cgroupOf(pid: number, controller: Controller): string {
  for (const line of readFileSync(`/proc/${pid}/cgroup`, 'utf8').split('\n')) {
    const [, controllers = '', ...path] = line.split(':');
    if (controllers.split(',').includes(controller)) return join(ROOT, controller, path.join(':'));
  }
  throw new Error(`this machine has no cgroups of version 1 with the controller ${controller}`);
}

/** A process that has ended meanwhile is no error. */
export function moveInto(cgroup: string, pid: number): void {
  try {
    writeFileSync(join(cgroup, 'cgroup.procs'), String(pid));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

export const processesOf = (cgroup: string): number[] =>
  (readFileSync(join(cgroup, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? []).map(Number);

/**
 * @param device as MAJOR:MINOR
 * @param perSecond null: no limit
 */
export function limitWrites(cgroup: string, device: string, perSecond: number | null): void {
  writeFileSync(join(cgroup, WRITE_LIMIT), `${device} ${perSecond ?? 0}`);
}

/** @param cores the processor time of all its processes together; null: no limit */
export function limitCores(cgroup: string, cores: number | null): void {
  writeFileSync(
    join(cgroup, CPU_LIMIT),
    String(cores === null ? -1 : Math.round(cores * PERIOD_US)),
  );
}
