import { clock } from '../../base/clock.ts';
import { handshake } from '../../base/net/accepts.ts';
import { bodyOf, exchange } from '../../base/net/http.ts';
import { loadClientFile } from '../../config/client.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import { keysOf } from '../../store/codec/keys.ts';
import { EtcdAdmin } from '../../store/etcd/admin.ts';
import { NO_NAMES } from '../../store/etcd/endpoint.ts';
import { httpsUrl } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { noticesSchema, type Signed } from './notice.ts';

/** The time limit of a connection, and so all that a dead machine adds to a start. It allows for one lost SYN. */
const CONNECT_MS = 1200;
const ANSWER_MS = 3000;

export function portState(
  host: string,
  port: number,
  timeout = CONNECT_MS,
): Promise<'open' | 'closed' | 'silent'> {
  return handshake({ host, port }, timeout).then(
    () => 'open',
    ({ code }: NodeJS.ErrnoException) => (code === 'ECONNREFUSED' ? 'closed' : 'silent'),
  );
}

/** Sends notices and returns the peer's, or null without an answer. They are signed and public, so TLS is not verified. */
export async function exchangeNotices(
  { ports }: Machine,
  address: string,
  recoveries: readonly Signed[],
): Promise<Signed[] | null> {
  const request = {
    url: new URL('/recoveries', httpsUrl(address, ports.machine)),
    tls: { insecure: true, names: NO_NAMES },
    sent: { method: 'POST', body: JSON.stringify({ recoveries }), credentials: null },
  };
  return await exchange(request, ANSWER_MS, bodyOf).then(parseNotices, () => null);
}

/** Gets a machine's notices from its tenure-machine, or else from its etcd. Never rejects. */
export async function askNotices(machine: Machine, address: string): Promise<Signed[]> {
  if ((await portState(address, machine.ports.machine)) === 'silent') return [];
  return (
    (await exchangeNotices(machine, address, [])) ??
    (await readEtcdAt(machine, address))?.notices ??
    []
  );
}

/** Reads the notices from the etcd member at `address`. Null: it has no quorum, or does not answer. */
export async function readEtcdAt(
  { layout, ports, scope }: Machine,
  address: string,
): Promise<{ readonly notices: Signed[]; readonly hasElected: boolean } | null> {
  try {
    const { store, namespace } = loadClientFile(layout.machine);
    const keys = keysOf(namespace, scope);
    using etcd = new EtcdAdmin({ ...store, urls: [httpsUrl(address, ports.etcdClient)] }, clock);
    const { kvs } = await etcd.read(keys.prefix, false);
    return {
      notices: parseNotices(kvs.find(({ key }) => key === keys.machines)?.value ?? ''),
      hasElected: kvs.some(({ key }) => key === keys.elected),
    };
  } catch {
    return null;
  }
}

function parseNotices(text: string): Signed[] {
  return noticesSchema.safeParse(parseJson(text)).data?.recoveries ?? [];
}
