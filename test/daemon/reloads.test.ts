/** Consecutive reloads. */
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Reloads } from '../../src/daemon/reloads.ts';

it('a state directory that hangs holds up no reload: a renewed password is in force all the same', async () => {
  const done: string[] = [];
  const reloads = new Reloads((text) => done.push(text));
  const keeping = (name: string, work: Promise<void>) => async (): Promise<void> => {
    done.push(`keep ${name}`);
    await work;
  };
  const apply = (name: string) => async (): Promise<void> => void done.push(`apply ${name}`);
  const never = new Promise<void>(() => undefined);
  reloads.add(apply('one'), keeping('one', Promise.resolve()));
  reloads.add(() => Promise.reject(new Error('refused')), keeping('bad', Promise.resolve()));
  reloads.add(apply('two'), keeping('two', never));
  await turn();
  reloads.add(apply('three'), keeping('three', Promise.resolve()));
  await turn();
  expect(done).toEqual([
    'apply one',
    'keep one',
    'reload failed: Error: refused',
    'apply two',
    'keep two',
    'apply three',
  ]);
});
