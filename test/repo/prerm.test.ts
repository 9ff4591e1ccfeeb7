/** Which processes make the package's prerm refuse a removal. test/e2e/install has a real daemon. */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { canMount } from '../machines/small-disks.ts';
import { needs } from '../support/needs.ts';

const PRERM = join(import.meta.dirname, '../../deploy/debian/prerm');

it.for([
  ['in a hardened unit', 'mount --bind -o ro "$0" "$0"', 1],
  ['of a container with its own package', 'mount -t tmpfs tmpfs "$0"', 0],
] as const)(
  'counts only daemons that use its files: one %s',
  needs(canMount, 'mount namespaces'),
  async ([_where, mount, exitCode]) => {
    const root = mkdtempSync(join(tmpdir(), 'prerm-'));
    const lib = join(root, 'usr/lib/tenure');
    mkdirSync(lib, { recursive: true });
    const paths = [lib, `${lib}/node_modules/node/bin/node`, `${lib}/dist/agent.js`];
    const script = `${mount} && echo mounted && read -r never`;
    const daemon = execa('unshare', ['-rm', 'sh', '-c', script, ...paths], { reject: false });
    onTestFinished(async () => {
      daemon.kill();
      await daemon;
      rmSync(root, { recursive: true });
    });
    await once(daemon.stdout, 'data');
    const env = { DPKG_ROOT: root };
    expect(await execa('sh', [PRERM, 'remove'], { env, reject: false })).toMatchObject({
      exitCode,
    });
  },
);
