/** Says which of a few places are damaged, without a scan. */
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { exists } from '../base/files.ts';
import type { DamagedPlace, Place } from '../core/model/damage.ts';
import type { Known } from '../core/model/known.ts';
import { FORK_FILE, MOST_PAGES, type Page } from '../protocol/scan.ts';
import { type Use, type UsedFile, usedFile, useOf } from './catalog.ts';
import {
  confirmAheadOfWal,
  confirmDifferences,
  confirmInvalid,
  confirmSizes,
  faultOfSize,
  type Inquiry,
  isBlank,
  readDifferences,
} from './confirm.ts';
import { Findings } from './findings.ts';
import { Group } from './group.ts';
import { findLostCommits } from './lost-commits.ts';
import { flushIfShorter } from './lost-end.ts';
import type { Copies } from './scan.ts';
import { isCompared, Sweep } from './sweep.ts';

/** Somebody waits for the answer. */
const CONFIRM_MS = 10_000;
const MOST_BLOCK = 2 ** 32 - 2;

/**
 * Once a file has an invalid page or is missing, its other places are not compared with the peers.
 * A short file is returned as a whole fork, even if one of its blocks was asked for. Never rejects.
 */
export async function checkPlaces(
  { clock, own, peers }: Copies,
  places: readonly Place[],
  signal: AbortSignal,
): Promise<Known<readonly DamagedPlace[]>> {
  const findings = new Findings();
  const inquiry = { clock, signal, findings, group: new Group(own, peers), waitMs: CONFIRM_MS };
  const possible = places.filter(
    ({ block }) => block === null || (Number.isInteger(block) && block >= 0 && block <= MOST_BLOCK),
  );
  try {
    for (let from = 0; from < possible.length; from += MOST_PAGES)
      await checkSome(inquiry, possible.slice(from, from + MOST_PAGES));
  } catch (error) {
    findings.fail(messageOf(error));
  }
  const damaged = findings.damaged.filter(({ file }) => places.some((one) => one.file === file));
  const { why } = findings.summary;
  return damaged.length > 0 || why === undefined
    ? { known: true, value: damaged }
    : { known: false, why };
}

async function checkSome(inquiry: Inquiry, places: readonly Place[]): Promise<void> {
  const { group, findings } = inquiry;
  const uses = await useOf(group.own.server, [...new Set(places.map(({ file }) => file))]);
  const files = new Map<string, UsedFile>();
  for (const [file, use] of uses) {
    const used = await presumedFile(inquiry, file, use);
    if (used !== null) files.set(file, used);
  }
  const sizes = await group.own.reader('full').ask('sizes', { files: [...files.keys()] });
  await confirmSizes(
    inquiry,
    [...files.values()].filter((used, at) => faultOfSize(used, sizes[at])),
  );
  const pages = places.flatMap(({ file, block }) => {
    const format = files.get(file)?.format;
    return format && block !== null ? { file, format, block } : [];
  });
  await confirmInvalid(inquiry, pages);
  await confirmAheadOfWal(
    inquiry,
    pages.filter(({ format }) => format !== 'local'),
  );
  const forks = places.flatMap(({ file, block }) => (block === null && files.get(file)) || []);
  const isDecided = (file: string): boolean => findings.damaged.some((one) => one.file === file);
  const relatedTo = (used: UsedFile): readonly UsedFile[] => {
    const use = uses.get(used.file);
    return use?.kind === 'used' ? use.related : [used];
  };
  const open = {
    pages: pages.filter(({ file }) => !isDecided(file)),
    forks: forks.filter(({ file }) => !isDecided(file)),
  };
  const hasOutcomes = [...files.keys()].some(
    (file) => file.startsWith('pg_xact/') && !isDecided(file),
  );
  const readsFiles = hasOutcomes || open.forks.length > 0;
  if (!readsFiles && open.pages.length === 0) return;
  await group.align(readsFiles ? 'last-checkpoint' : 'as-they-are', inquiry);
  const sweep = new Sweep(inquiry, 'full');
  for (const used of open.forks) await sweep.read(relatedTo(used));
  await flushIfShorter(inquiry, open.pages);
  const blank = await comparePages(inquiry, open.pages);
  for (const [file, ofFile] of Map.groupBy(blank, ({ file }) => file)) {
    const blocks = ofFile.map(({ block }) => block);
    if (!isDecided(file))
      await sweep.findUses(relatedTo(files.get(file) as UsedFile), file, blocks);
  }
  await sweep.finish();
  if (hasOutcomes) await findLostCommits(inquiry, (file) => files.has(file));
}

/** Without the catalogs, as while PostgreSQL is stopped, a fork is presumed to be in use unless it is unlogged. */
async function presumedFile(inquiry: Inquiry, file: string, use: Use): Promise<UsedFile | null> {
  if (use.kind !== 'unknown') return use.kind === 'used' ? use.used : null;
  inquiry.findings.fail(`cannot read the catalogs: ${use.why}`);
  const [, folder, , , filenode, suffix] = FORK_FILE.exec(file) ?? [];
  if (folder === undefined) return null;
  if (await exists(join(inquiry.group.own.server.dataDir, folder, `${filenode}_init`))) return null;
  return usedFile(file, 'local', suffix === undefined ? 0 : null);
}

/** Returns the pages that are new or absent here. */
async function comparePages(inquiry: Inquiry, pages: readonly Page[]): Promise<Page[]> {
  const { group } = inquiry;
  const views = await group.own.views(pages);
  const blank = pages.filter((_, at) => isBlank(views[at]));
  const differing = await readDifferences(
    group,
    pages.filter(({ format }) => isCompared(format)),
  );
  // Confirming takes checkpoints. They are worth it only if this member lacks a version that it should have flushed.
  const { redoLsn } = await group.own.control();
  const doubtful = differing.filter(
    ({ page, views: [own, ...others] }) =>
      blank.includes(page) ||
      others.some(
        ({ state, lsn }) => state === 'valid' && (own?.lsn ?? 0) <= lsn && lsn <= redoLsn,
      ),
  );
  await confirmDifferences(
    inquiry,
    doubtful.map(({ page }) => page),
  );
  return blank;
}
