/** A limit can only make work slower, so these tests check lower bounds of times, which a busy machine cannot break. */
import { readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { cgroupOf } from '../../support/lab/cgroups.ts';
import { waitFor, withLab } from '../../support/lab/index.ts';
import { HAS_LIMITS, LIMITS_NEED, limitCpu, slowDisks } from '../../support/lab/limits.ts';
import { dropUnsynced, mountDisk } from '../../support/lab/own-disk.ts';
import { needs } from '../../support/needs.ts';

async function flushesMs(folder: string, count: number): Promise<number> {
  const file = await open(join(folder, 'flushed'), 'w');
  const began = performance.now();
  for (let done = 0; done < count; done += 1) {
    await file.write('x', 0);
    await file.datasync();
  }
  await file.close();
  return performance.now() - began;
}

describe('the limits of a lab', needs(HAS_LIMITS, LIMITS_NEED), () => {
  it('slow the flushes of a disk, also after a power loss, until they end', () =>
    withLab(async (lab) => {
      const { disk = '' } = await mountDisk(lab, 'n1');
      const end = await slowDisks(lab, [disk], 10);
      expect(await flushesMs(disk, 10)).toBeGreaterThan(600);
      await dropUnsynced(disk);
      expect(await flushesMs(disk, 10)).toBeGreaterThan(600);
      await end();
      const limits = join(cgroupOf(process.pid, 'blkio'), 'blkio.throttle.write_iops_device');
      expect(readFileSync(limits, 'utf8')).not.toMatch(/ 10$/m);
    }));

  it('take processor time from a process until they end', () =>
    withLab(async (lab) => {
      const busy = ['sh', '-c', 'while :; do :; done'];
      const burner = await lab.spawn(busy, { name: 'burner', cwd: lab.folder });
      const before = cgroupOf(burner.pid, 'cpu');
      const end = await limitCpu(lab, [burner], 0.05);
      const statistics = join(cgroupOf(burner.pid, 'cpu'), 'cpu.stat');
      await waitFor('a throttled period', 20_000, () =>
        /^nr_throttled [1-9]/m.test(readFileSync(statistics, 'utf8')),
      );
      await end();
      expect(cgroupOf(burner.pid, 'cpu')).toBe(before);
    }));

  it("apply only to the run's own disks", () =>
    withLab(async (lab) => {
      await expect(slowDisks(lab, [lab.path('plain')], 5)).rejects.toThrow(
        "none of this run's disks",
      );
    }));
});
