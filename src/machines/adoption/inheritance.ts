/** What a new machine of an adopted cluster takes from the others' files, so that it serves the same clients. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { isObject, type Tree, valueAt } from '../../base/objects.ts';
import { isWildcard, listenAddress, parseAddress } from '../../config/schema/address.ts';
import { pathOf } from '../../config/shared-keys.ts';
import { hostPort } from '../layout.ts';
import type { Inheritance } from '../protocol.ts';
import type { Machine } from '../settings.ts';

const LISTEN = 'postgresql.listen';
const READ_ONLY_API = 'tenure.read_only_api';
const CERTIFICATE = ['ssl', 'ssl_cert_file', 'ssl_key_file'].map(
  (name) => `postgresql.parameters.${name}`,
);
const SECTIONS = ['log', 'watchdog', READ_ONLY_API, 'postgresql.authentication.superuser'];
/** Keys that describe one member even if all have the same value, and those of the sections. */
const NOT_COMMON =
  /^(log|watchdog|restapi)\.|^tags\.(zone|replicatefrom)$|^postgresql\.proxy_address$/;

/**
 * By dotted key. Null removes the key from the new file.
 * @param file the admitting machine's main.yml
 * @param machines with the keys of each database machine that `/config` cannot hold
 * @param address that of the new machine
 */
export function adoptedInheritance(
  machine: Machine,
  file: unknown,
  machines: readonly { readonly others: Tree }[],
  address: string,
): Inheritance {
  const { adopted, former } = machine.cluster;
  if (adopted === undefined) return { values: {}, warnings: [] };
  const listening = listeningOf(machine, file);
  if (former === undefined) return listening;
  const at = (key: string): unknown => valueAt(file, pathOf(key));
  const values: Record<string, unknown> = Object.fromEntries([
    ...commonKeys(machines),
    ...SECTIONS.flatMap((key) => (at(key) === undefined ? [] : [[key, at(key)]])),
    // A new file names Tenure's certificate, which would override the one in `/config`.
    ...(former.own_certificate ? CERTIFICATE : []).map((key) => [key, at(key) ?? null]),
  ]);
  const api = values[READ_ONLY_API];
  const listen = isObject(api) ? parseAddress(String(api.listen)) : undefined;
  if (isObject(api) && listen !== undefined && !isWildcard(listen.host))
    values[READ_ONLY_API] = { ...api, listen: hostPort(address, listen.port) };
  return { ...listening, values: { ...values, ...listening.values } };
}

/** A load balancer may select by a tag that all members have. A single machine does not show which tags those are. */
function commonKeys(machines: readonly { readonly others: Tree }[]): [string, unknown][] {
  return Object.entries(machines[0]?.others ?? {}).filter(
    ([key, value]) =>
      !NOT_COMMON.test(key) &&
      (machines.length > 1 || !key.startsWith('tags.')) &&
      machines.every(({ others }) => isDeepStrictEqual(others[key], value)),
  );
}

/** A further address in the list may be a virtual one, or that of this machine in another network. */
function listeningOf({ name, address, published }: Machine, file: unknown): Inheritance {
  const written = valueAt(file, pathOf(LISTEN));
  // With published ports, the wildcard is Tenure's own choice.
  const hosts = (!published && listenAddress(5432).safeParse(written).data?.hosts) || [];
  const wildcards = hosts.filter(isWildcard);
  const further = hosts.filter(
    (host) => host !== address && !/^(127\.|::1$|localhost$)/.test(host),
  );
  if (wildcards.length > 0) return { values: { [LISTEN]: written }, warnings: [] };
  const warning = `PostgreSQL on ${name} also listens on ${further.join(', ')}; if this machine needs such an address, add it to ${LISTEN} in its main.yml`;
  return { values: {}, warnings: further.length > 0 ? [warning] : [] };
}
