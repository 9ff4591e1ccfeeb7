/** Runs the simulator on fixed seeds. TENURE_SIM_SCHEDULES sets how many. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, describe, expect, it } from 'vitest';
import { ROOT } from '../../mutants/patch.ts';
import { USUAL_KINDS } from '../fault-kinds.ts';

const SCHEDULES = Number(process.env.TENURE_SIM_SCHEDULES ?? 300);

/** The 300 seeds from here on have every kind of fault at least three times; those from 0 lack one. */
const FIRST = 500;
const ENOUGH_FOR_EVERY_KIND = 300;

/** For a machine that is many times slower than two idle cores, and for making a violation small. */
const PATIENCE_MS = 2_400_000;

const folder = mkdtempSync(join(tmpdir(), 'tenure-sim-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('the whole daemon in virtual time', () => {
  it(`passes every check in ${SCHEDULES} schedules`, { timeout: PATIENCE_MS }, async () => {
    const options = [
      '--seed=test',
      `--first=${FIRST}`,
      `--schedules=${SCHEDULES}`,
      `--out=${folder}`,
    ];
    const { stdout, stderr, exitCode } = await execa(
      'nice',
      ['-n', '10', process.execPath, 'scripts/sim/main.ts', ...options],
      { cwd: ROOT, reject: false },
    );
    const report = `${stdout}\nTo replay a seed: npm run sim -- --seed-of SEED\n`;
    const total = (pattern: RegExp): number => Number(pattern.exec(stdout)?.[1]);
    expect({ exitCode, stderr }, report).toEqual({ exitCode: 0, stderr: '' });
    expect(total(/^violations: (\d+)/m), report).toBe(0);
    expect(total(/(\d+) schedules/), report).toBe(SCHEDULES);
    expect(total(/(\d+) virtual s/), report).toBeGreaterThanOrEqual(120 * SCHEDULES);
    const faults = /^faults: (.*) \d+$/m.exec(stdout)?.[1]?.split(/ \d+, /);
    if (SCHEDULES >= ENOUGH_FOR_EVERY_KIND)
      expect(faults?.sort(), report).toEqual([...USUAL_KINDS].sort());
    expect(total(/(\d+) promotions/), report).toBeGreaterThan(SCHEDULES);
    expect(total(/(\d+) writes acknowledged/), report).toBeGreaterThan(100 * SCHEDULES);
  });
});
