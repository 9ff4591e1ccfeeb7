/** Compares `pg_xact`, which has no checksums. A commit that is lost there hides its rows without any error. */
import { type Inquiry, record } from './confirm.ts';
import { PAGE_BYTES, type Run } from './reader/messages.ts';
import { endedTransactions, TRANSACTION_IDS, XIDS_PER_BYTE } from './transactions.ts';

const COMMITTED = 1;
const XIDS_PER_PAGE = PAGE_BYTES * XIDS_PER_BYTE;

/** @param wanted selects the segments */
export async function findLostCommits(
  inquiry: Inquiry,
  wanted: (file: string) => boolean = () => true,
): Promise<void> {
  const { group, signal } = inquiry;
  if (group.peers.length === 0) return;
  const [ids = {}] = await group.own.server.query(TRANSACTION_IDS);
  for (const { file, ...ended } of endedTransactions(ids).filter(({ file }) => wanted(file))) {
    signal.throwIfAborted();
    const [own, peers] = await Promise.all([
      group.own.outcomes(file),
      group.ask((peer) => peer.outcomes(file)),
    ]);
    const blocks = pagesWithLostCommits(own, [...peers.values()], ended);
    await record(
      inquiry,
      blocks.map((block) => ({ file, block, kind: 'differs' })),
    );
  }
}

/**
 * A transaction that one member has as committed is so on all. But that member's page may be the damaged one, so its word
 * counts only if it has every commit that this member has, and more than one flipped bit would add. Otherwise at least two members
 * must all have more commits than this one. Pure.
 * @param ended transactions whose outcomes this member has flushed. The peers may be at any point of its history.
 */
export function pagesWithLostCommits(own: Buffer, peers: readonly Buffer[], ended: Run): number[] {
  const blocks: number[] = [];
  for (
    let block = Math.floor(ended.from / XIDS_PER_PAGE);
    block * XIDS_PER_PAGE < ended.to;
    block++
  ) {
    const page = (bytes: Buffer): Buffer =>
      bytes.subarray(block * PAGE_BYTES, (block + 1) * PAGE_BYTES);
    const others = peers.filter((peer) => !page(peer).equals(page(own)));
    if (others.length === 0) continue;
    const run = {
      from: Math.max(ended.from, block * XIDS_PER_PAGE),
      to: Math.min(ended.to, (block + 1) * XIDS_PER_PAGE),
    };
    const counts = others.map((peer) => ({
      lacking: commitsOnlyIn(peer, own, run),
      extra: commitsOnlyIn(own, peer, run),
    }));
    const isOutdated = counts.some(({ lacking, extra }) => lacking > 1 && extra === 0);
    const isOutvoted =
      peers.length > 1 &&
      others.length === peers.length &&
      counts.every(({ lacking, extra }) => lacking > extra);
    if (isOutdated || isOutvoted) blocks.push(block);
  }
  return blocks;
}

function commitsOnlyIn(one: Buffer, other: Buffer, { from, to }: Run): number {
  const statusOf = (bytes: Buffer, xid: number): number =>
    ((bytes[xid >>> 2] ?? 0) >>> ((xid & 3) * 2)) & 3;
  let count = 0;
  for (let xid = from; xid < to; xid++)
    if (statusOf(one, xid) === COMMITTED && statusOf(other, xid) !== COMMITTED) count += 1;
  return count;
}
