/** Requests to the REST API of a machine of `init` or `join`, as its admin. */
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { bodyOf, exchange } from '../../src/base/net/http.ts';
import type { ClusterHealth } from '../../src/protocol/health.ts';
import { PORTS, type TestMachine } from '../machines/site.ts';

export function ask(
  { address, layout }: TestMachine,
  path: string,
  method = 'GET',
): Promise<string> {
  const credentials = {
    username: 'admin',
    password: parse(readFileSync(layout.passwords, 'utf8')).api,
  };
  const tls = {
    ca: readFileSync(layout.caCert),
    insecure: false,
    names: { authority: 'ca.crt', own: '' },
  };
  const url = new URL(`https://${address}:${PORTS.rest}${path}`);
  return exchange({ url, tls, sent: { method, body: '', credentials } }, 20_000, bodyOf);
}

export async function healthOn(machine: TestMachine): Promise<ClusterHealth> {
  return JSON.parse(await ask(machine, '/api/db/status')).health;
}
