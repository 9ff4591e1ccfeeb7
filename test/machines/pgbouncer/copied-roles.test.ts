import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { programProblems } from '../../../src/ctl/machines/setup/checks.ts';
import type { Machine } from '../../../src/machines/settings.ts';

afterEach(() => void vi.unstubAllEnvs());

it.each([
  ['1.16.1', 0],
  ['1.17.0', 1],
  ['1.18.0', 1],
  ['1.24.1', 0],
])('init and join find in a PgBouncer %s without a patch %i problems', async (version, count) => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'pgbouncer'), `#!/bin/sh\necho PgBouncer ${version}`, { mode: 0o755 });
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`);
  const problems = await programProblems({ cluster: { pgbouncer: true } } as Machine, null);
  expect(problems.filter((one) => one.includes('CVE-2026-107350'))).toHaveLength(count);
});
