import { describe, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { failureOf, type RunRequest, run } from '../../../src/postgres/exec/run.ts';

const shell = (script: string, limits: Partial<RunRequest>) =>
  run({ file: 'sh', args: ['-c', script], clock: new RealClock(), ...limits });

describe('a tool whose progress is watched', () => {
  it('outlasts stallMs while a child of it works', async () => {
    const result = await shell('(for i in $(seq 30); do sleep 0.1; done); true', { stallMs: 2000 });
    expect(result).toMatchObject({ exitCode: 0, timedOut: false });
  });

  it('is ended when it does nothing', async () => {
    const result = await shell('sleep 600', { stallMs: 200 });
    expect(result.timedOut).toBe(true);
    expect(failureOf(result)).toMatch(/^sh made no progress for 0.2 s/);
  });

  it('is ended at timeoutMs although it works', async () => {
    const result = await shell('while sleep 0.05; do :; done', { stallMs: 60_000, timeoutMs: 200 });
    expect(failureOf(result, 200)).toMatch(/^sh timed out after 200 ms/);
  });
});
