import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { syncFolder } from '../../../src/base/files.ts';
import { CHECKOUT, Lab } from '../../support/lab/index.ts';
import {
  createDisk,
  dropUnsynced,
  HAS_OWN_DISKS,
  OWN_DISKS_NEED,
  removeDisk,
} from '../../support/lab/own-disk.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';

const PROGRAM = join(CHECKOUT, 'scripts/env/drop-unsynced.pl');

describe('a disk of its own', needs(HAS_OWN_DISKS, OWN_DISKS_NEED), () => {
  let lab: Lab;
  let disk: string;
  beforeAll(async () => {
    lab = Lab.open();
    disk = lab.path('disk');
    await createDisk(disk);
    lab.onClose(() => removeDisk(disk));
  });
  afterAll(() => lab.close());

  it('loses what was not synced, and keeps the rest', async () => {
    writeFileSync(join(disk, 'synced'), 'kept', { flush: true });
    writeFileSync(join(disk, 'overwritten'), 'old', { flush: true });
    writeFileSync(join(disk, 'only named'), 'lost');
    await syncFolder(disk);
    writeFileSync(join(disk, 'overwritten'), 'new', { flag: 'r+' });
    writeFileSync(join(disk, 'new'), 'lost');
    await dropUnsynced(disk);
    expect(readFileSync(join(disk, 'synced'), 'utf8')).toBe('kept');
    expect(readFileSync(join(disk, 'overwritten'), 'utf8')).toBe('old');
    expect(statSync(join(disk, 'only named')).size).toBe(0);
    expect(existsSync(join(disk, 'new'))).toBe(false);
  });

  it('is not shut down for another image than its own', async () => {
    const other = join(lab.folder, 'other.img');
    writeFileSync(other, '');
    await expect(run(['perl', PROGRAM, other, disk])).rejects.toThrow(
      /not shutting down .*: its loop device belongs to /,
    );
  });

  it('is the only kind of file system that is shut down', async () => {
    const folder = lab.path('tmpfs');
    const ownMounts = ['unshare', '--user', '--map-current-user', '--keep-caps', '--mount'];
    const script = 'mount -t tmpfs tmpfs "$1" && perl "$0" "$1.img" "$1"';
    await expect(run([...ownMounts, 'sh', '-c', script, PROGRAM, folder])).rejects.toThrow(
      'it is not on a loop device',
    );
  });

  it('is named by its mount point, and by no other folder', async () => {
    await expect(dropUnsynced(lab.path('disk', 'below'))).rejects.toThrow(
      "none of this run's disks",
    );
  });
});
