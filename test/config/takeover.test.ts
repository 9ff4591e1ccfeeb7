import { expect, it } from 'vitest';
import { readDynamic } from '../../src/config/dynamic.ts';
import { dynamicFaults } from '../../src/config/dynamic-validation.ts';
import { takeoverPolicy } from '../../src/config/schema/takeover.ts';

it.each([
  ['1s', 1000],
  ['200ms', 200],
  [2, 2000],
  [0.5, 500],
  [null, undefined],
  ['soon', undefined],
])('reads takeover_after %j as %s ms', (takeover_after, ms) => {
  const { values } = readDynamic({ tenure: { takeover_after } });
  expect(takeoverPolicy(values.tenure).takeover?.afterMs).toBe(ms);
});

it.each([
  ['takeover_after', '199ms'],
  ['takeover_after', 0],
  ['takeover_after', true],
  ['takeover_limit', 0],
  ['takeover_window', '31d'],
])('rejects %s: %j', (key, value) => {
  expect(dynamicFaults({}, { tenure: { [key]: value } }, [])).toEqual([
    expect.stringContaining(`tenure.${key}: found`),
  ]);
});
