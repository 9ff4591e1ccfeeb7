import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { autostartWarnings, preventAutostart } from '../../../src/postgres/conf/start-conf.ts';

function configDir(path: string): string {
  const root = mkdtempSync(join(tmpdir(), 'tenure-start-conf-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, path), { recursive: true });
  writeFileSync(join(root, path, 'postgresql.conf'), '');
  return join(root, path);
}

it('treats a missing start.conf as auto, and creates it', async () => {
  const folder = configDir('etc/postgresql/15/main');
  expect(await autostartWarnings(folder)).toHaveLength(1);
  await preventAutostart(folder);
  expect(await autostartWarnings(folder)).toEqual([]);
});

it("warns of the operator's start.conf without changing it", async () => {
  const folder = configDir('etc/postgresql/15/main');
  writeFileSync(join(folder, 'start.conf'), '# or manual\n\nauto\n');
  await preventAutostart(folder);
  expect(await autostartWarnings(folder)).toEqual([
    expect.stringContaining(`${folder}/start.conf`),
  ]);
});

it('ignores other layouts', async () => {
  const folder = configDir('var/lib/postgresql/15/main');
  await preventAutostart(folder);
  expect(await autostartWarnings(folder)).toEqual([]);
  expect(readdirSync(folder)).toEqual(['postgresql.conf']);
});
