/** The machine of a running cluster through which a token's holder enters it. */

import { readFile } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import { invalid } from '../../../base/errors.ts';
import { readable } from '../../../base/users/kept-files.ts';
import { FLAGS_FOR_OLDEST_PEER, THIS_RELEASE } from '../../../base/version.ts';
import { type Address, parseAddress } from '../../../config/schema/address.ts';
import { DEFAULT_PORTS } from '../../../machines/layout.ts';
import {
  askDatabaseMachine,
  fetchAuthority,
  type MachineRequest,
} from '../../../machines/protocol.ts';
import { parseToken } from '../../../machines/registry.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { JoinToken } from '../arguments.ts';
import { despiteSlowEtcd } from './slow-etcd.ts';

/** A verified machine of the cluster, and the token for it. */
export interface Contact {
  readonly address: Address;
  readonly ca: string;
  readonly secret: string;
  /** From which this machine reaches it. */
  readonly ownAddress: string;
}

/** For a container, which has no standard input. */
export const TOKEN_VARIABLE = 'TENURE_SETUP_TOKEN';

export async function tokenFrom(
  terminal: Terminal,
  { token, tokenFile }: JoinToken,
): Promise<string> {
  if (tokenFile === '-') return await terminal.input();
  const text = tokenFile
    ? await readFile(readable(tokenFile), 'utf8')
    : (token ?? process.env[TOKEN_VARIABLE]);
  if (text === undefined)
    throw new Error(`--token or --token-file is required, or the variable ${TOKEN_VARIABLE}`);
  return text;
}

export function contactAddress(target: string): Address {
  const address = parseAddress(isIPv6(target) ? `[${target}]` : target, DEFAULT_PORTS.machine);
  if (address === undefined) throw invalid('host', target, 'host or host:port');
  return address;
}

export async function findContact(target: string, token: string): Promise<Contact> {
  const [address, { fingerprint, secret }] = [contactAddress(target), parseToken(token)];
  return { address, secret, ...(await fetchAuthority(address, fingerprint)) };
}

/** @throws Error the machine has refused, or has not answered */
export async function askContact<Body extends { secret: string }, Answer>(
  { address, ca, secret }: Contact,
  request: MachineRequest<Body, Answer>,
  application: NoInfer<Omit<Body, 'secret'>>,
): Promise<Answer> {
  const stated = { secret, release: THIS_RELEASE, ...FLAGS_FOR_OLDEST_PEER.machine };
  const body = { ...application, ...stated } as Body & typeof stated;
  const what = 'site' in application ? 'the second site' : 'the join';
  // The contact recognizes a repeated application by its key, and uses the token only once.
  return await despiteSlowEtcd(async () => {
    const answer = await askDatabaseMachine(address, ca, request, body);
    if (answer.known) return answer.value;
    throw new Error(
      answer.isRefusal ? `${address.host} refused ${what}: ${answer.why}` : answer.why,
    );
  });
}
