/** The kernel's counters that tell a busy machine from a sick one. Reads only /proc, never a disk. */
import { orElse } from '../../base/errors.ts';
import type { Parts } from '../parts.ts';
import { procFile, statFields, table } from '../process/activity.ts';
import type { Counters } from './pace-meter.ts';

const SECTOR_BYTES = 512;
const CLOCK_TICK_MS = 10;

const sum = (values: readonly (string | number | undefined)[]): number =>
  values.reduce<number>((total, value) => total + Number(value ?? 0), 0);

export function kernelCounters(parts: Pick<Parts, 'instance' | 'postmaster'>): Counters {
  return {
    disk(device) {
      const all = table('diskstats');
      const own = all.filter(([major, minor]) => deviceNumber(major, minor) === device);
      // Btrfs, ZFS and overlays have no device of their own, so any device may be theirs.
      const rows = own.length > 0 ? own : all;
      return {
        requests: sum(rows.flatMap((columns) => [columns[3], columns[7]])),
        bytes: SECTOR_BYTES * sum(rows.flatMap((columns) => [columns[5], columns[9]])),
      };
    },
    daemonCpu() {
      const [ranNs, waitedNs] = procFile('self/schedstat').split(' ').map(Number);
      return !ranNs || waitedNs === undefined
        ? null
        : { ranMs: ranNs / 1e6, waitedMs: waitedNs / 1e6 };
    },
    postgresCpuMs() {
      // The last two of the four fields have the time of the children that have exited.
      return CLOCK_TICK_MS * sum(serverPids(parts).flatMap((pid) => statFields(pid).slice(11, 15)));
    },
  };
}

/** A scan of all processes costs a starved daemon seconds, but not every kernel lists a process's children. */
function serverPids({ instance, postmaster }: Pick<Parts, 'instance' | 'postmaster'>): number[] {
  const server = postmaster.current();
  if (server === null) return [];
  const children = procFile(`${server.pid}/task/${server.pid}/children`).match(/\d+/g);
  if (children !== null) return [server.pid, ...children.map(Number)];
  return orElse(() => instance.processes(server), []).map(({ pid }) => pid);
}

/** As makedev(3) computes the `st_dev` of a file. */
function deviceNumber(major = '', minor = ''): number {
  return Math.floor(Number(minor) / 256) * 2 ** 20 + Number(major) * 256 + (Number(minor) % 256);
}
