/** Reads and damages the etcd of test machines. */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { parse } from 'yaml';
import { PORTS, type TestMachine } from '../site.ts';

export const PATIENTLY = { timeout: 120_000, interval: 500 };

export const etcdSettings = ({ layout }: TestMachine): Record<string, unknown> =>
  parse(readFileSync(layout.etcd, 'utf8'));

export const dataDirOf = (machine: TestMachine): string =>
  String(etcdSettings(machine)['data-dir']);

export const setAsideOn = ({ layout }: TestMachine): string[] =>
  readdirSync(layout.etcdData).filter((name) => name.includes('.aside-'));

export async function etcdctl(
  { address, layout }: TestMachine,
  ...args: string[]
): Promise<string> {
  const tls = ['--cacert', layout.caCert, '--cert', layout.cert, '--key', layout.key];
  const all = [`--endpoints=https://${address}:${PORTS.etcdClient}`, ...tls, ...args];
  return (await promisify(execFile)('etcdctl', all)).stdout.trim();
}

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
