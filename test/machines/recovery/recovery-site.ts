/** What the tests of `recover` and `member set-address` share. */
import { expect } from 'vitest';
import { PATIENTLY } from '../etcd/etcd-site.ts';
import type { TestMachine } from '../site.ts';

export const LIMIT_MS = 600_000;
export const FORCE = ['--force', '--timeout', '90'];

/** Kills a command as soon as it has printed `text`, or `reached` holds. */
export async function killAt(
  machine: TestMachine,
  args: readonly string[],
  reached: string | (() => boolean),
): Promise<void> {
  const isThere = typeof reached === 'string' ? (text: string) => text.includes(reached) : reached;
  const { text } = await machine.runUntil(args, isThere);
  expect(isThere(text), text).toBe(true);
}

export async function refused(machine: TestMachine, ...args: string[]): Promise<string> {
  const { code, text } = await machine.run(...args);
  expect(code, text).toBe(1);
  return text;
}

export async function hasRows(machine: TestMachine, rows: readonly string[]): Promise<void> {
  await expect
    .poll(() => machine.values('SELECT note FROM t ORDER BY id'), PATIENTLY)
    .toEqual(rows);
}

export const CREATE = 'CREATE TABLE t (id serial, note text)';
export const insert = (note: string): string => `INSERT INTO t (note) VALUES ('${note}')`;
