/** `tenurectl join-token`. */
import { readFile } from 'node:fs/promises';
import { isContainerMachine } from '../../base/container.ts';
import type { Cluster } from '../../machines/cluster.ts';
import { DEFAULT_PORTS, hostPort } from '../../machines/layout.ts';
import { newToken, sha256, tokenText, withToken } from '../../machines/registry.ts';
import { clusterClock, compareClocks } from '../../machines/system/cluster-clock.ts';
import { fingerprintOf } from '../../machines/tls/certificates.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { type Format, printRows } from '../formats.ts';
import { TOKEN_VARIABLE } from './setup/contact.ts';

const ID_LENGTH = 8;

export interface IssuedToken {
  readonly token: string;
  /** For `join-token revoke`. */
  readonly id: string;
  readonly uses: number;
  readonly expires: string;
  /** The argument of `join`. */
  readonly host: string;
  /** The options that `join` needs besides the token. */
  readonly options: readonly string[];
}

export async function issueToken(
  cluster: Cluster,
  { uses, ttlMs }: { readonly uses: number; readonly ttlMs: number },
): Promise<IssuedToken> {
  const { address, layout, ports, witness, cluster: settings } = cluster.machine;
  if (witness) throw new Error('a witness admits no machines; run this on a database machine');
  const token = newToken(fingerprintOf(await readFile(layout.caCert)));
  await compareClocks(layout);
  const now = clusterClock.wall().getTime();
  const expires = now + ttlMs;
  const { registry } = await cluster.update((before) =>
    withToken(before.registry, token.secret, { uses, expires }, now),
  );
  const usual = settings.stop_postgresql ? ['--stop-postgresql'] : [];
  return {
    token: tokenText(token),
    id: sha256(token.secret).slice(0, ID_LENGTH),
    uses,
    expires: new Date(expires).toISOString(),
    host: ports.machine === DEFAULT_PORTS.machine ? address : hostPort(address, ports.machine),
    options: registry.adoption?.phase === 'joining' ? ['--adopt'] : usual,
  };
}

/** The token is no argument of a program, because `ps` and sudo's log would show it while it still admits a machine. */
export function joinAdvice({ token, uses, expires, host, options }: IssuedToken): string {
  const limits = `${uses} ${uses === 1 ? 'machine' : 'machines'}, until ${expires}`;
  const join = (...words: string[]): string => ['join', host, ...words, ...options].join(' ');
  return isContainerMachine()
    ? `To add a host, start its container like this (${limits}):\n  ${TOKEN_VARIABLE}=${token} docker run -e ${TOKEN_VARIABLE} OPTIONS IMAGE ${join()}`
    : `To add a machine, run this on it (${limits}):\n  echo ${token} | sudo tenurectl ${join('--token-file', '-')}`;
}

export async function listTokens(
  terminal: Terminal,
  cluster: Cluster,
  format: Format,
): Promise<void> {
  await compareClocks(cluster.machine.layout);
  const now = clusterClock.wall().getTime();
  const rows = (await cluster.read()).registry.tokens
    .filter(({ uses, expires }) => uses > 0 && now < expires)
    .map(({ hash, uses, expires }) => [
      hash.slice(0, ID_LENGTH),
      uses,
      new Date(expires).toISOString(),
    ]);
  const columns = ['ID', 'Uses left', 'Expires'].map((title) => ({ title }));
  printRows(terminal, format, columns, rows);
}

export async function revokeToken(terminal: Terminal, cluster: Cluster, id: string): Promise<void> {
  await cluster.update(({ registry }) => {
    const tokens = registry.tokens.filter(({ hash }) => hash.slice(0, ID_LENGTH) !== id);
    if (tokens.length < registry.tokens.length) return { ...registry, tokens };
    throw new Error('no token has this ID; see tenurectl join-token list');
  });
  terminal.say(`Revoked the join token ${id}.`);
}
