/** Resolves the configured URLs to PgBouncer processes: one for each address of a host name. */

import { attempt } from '../base/attempt.ts';
import type { Clock } from '../base/clock.ts';
import { names } from '../base/net/dns.ts';
import type { PoolerUrl } from '../config/schema/poolers.ts';
import { hostPort } from '../core/model/address.ts';
import type { PoolerReport } from '../protocol/poolers.ts';
import { COMMAND_MS, type Endpoint } from './pgbouncer.ts';

type Resolver = Pick<typeof names, 'addressesOf'>;

export async function resolveEndpoints(
  clock: Clock,
  urls: readonly PoolerUrl[],
  dns: Resolver = names,
): Promise<PoolerReport<Endpoint>[]> {
  const resolved = await Promise.all(
    urls.map(async (url): Promise<PoolerReport<Endpoint>[]> => {
      const hosts = await attempt(clock, COMMAND_MS, 'DNS', addressesOf(url.host, dns));
      if (!hosts.known) return [{ address: addressOf(url), result: hosts }];
      return hosts.value.map((host) => {
        const address = addressOf({ host, port: url.port });
        return { address, result: { known: true, value: { url, host, address } } };
      });
    }),
  );
  return [...new Map(resolved.flat().map((one) => [one.address, one])).values()];
}

export function addressOf({ host, port }: Pick<PoolerUrl, 'host' | 'port'>): string {
  return hostPort(host, port);
}

/** The inverse of {@link addressOf}. */
export function parseAddress(address: string): Pick<PoolerUrl, 'host' | 'port'> {
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
  return { host, port: Number(address.slice(colon + 1)) };
}

/** Whether the host means another server on each machine. */
export function isLocal(host: string): boolean {
  return /^(\/|127\.|::1$|localhost$)/.test(host);
}

async function addressesOf(host: string, dns: Resolver): Promise<string[]> {
  if (host.startsWith('/')) return [host];
  const found = await dns.addressesOf(host);
  // A host with both families runs one pooler, not two.
  const ipv4 = found.filter(({ family }) => family === 4);
  return (ipv4.length > 0 ? ipv4 : found).map(({ address }) => address);
}
