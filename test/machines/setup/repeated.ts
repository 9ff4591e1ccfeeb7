import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { succeeded, type TestMachine } from '../site.ts';

/** Repeats `init` or `join` on a finished machine. @returns its output */
export async function expectUnchanged(machine: TestMachine, ...args: string[]): Promise<string> {
  const state = async (): Promise<string[]> => [
    succeeded(await machine.run('join-token', 'list')),
    readFileSync(machine.layout.cert, 'utf8'),
  ];
  const before = await state();
  const text = succeeded(await machine.run(...args, ...machine.identity));
  expect(text).toContain(`${machine.name} (${machine.address}) is already set up`);
  expect(text).not.toMatch(/tenure1\.|^\[1\//m);
  expect(await state()).toEqual(before);
  return text;
}
