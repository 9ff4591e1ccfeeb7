/** What the tests of `tenurectl rotate` on real servers share. */
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import pg from 'pg';
import { expect } from 'vitest';
import { parse } from 'yaml';
import type { Passwords } from '../../../src/machines/settings.ts';
import { PORTS, succeeded, type TestMachine } from '../site.ts';

export const SOON = { timeout: 90_000, interval: 500 };
const OPTIONS = ['--force', '--timeout', '60'];

export const read = (path: string): string => readFileSync(path, 'utf8');
export const passwordsOf = ({ layout }: TestMachine): Passwords => parse(read(layout.passwords));

export async function rotate(machine: TestMachine, ...more: string[]): Promise<string> {
  return succeeded(await machine.run('rotate', ...OPTIONS, ...more));
}

/** Kills the command at the first line for which `kills` holds. @returns its output, or null if it was killed */
export async function rotateUntil(
  machine: TestMachine,
  more: readonly string[],
  kills: (line: string) => boolean,
): Promise<string | null> {
  const args = ['rotate', ...OPTIONS, ...more];
  const outcome = await machine.runUntil(args, (text) => text.split('\n').some(kills));
  return outcome.code === null ? null : succeeded(outcome);
}

export async function open(machine: TestMachine, port: number, login: object): Promise<pg.Client> {
  const client = new pg.Client({ ...machine.login(port), database: 'postgres', ...login });
  client.on('error', () => undefined);
  await client.connect();
  return client;
}

export const logIn = (...args: Parameters<typeof open>): Promise<string> =>
  open(...args).then((client) => client.end().then(() => 'accepted'), String);

/** The key and certificate that a removed machine would keep. */
export function keyOf({ layout }: TestMachine): { cert: string; key: string } {
  return { cert: read(layout.cert), key: read(layout.key) };
}

export function httpStatus(
  { address: host, layout }: TestMachine,
  port: number,
  path: string,
  login: object,
): Promise<number | 'rejected'> {
  return new Promise((resolve) => {
    get({ host, port, path, ca: read(layout.caCert), agent: false, ...login }, (response) =>
      resolve(response.resume().statusCode ?? 0),
    ).on('error', () => resolve('rejected'));
  });
}

/** On the client port and the peer port, both of which accept the present key. */
export async function expectEtcdToReject(machine: TestMachine, former: object): Promise<void> {
  const answers = (port: number) =>
    Promise.all([former, keyOf(machine)].map((key) => httpStatus(machine, port, '/version', key)));
  for (const port of [PORTS.etcdClient, PORTS.etcdPeer])
    await expect.poll(() => answers(port), SOON).toEqual(['rejected', 200]);
}

export async function findings(machine: TestMachine): Promise<string[]> {
  return (await machine.doctor()).findings
    .map(({ id }) => id)
    .filter((id) => id.startsWith('certificates.'));
}

export async function expectStreaming(through: TestMachine, count: number): Promise<void> {
  const sql = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'";
  await expect.poll(() => through.values(sql, PORTS.primary), SOON).toHaveLength(count);
}
