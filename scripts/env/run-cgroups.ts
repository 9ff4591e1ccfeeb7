/** The cgroups of one run of disks.ts. Every limit is set in one of them, so it reaches no process outside the run. */
import { mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  cgroupOf,
  hasLimits,
  limitCores,
  limitWrites,
  moveInto,
  processesOf,
} from '../../test/support/lab/cgroups.ts';
import { waitFor } from '../../test/support/lab/wait.ts';

const NAME = `tenure-lab-${process.pid}`;

export class RunCgroups {
  readonly #blkioParent = cgroupOf(process.pid, 'blkio');
  readonly #cpuParent = cgroupOf(process.pid, 'cpu');
  /** Holds every process of the run. Each disk is a device of its own, with a limit of its own. */
  readonly #blkio = join(this.#blkioParent, NAME);
  readonly #cpuLimits = new Set<string>();

  /** Moves this process into a new cgroup, which its children inherit. Null: this machine does not allow that. */
  static enter(): RunCgroups | null {
    if (!hasLimits()) return null;
    const cgroups = new RunCgroups();
    try {
      mkdirSync(cgroups.#blkio, { recursive: true });
    } catch {
      // A container usually has read-only cgroups.
      return null;
    }
    moveInto(cgroups.#blkio, process.pid);
    return cgroups;
  }

  limitWrites(device: string, perSecond: number | null): void {
    limitWrites(this.#blkio, device, perSecond);
  }

  limitCpu(name: string, pids: readonly number[], cores: number): void {
    const own = processesOf(this.#blkio).filter((pid) => pid !== process.pid);
    // A server's processes come and go, so only a list without any process of the run is an error.
    const chosen = pids.filter((pid) => own.includes(pid));
    if (chosen.length === 0) throw new Error(`${pids.join(', ')}: none of this run's processes`);
    const cgroup = this.#cpuCgroup(name);
    mkdirSync(cgroup);
    this.#cpuLimits.add(name);
    limitCores(cgroup, cores);
    for (const pid of chosen) moveInto(cgroup, pid);
  }

  /** The processes return to the parent, because a cgroup of their own would still change their share of a busy machine. */
  async releaseCpu(name: string): Promise<void> {
    if (!this.#cpuLimits.delete(name)) throw new Error(`there is no limit ${name}`);
    limitCores(this.#cpuCgroup(name), null);
    await dissolve(this.#cpuCgroup(name), this.#cpuParent);
  }

  async remove(): Promise<void> {
    for (const name of this.#cpuLimits) await this.releaseCpu(name);
    await dissolve(this.#blkio, this.#blkioParent);
  }

  #cpuCgroup(name: string): string {
    return join(this.#cpuParent, `${NAME}-${name}`);
  }
}

/** A cgroup stays busy while a process in it forks or exits. */
async function dissolve(cgroup: string, parent: string): Promise<void> {
  await waitFor(`the removal of ${cgroup}`, 4000, () => {
    for (const pid of processesOf(cgroup)) moveInto(parent, pid);
    rmdirSync(cgroup);
    return true;
  });
}
