/** Prepares the comparison of pages that lie beyond the end of this member's file. */
import type { Page } from '../protocol/scan.ts';
import type { Inquiry } from './confirm.ts';

/**
 * A page that was written since the last checkpoint may still be all zeros in every member's file, so its loss would look
 * like no difference. The members therefore flush if a peer's file reaches a page that this member's does not. A file that
 * VACUUM has truncated is short on all of them, and costs no checkpoint.
 */
export async function flushIfShorter(inquiry: Inquiry, pages: readonly Page[]): Promise<void> {
  const { group } = inquiry;
  const own = await group.own.views(pages);
  const absent = pages.filter((_, at) => own[at]?.state === 'absent');
  if (absent.length === 0) return;
  const peers = await group.ask((peer) => peer.views(absent));
  if ([...peers.values()].flat().some(({ state }) => state === 'new'))
    await group.align('now', inquiry);
}
