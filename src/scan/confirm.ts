/**
 * Confirms suspicions. The files of a running server change under the reader and lag behind its buffers, so nothing
 * that one read has shown counts as damage. Each function here says why its own test excludes a sound server.
 */
import type { DamageKind, Place } from '../core/model/damage.ts';
import type { Page, PageView } from '../protocol/scan.ts';
import { type Use, type UsedFile, useOf } from './catalog.ts';
import type { Findings } from './findings.ts';
import { awaitFlush, beyond, type Group, type Patience } from './group.ts';
import type { Size } from './reader/messages.ts';
import { areEqual, type MemberView, verdictOn } from './verdict.ts';

export interface Inquiry extends Patience {
  readonly group: Group;
  readonly findings: Findings;
}

/** A page of an index or a visibility map, and the page that it points to, which is new or absent. */
export interface Dangling {
  readonly source: Page;
  /** The source as it was when it had this pointer. */
  readonly seen: PageView;
  readonly target: Page;
}

/** Far longer than a write of one page takes. */
const REREAD_MS = 500;

const isSame = (one?: PageView, other?: PageView): boolean =>
  one?.state === other?.state && one?.lsn === other?.lsn && one?.digest === other?.digest;

export const isBlank = (view?: PageView): boolean =>
  view?.state === 'new' || view?.state === 'absent';

type Suspect = Place & { readonly kind: DamageKind };

/**
 * Records the places that are still in use. PostgreSQL removes a relation's files only after the catalogs have ceased to
 * name them, so the catalogs must be read after the files.
 * @param isCertain whether the place counts as damaged although the catalogs cannot be read
 */
export async function record(
  { group, findings }: Inquiry,
  suspects: readonly Suspect[],
  isCertain: (file: string, why: string) => boolean = () => false,
): Promise<void> {
  if (suspects.length === 0) return;
  const uses = await useOf(group.own.server, [...new Set(suspects.map(({ file }) => file))]);
  const damaged = suspects.flatMap((suspect) => {
    const use = uses.get(suspect.file) as Use;
    if (use.kind === 'unused') return [];
    if (use.kind === 'used') return { ...suspect, relation: use.used.relation };
    if (isCertain(suspect.file, use.why)) return { ...suspect, relation: null };
    findings.fail(`cannot tell whether ${suspect.file} is still in use: ${use.why}`);
    return [];
  });
  findings.addDamage(damaged);
}

/** A read that overlaps a write sees half of each version, but does not see the same bytes again later. */
export async function confirmInvalid(inquiry: Inquiry, pages: readonly Page[]): Promise<void> {
  const { group, clock, signal } = inquiry;
  const first = await group.own.views(pages);
  if (first.every(({ state }) => state !== 'invalid')) return;
  await clock.wait(REREAD_MS, signal);
  signal.throwIfAborted();
  const second = await group.own.views(pages);
  const invalid = pages.filter(
    (_, index) => first[index]?.state === 'invalid' && isSame(first[index], second[index]),
  );
  const suspects = invalid.map(
    ({ file, block }): Suspect => ({ file, block, kind: 'invalid-page' }),
  );
  await record(inquiry, suspects, () => true);
}

/**
 * PostgreSQL writes a page only after the WAL of its last change, and a standby raises its minimum recovery point first.
 * A page that is newer than both holds changes whose WAL this member has lost.
 */
export async function confirmAheadOfWal(inquiry: Inquiry, pages: readonly Page[]): Promise<void> {
  if (pages.length === 0) return;
  const { own } = inquiry.group;
  const first = await own.views(pages);
  const end = Math.max((await own.flush(0)).position, (await own.control()).minRecoveryEndLsn);
  if (first.every(({ lsn }) => lsn <= end)) return;
  const second = await own.views(pages);
  const ahead = pages.filter(
    (_, at) => (first[at]?.lsn ?? 0) > end && isSame(first[at], second[at]),
  );
  await record(
    inquiry,
    ahead.map(({ file, block }) => ({ file, block, kind: 'differs' })),
  );
}

export function faultOfSize({ leastBytes }: UsedFile, size: Size | undefined): DamageKind | null {
  if (leastBytes === null || size === undefined) return null;
  if (size.bytes === null) return 'missing-file';
  return size.bytes < leastBytes || size.hasLostSegment ? 'short-file' : null;
}

/** The pause lets a DROP DATABASE commit, which removes its files first. */
export async function confirmSizes(inquiry: Inquiry, files: readonly UsedFile[]): Promise<void> {
  if (files.length === 0) return;
  await inquiry.clock.wait(REREAD_MS, inquiry.signal);
  inquiry.signal.throwIfAborted();
  const names = files.map(({ file }) => file);
  const sizes = await inquiry.group.own.reader('full').ask('sizes', { files: names });
  const suspects = files.flatMap((used, index) => {
    const kind = faultOfSize(used, sizes[index]);
    return kind === null ? [] : { file: used.file, block: null, kind };
  });
  // If a catalog has lost its file, the server's own error is the only evidence that it is in use.
  await record(inquiry, suspects, (file, why) => new RegExp(`${file}(?![\\d_])`).test(why));
}

/**
 * Makes this member write out all that it has applied so far.
 * @returns whether it has, within the time
 */
