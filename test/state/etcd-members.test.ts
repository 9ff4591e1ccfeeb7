/** Discovered etcd members are saved for the next start of the daemon. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { EtcdMembersFile } from '../../src/state/etcd-members.ts';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-kept-members.'));
});
afterEach(() => rmSync(folder, { recursive: true }));

async function next(path: string): Promise<EtcdMembersFile> {
  const kept = new EtcdMembersFile(path);
  await kept.load();
  return kept;
}

test('saved members are used only with the same configured endpoints', async () => {
  const path = join(folder, 'state', 'etcd.json');
  const first = await next(path);
  expect(first.savedFor(['http://a:1'])).toBeNull();
  const found = { clusterId: '7', urls: ['http://b:1', 'http://c:1'] };
  first.keep(['http://a:1'], found);
  await vi.waitFor(async () => {
    const second = await next(path);
    expect(second.savedFor(['http://a:1'])).toEqual(found);
    expect(second.savedFor(['http://d:1'])).toBeNull();
  });
});

test('an invalid file yields no members', async () => {
  const path = join(folder, 'etcd.json');
  writeFileSync(path, '{"named": 1}');
  expect((await next(path)).savedFor(['http://a:1'])).toBeNull();
});
