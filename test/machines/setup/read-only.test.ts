import { expect, it } from 'vitest';
import { readOnlyFrom } from '../../../src/ctl/machines/option-values.ts';

it('gives PostgreSQL the delay in its own notation', () => {
  expect(readOnlyFrom({ readOnly: true, delay: '2h' })).toEqual({
    read_only: true,
    delay: '7200s',
  });
});

it.each(['', 'soon', '0', '-5s', '25d', "1h'"])('refuses the delay "%s"', (delay) => {
  expect(() => readOnlyFrom({ readOnly: true, delay })).toThrow(/--delay.*from 2s to 24d/);
});
