/** What the members tell each other, and who writes and sends a message by it. */
import { z } from 'zod';
import { wasOnlySlow } from '../base/net/accepts.ts';
import { bodyOf, type Credentials, exchange, type PeerTls } from '../base/net/http.ts';
import { parseJson } from '../core/model/input-limits.ts';
import { NOTIFICATIONS_PATH } from '../protocol/notifications.ts';
import { type Entry, journalSchema, pendingFor } from './journal.ts';

const TIMEOUT_MS = 2500;
/** A slow member still sends its messages. If it counted as gone, this one would send them too. */
const SLOW_PEER_MS = 20_000;

const peerStateSchema = z.object({
  cluster: z.string(),
  name: z.string(),
  /** The member with the highest rank announces the findings. */
  rank: z.number(),
  receivers: z.array(z.string()),
  /** The receivers whose last attempt failed. */
  failing: z.array(z.string()),
  journal: journalSchema,
});

export type PeerState = z.infer<typeof peerStateSchema>;
/** `inactive`: it has no notifications, or runs an earlier release. */
export type PeerAnswer = PeerState | 'inactive' | 'unreachable';

export async function askPeer(
  apiUrl: string,
  { tls, credentials }: { readonly tls: PeerTls; readonly credentials: Credentials },
): Promise<PeerAnswer> {
  try {
    const url = new URL(NOTIFICATIONS_PATH, apiUrl);
    const sent = { method: 'GET', body: '', credentials };
    const ask = (ms: number): Promise<string> => exchange({ url, tls, sent }, ms, bodyOf);
    const text = await ask(TIMEOUT_MS).catch(async (error: unknown) => {
      if (!(await wasOnlySlow(url, error))) throw error;
      return await ask(SLOW_PEER_MS);
    });
    return peerStateSchema.safeParse(parseJson(text)).data ?? 'inactive';
  } catch {
    return 'unreachable';
  }
}

/** One member's view counts. Otherwise two members that disagree would open and clear a finding in turn. */
export function isAuthor(own: PeerState, peers: readonly PeerState[]): boolean {
  const [first] = [own, ...peers]
    .filter(({ receivers }) => receivers.length > 0)
    .sort((a, b) => b.rank - a.rank || (a.name < b.name ? -1 : 1));
  return first === own;
}

/** The author sends, or else the first member by name that has not failed. When all have failed, all retry. */
export function isSender(
  own: PeerState,
  peers: readonly PeerState[],
  receiver: string,
  { author, key }: Entry,
): boolean {
  const able = peers.filter(
    ({ receivers, failing }) => receivers.includes(receiver) && !failing.includes(receiver),
  );
  if (own.failing.includes(receiver))
    return !able.some(({ journal }) =>
      pendingFor(journal, receiver).some((one) => one.key === key),
    );
  return author === own.name || able.every(({ name }) => name !== author && own.name < name);
}
