/** The 300 seeds that CI runs: 100 in `npm test`, and 200 more in `npm run test:all`. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect } from 'vitest';
import { ROOT } from '../../mutants/patch.ts';

export const SEED = 'test';
export const QUICK = { first: 500, count: 100 };
export const REST = { first: 600, count: 200 };

/** For a machine that is many times slower than two idle cores, and for shrinking a violation. */
export const PATIENCE_MS = 2_400_000;

export async function expectNoViolation({ first, count }: typeof QUICK): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-sim-'));
  const options = [`--seed=${SEED}`, `--first=${first}`, `--schedules=${count}`, `--out=${folder}`];
  const { stdout, stderr, exitCode } = await execa(
    'nice',
    ['-n', '10', process.execPath, 'scripts/sim/main.ts', ...options],
    { cwd: ROOT, reject: false },
  );
  rmSync(folder, { recursive: true, force: true });
  const report = `${stdout}\nTo replay a seed: npm run sim -- --seed-of SEED\n`;
  const total = (pattern: RegExp): number => Number(pattern.exec(stdout)?.[1]);
  expect({ exitCode, stderr }, report).toEqual({ exitCode: 0, stderr: '' });
  expect(total(/^violations: (\d+)/m), report).toBe(0);
  expect(total(/(\d+) schedules/), report).toBe(count);
  expect(total(/(\d+) virtual s/), report).toBeGreaterThanOrEqual(120 * count);
  expect(total(/(\d+) promotions/), report).toBeGreaterThan(count);
  expect(total(/(\d+) writes acknowledged/), report).toBeGreaterThan(100 * count);
}
