/** Disks that are too small, full, or mounted as the data directory itself (S7; field D67). */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { needs } from '../../support/needs.ts';
import { type Node, PostgresLab, primary } from '../lab.ts';

const run = promisify(execFile);
const OWN_MOUNTS = ['--user', '--map-current-user', '--keep-caps', '--mount'];
const allowed = await run('unshare', [...OWN_MOUNTS, 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).then(
  () => true,
  () => false,
);

const lab = new PostgresLab();
let a: Node;
beforeAll(async () => {
  // Segments of 16 MB would make the size of a copy a matter of chance.
  const initdb = [{ encoding: 'UTF8' }, 'data-checksums', { 'wal-segsize': '1' }];
  if (allowed) a = await primary(lab, 'a', { initdb });
});
afterAll(async () => await lab.close());

test(
  'a disk for one copy, a full disk, a promotion without room, a mount point, an overlayfs',
  needs(allowed, 'mount namespaces', { timeout: 120_000 }),
  async () => {
    const script = new URL('./small-disk-agent.ts', import.meta.url).pathname;
    const args = [...OWN_MOUNTS, process.execPath, script, JSON.stringify(a.upstream)];
    const { stdout } = await run('unshare', args, { timeout: 110_000 });
    const told = JSON.parse(stdout) as Record<string, unknown>;
    const whole = { kind: 'cluster', interrupted: null };
    expect(told.inPlace, 'the second copy had room: nothing was tested').toBe(1);
    // Full: nothing was begun, and nothing is lost.
    expect(told.unmarked).toMatch(/cannot write in .*tenure\.state_dir.*ENOSPC/);
    expect(told.before).toMatchObject(whole);
    expect(told.untouched).toEqual(told.before);
    // Too small: the error says so, and the directory stays marked as incomplete until a clone succeeds.
    expect(told.failed).toMatch(/No space left on device/);
    expect(told.pieces).toMatchObject({ interrupted: 'clone' });
    expect(told.repaired).toMatchObject(whole);
    const full = /; the disk is full: \d+ bytes free for the .*\/disk\/data/;
    expect(told.promotion).toMatch(full);
    expect(told.started).toMatch(full);
    expect(told).toMatchObject({ mounted: true, beside: [] });
    // Where there is room for both, the old cluster is whole until the new one is.
    expect(told).toMatchObject({ cramped: false, roomy: true, left: [] });
    expect(told.layered).toEqual({
      refusals: [expect.stringMatching(/cannot be renamed \(EXDEV\)/)],
      cloned: 'done',
      started: 'done',
      old: false,
    });
  },
);
