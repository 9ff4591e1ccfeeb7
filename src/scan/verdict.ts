/** Decides which members are wrong about a page that nobody has changed since all of them last flushed it. Pure. */
import type { PageFormat, PageView } from '../protocol/scan.ts';
import { EMPTY } from './reader/messages.ts';

export interface MemberView extends PageView {
  readonly member: string;
}

export type Verdict =
  | { readonly kind: 'equal' }
  | { readonly kind: 'wrong'; readonly members: readonly string[] }
  /** The members differ, and nothing shows which one is right. */
  | { readonly kind: 'undecided' };

/** A member may lack a page that holds nothing, because a relation is extended without WAL. */
const contentOf = ({ digest }: PageView): number => Math.max(digest, EMPTY);

/** An invalid page says nothing about the content. Its own member finds it by itself. */
export function areEqual(format: PageFormat, all: readonly PageView[]): boolean {
  const views = all.filter(({ state }) => state !== 'invalid');
  if (new Set(views.map(contentOf)).size <= 1) return true;
  // An access method that the scan does not know may change a page without WAL.
  return format === 'other' && new Set(views.map(({ lsn }) => lsn)).size === 1;
}

/**
 * A disk loses writes and the ends of files, but does not invent a valid page with a later LSN. So the latest LSN is
 * right, even against a majority, whose members may have inherited one fault through a clone. Only among pages with
 * that same LSN does the majority decide.
 *
 * The exception is a write that went to the wrong file, which leaves a valid page with any LSN. A majority with rows on
 * the page is therefore overruled only by a page that still holds one of those rows.
 */
export function verdictOn(format: PageFormat, all: readonly MemberView[]): Verdict {
  if (areEqual(format, all)) return { kind: 'equal' };
  const views = all.filter(({ state }) => state !== 'invalid');
  const latestLsn = Math.max(...views.map(({ lsn }) => lsn));
  const right = majorityOf(views.filter(({ lsn }) => lsn === latestLsn));
  if (right === undefined) return { kind: 'undecided' };
  const common = majorityOf(views);
  if (common !== undefined && contentOf(common) !== contentOf(right)) {
    const descends = common.tuples.some((tuple) => right.tuples.includes(tuple));
    if (contentOf(common) !== EMPTY && !descends) return { kind: 'undecided' };
  }
  const wrong = views.filter((view) => contentOf(view) !== contentOf(right));
  return { kind: 'wrong', members: wrong.map(({ member }) => member) };
}

/** A view whose content more than half of them have. */
function majorityOf(views: readonly PageView[]): PageView | undefined {
  const sharing = (view: PageView): number =>
    views.filter((other) => contentOf(other) === contentOf(view)).length;
  return views.find((view) => 2 * sharing(view) > views.length);
}