export async function flushOwn(inquiry: Inquiry): Promise<boolean> {
  const { own, primary } = inquiry.group;
  const through = beyond(await own.flush(0));
  // A standby can make a restartpoint only at a checkpoint of the primary. The second call is for an idle primary, whose
  // first checkpoint begins just before `through`. Without the primary, its regular checkpoints have to do.
  await primary
    ?.flush(through)
    .then(() => primary.flush(through))
    .catch(() => undefined);
  return (await awaitFlush(own, through, inquiry)).flushed >= through;
}

/**
 * The target was written before the source pointed to it, so it was flushed no later than the source's LSN. VACUUM may
 * have truncated it since, but changes the source first, and that change reaches the file in the next checkpoint. A
 * source that outlasts a checkpoint unchanged therefore proves that the target is lost.
 */
export async function confirmDangling(inquiry: Inquiry, all: readonly Dangling[]): Promise<void> {
  const { group, findings } = inquiry;
  const read = async (pointers: readonly Dangling[]) => {
    const targets = await group.own.views(pointers.map(({ target }) => target));
    const sources = await group.own.views(pointers.map(({ source }) => source));
    return pointers.map((pointer, index) => ({
      pointer,
      to: targets[index],
      from: sources[index],
    }));
  };
  const open = all.length === 0 ? [] : (await read(all)).filter(({ to }) => isBlank(to));
  if (open.length === 0) return;
  if (!(await flushOwn(inquiry))) {
    const file = open[0]?.pointer.target.file;
    return findings.fail(
      `${file} seems to have lost pages, but no restartpoint came to confirm it`,
    );
  }
  const again = await read(open.map(({ pointer }) => pointer));
  const lost = again.filter(
    ({ pointer, to, from }) => isBlank(to) && from?.state === 'valid' && isSame(from, pointer.seen),
  );
  await record(
    inquiry,
    lost.map(({ pointer, to }) => suspectAt(pointer.target, to, 'invalid-page')),
  );
}

function suspectAt({ file, block }: Page, view: PageView | undefined, kind: DamageKind): Suspect {
  return view?.state === 'absent'
    ? { file, block: null, kind: 'short-file' }
    : { file, block, kind };
}

interface Compared {
  readonly page: Page;
  readonly views: readonly MemberView[];
}

/** Returns the pages in which the members differ now. */
export async function readDifferences(group: Group, pages: readonly Page[]): Promise<Compared[]> {
  if (pages.length === 0) return [];
  const [own, peers] = await Promise.all([
    group.own.views(pages),
    group.ask((peer) => peer.views(pages)),
  ]);
  const copies = [[group.own, own] as const, ...peers];
  return pages
    .map((page, index) => ({
      page,
      views: copies.map(([{ name }, views]) => ({ ...(views[index] as PageView), member: name })),
    }))
    .filter(({ page, views }) => !areEqual(page.format, views));
}

/**
 * The members are read twice, and in between all of them flush everything that any of them had applied at the first
 * read. A page that is the same in both reads of a member has not changed in that time, and has not been truncated. If
 * no LSN is later than what all had flushed before the first read, then all must have had the same page.
 *
 * A page that is too recent for this gets one more round, and is busy after that.
 */
export async function confirmDifferences(inquiry: Inquiry, pages: readonly Page[]): Promise<void> {
  const { group, findings } = inquiry;
  let open = await readDifferences(group, pages);
  const suspects: Suspect[] = [];
  for (let round = 0; round < 2 && open.length > 0; round++) {
    const { horizon } = group;
    await group.align('now', inquiry);
    if (group.peers.length === 0)
      findings.fail(
        `${open[0]?.page.file} seems to differ between the members, but they reached no common checkpoint`,
      );
    const before = new Map(open.map(({ page, views }) => [page, views]));
    const differing = await readDifferences(group, [...before.keys()]);
    const isQuiet = ({ page, views }: Compared): boolean =>
      views.every((view) => {
        const earlier = before.get(page)?.find(({ member }) => member === view.member);
        return view.lsn <= horizon && isSame(view, earlier);
      });
    for (const compared of differing.filter(isQuiet))
      suspects.push(...(await judge(inquiry, compared)));
    open = differing.filter((compared) => !isQuiet(compared));
  }
  for (const { page } of open) findings.addBusy(page.file, page.block);
  await record(inquiry, suspects);
}

/** Returns this member's own fault, if it has one. */
async function judge({ group, findings }: Inquiry, { page, views }: Compared): Promise<Suspect[]> {
  const verdict = verdictOn(page.format, views);
  if (verdict.kind === 'undecided') {
    const members = views.map(({ member }) => member).sort();
    const use = (await useOf(group.own.server, [page.file])).get(page.file);
    const name = use?.kind === 'used' ? ` (${use.used.relation})` : '';
    if (use?.kind !== 'unused')
      findings.fail(
        `block ${page.block} of ${page.file}${name} differs between ${members.join(', ')}, and nothing shows which is right`,
      );
  }
  if (verdict.kind !== 'wrong') return [];
  for (const member of verdict.members.filter((name) => name !== group.own.name))
    findings.elsewhere.set(member, [...(findings.elsewhere.get(member) ?? []), page]);
  return verdict.members.includes(group.own.name) ? [suspectAt(page, views[0], 'differs')] : [];
}
