import { afterEach, expect, it, vi } from 'vitest';

afterEach(() => void vi.unstubAllEnvs());

const IGNORED = expect.stringContaining('integer from 1 to 10');

it.each([
  [undefined, 15_000, 4000, null],
  ['5', 3000, 2000, expect.stringContaining('divides intervals by 5')],
  ['0', 15_000, 4000, IGNORED],
  ['11', 15_000, 4000, IGNORED],
  ['1.5', 15_000, 4000, IGNORED],
  ['fast', 15_000, 4000, IGNORED],
])('with the scale %s, 15 s take %i ms', async (text, plainMs, boundedMs, warning) => {
  vi.stubEnv('TENURE_TEST_TIME_SCALE', text);
  vi.resetModules();
  const { scaled, TIME_SCALE } = await import('../../src/base/time-scale.ts');
  expect([scaled(15_000), scaled(4000, 2000)]).toEqual([plainMs, boundedMs]);
  expect(TIME_SCALE.warning).toEqual(warning);
});
