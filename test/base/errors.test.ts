import { expect, it } from 'vitest';
import { messageOf } from '../../src/base/errors.ts';

it('names a cause if both the work and its disposal fail', async () => {
  const work = async (): Promise<void> => {
    await using _file = { [Symbol.asyncDispose]: () => Promise.reject(new Error('EIO: close')) };
    throw new Error('EIO: write');
  };
  expect(await work().catch(messageOf)).toBe('EIO: close');
});
