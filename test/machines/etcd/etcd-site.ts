/** Reads and damages the etcd of test machines. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { parse } from 'yaml';
import type { TestMachine } from '../site.ts';
import { etcdctl } from './etcdctl.ts';

export { etcdctl };

export const PATIENTLY = { timeout: 120_000, interval: 500 };

export const etcdSettings = ({ layout }: TestMachine): Record<string, unknown> =>
  parse(readFileSync(layout.etcd, 'utf8'));

export const dataDirOf = (machine: TestMachine): string =>
  String(etcdSettings(machine)['data-dir']);

export const setAsideOn = ({ layout }: TestMachine): string[] =>
  readdirSync(layout.etcdData).filter((name) => name.includes('.aside-'));

/** What this machine's own member holds. */
export const valueOn = (machine: TestMachine, key: string): Promise<string> =>
  etcdctl(machine, 'get', key, '--consistency=s', '--print-value-only');

export async function hasVoters(machine: TestMachine, count: number): Promise<void> {
  const voters = async () => (await etcdctl(machine, 'member', 'list')).match(/, false$/gm)?.length;
  await expect.poll(voters, PATIENTLY).toBe(count);
}

export async function logs(machine: TestMachine, text: string | RegExp): Promise<void> {
  await expect.poll(() => machine.logs(), PATIENTLY).toMatch(text);
}

export async function doctorErrors(machine: TestMachine): Promise<string> {
  return (await machine.doctor()).findings
    .flatMap(({ id, severity, problem }) => (severity === 'error' ? `${id}: ${problem}` : []))
    .join('\n');
}
