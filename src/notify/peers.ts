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
  /** The members that did not answer it in its last round of checks. Absent: unknown. */
  silent: z.array(z.string()).optional(),
  receivers: z.array(z.string()),
  /** The receivers whose last attempt failed. */
  failing: z.array(z.string()),
  journal: journalSchema,
});

export type PeerState = z.infer<typeof peerStateSchema>;
/** `inactive`: it has no notifications, or runs Patroni. */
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

/**
 * One member's view counts. Otherwise two members that disagree would open and clear a finding in turn.
 *
 * When a link is broken, the members at its ends cannot agree with each other, and each takes the other for down. The
 * member with the fewest broken links is therefore preferred to the primary: both ends reach it, and it sees the truth.
 */
export function isAuthor(own: PeerState, peers: readonly PeerState[]): boolean {
  const all = [own, ...peers];
  const brokenLinks = ({ name, silent = [] }: PeerState): number => {
    if (all.some((one) => one.silent === undefined)) return 0;
    const missing = all.filter((one) => one.silent?.includes(name)).map((one) => one.name);
    return new Set([...silent, ...missing]).size;
  };
  // The lowest bit of a rank says that the member is the primary.
  const sight = ({ rank }: PeerState): number => Math.floor(rank / 2);
  const [first] = all
    .filter(({ receivers }) => receivers.length > 0)
    .sort(
      (a, b) =>
        sight(b) - sight(a) ||
        brokenLinks(a) - brokenLinks(b) ||
        b.rank - a.rank ||
        (a.name < b.name ? -1 : 1),
    );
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
