import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { installAdvice, pgloaderAdvice } from '../../../src/base/packages.ts';
import { defaultDataDir } from '../../../src/ctl/machines/setup/data-directory.ts';
import { dataDirOf } from '../../../src/machines/daemon/config.ts';
import { layoutOf } from '../../../src/machines/layout.ts';
import { redHatService, startedByService } from '../../../src/postgres/process/services.ts';

function layoutWith(folders: readonly string[]) {
  const root = mkdtempSync(join(tmpdir(), 'tenure-red-hat-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const folder of folders) mkdirSync(join(root, 'var/lib', folder), { recursive: true });
  return layoutOf(root);
}

it.each([
  [[], 'postgresql'],
  [['pgsql'], 'pgsql'],
  [['pgsql', 'postgresql'], 'postgresql'],
])('with %j in /var/lib, a new machine has its data in %s', (folders, chosen) => {
  const layout = layoutWith(folders);
  const machine = { layout, scope: 'shop', data_dir: defaultDataDir(layout, 'shop') };
  expect(dataDirOf(machine)).toBe(join(layout.root, 'var/lib', chosen, 'shop'));
});

it('keeps the data directory of a machine that recorded none', () => {
  expect(dataDirOf({ layout: layoutWith(['pgsql']), scope: 'shop' })).toMatch(/postgresql\/shop$/);
});

it('names dnf, and the repository that has etcd', () => {
  expect(pgloaderAdvice('redhat')).toBe('dnf install pgloader');
  expect(installAdvice('pgbackrest', 'pgbackrest', 'redhat')).toContain('EPEL');
  expect(installAdvice('etcd-server', 'etcd', 'redhat')).toMatch(/^dnf install etcd .*extras/);
});

it.each(['postgresql', 'postgresql-17'])('warns about a server of %s.service', (name) => {
  const warning = startedByService(7, redHatService(`0::/system.slice/${name}.service\n`));
  expect(warning).toMatch(new RegExp(`systemctl disable --now ${name}$`));
});
