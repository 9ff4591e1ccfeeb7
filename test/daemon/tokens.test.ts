/** The daemon's copy of the API tokens, and how it follows etcd. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { encodeTokens, generateToken } from '../../src/api/http/tokens.ts';
import { Tokens } from '../../src/daemon/tokens.ts';
import { ClusterStore } from '../../src/store/cluster.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';

const { sha256 } = generateToken();
const TOKEN = { name: 'ci', role: 'viewer', createdAt: '', createdBy: '', sha256 } as const;

let folder: string;
let path: string;
let warnings: string[];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-tokens.'));
  path = join(folder, 'tokens.json');
  warnings = [];
});
afterEach(() => rmSync(folder, { recursive: true }));

async function started(): Promise<Tokens> {
  const tokens = new Tokens(folder, (_level, text) => warnings.push(text));
  await tokens.load();
  return tokens;
}

it('keeps the tokens over a restart, and forgets them when etcd has none', async () => {
  const first = await started();
  expect(first.current).toBeUndefined();
  await first.update(encodeTokens([TOKEN]));
  expect(statSync(path).mode & 0o777).toBe(0o600);
  const second = await started();
  expect(second.current).toEqual([TOKEN]);
  await second.update(null);
  expect([second.current, existsSync(path), warnings]).toEqual([undefined, false, []]);
});

it('accepts no token from an invalid copy, and does not take it for absent', async () => {
  writeFileSync(path, encodeTokens([{ ...TOKEN, sha256: 'short' }]));
  expect((await started()).current).toEqual([]);
  expect(warnings).toEqual([`${path} is invalid, so no API token is accepted`]);
});

it('warns once if the copy cannot be written, and tries again', async () => {
  const tokens = await started();
  mkdirSync(path);
  await tokens.update(encodeTokens([TOKEN]));
  await tokens.update(encodeTokens([TOKEN]));
  expect(warnings).toEqual([expect.stringContaining(`cannot write ${path}`)]);
  rmSync(path, { recursive: true });
  await tokens.update(encodeTokens([TOKEN]));
  expect((await started()).current).toEqual([TOKEN]);
});

it('ignores a read that began before a later change', async () => {
  const clock = new ManualClock();
  const options = { namespace: 'service', scope: 'demo', clock, retryTimeoutMs: 1000 };
  const store = new ClusterStore(new MemoryStore(clock).client(), options);
  const seen: (string | null)[] = [];
  store.tokens.onValue = (value) => seen.push(value);
  const slow = store.tokens.beginRead();
  expect(await store.tokens.replace('new', 0)).toBe(true);
  expect(await store.tokens.replace('outdated', 0)).toBe(false);
  slow([]);
  await store.read();
  expect(seen).toEqual(['new', 'new']);
});
