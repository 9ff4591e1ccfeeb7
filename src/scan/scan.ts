/** One scan of one copy, from the first database to the result. */
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { DamagedPlace } from '../core/model/damage.ts';
import type { Pace, Page, ScanResult } from '../protocol/scan.ts';
import {
  type Database,
  essentialFiles,
  filesInFolder,
  filesOf,
  listDatabases,
  transactionFiles,
  usedFile,
  useOf,
} from './catalog.ts';
import type { Inquiry } from './confirm.ts';
import type { Copy, LocalCopy } from './copy.ts';
import { Findings } from './findings.ts';
import { Group } from './group.ts';
import { findLostCommits } from './lost-commits.ts';
import { type OnRead, Sweep } from './sweep.ts';

export interface ScanOptions {
  readonly pace: Pace;
}

export interface Peer extends Copy {
  /** Makes the member check these pages itself. Returns the damage that it has confirmed. */
  suspect(pages: readonly Page[]): Promise<readonly DamagedPlace[]>;
}

export interface Copies {
  readonly clock: Clock;
  readonly own: LocalCopy;
  readonly peers: readonly Peer[];
}

interface Listeners {
  readonly onDamage?: (places: readonly DamagedPlace[]) => void;
  readonly onRead?: OnRead;
}

/** A member that takes longer to reach the others at the start, such as a delayed standby, is not compared. */
const JOIN_MS = 10_000;
/** In a standby cluster nobody can ask for a checkpoint, so the weekly scan waits for a regular one. */
const CONFIRM_MS: Readonly<Record<Pace, number>> = { limited: 1_800_000, full: 60_000 };

/** Never rejects. */
export async function runScan(
  { clock, own, peers }: Copies,
  { pace }: ScanOptions,
  signal: AbortSignal,
  { onDamage, onRead }: Listeners = {},
): Promise<ScanResult> {
  const startedAt = clock.now();
  const [group, findings] = [new Group(own, peers), new Findings(onDamage)];
  const inquiry = { clock, signal, group, findings, waitMs: CONFIRM_MS[pace] };
  const damagedMembers: string[] = [];
  try {
    await group.align('last-checkpoint', { ...inquiry, waitMs: JOIN_MS });
    // An operator or a repair asks about the data as they are now, which is worth a checkpoint.
    const hasPrimary =
      group.peers.some((peer) => peer === group.primary) || (await own.flush(0)).isPrimary;
    if (pace === 'full' && hasPrimary) await group.align('now', { ...inquiry, waitMs: JOIN_MS });
    const sweep = new Sweep(inquiry, pace, onRead);
    await sweep.read(await transactionFiles(own.server));
    for (const database of await listDatabases(own.server))
      await scanDatabase(inquiry, sweep, database);
    await sweep.finish();
    await findLostCommits(inquiry);
  } catch (error) {
    findings.fail(signal.aborted ? 'the scan was cancelled' : messageOf(error));
  }
  for (const peer of signal.aborted ? [] : peers) {
    const pages = findings.elsewhere.get(peer.name)?.slice(0, 200) ?? [];
    // A member that does not answer finds the same in its own next scan.
    if (pages.length > 0 && (await peer.suspect(pages).catch(() => pages)).length > 0)
      damagedMembers.push(peer.name);
  }
  return {
    ...findings.summary,
    undecided: await undecidedOf(own, findings),
    comparedWith: group.peers.map(({ name }) => name),
    notCompared: [...group.left].map(([member, why]) => ({ member, why })),
    damagedMembers,
    bytes: findings.bytes,
    durationMs: Math.round(clock.now() - startedAt),
  };
}

async function scanDatabase(inquiry: Inquiry, sweep: Sweep, database: Database): Promise<void> {
  const { server } = inquiry.group.own;
  await sweep.read(essentialFiles(database));
  if (!database.allowsConnections) return sweep.read(await filesInFolder(server, database.folder));
  const portions = filesOf(server, database);
  for (;;) {
    const portion = await portions.next().catch(messageOf);
    if (typeof portion === 'string') return scanWithoutCatalogs(inquiry, sweep, database, portion);
    if (portion.done) return;
    await sweep.read(portion.value);
  }
}

/** The catalogs themselves may be what is damaged. */
async function scanWithoutCatalogs(
  { group, findings }: Inquiry,
  sweep: Sweep,
  { oid, name, folder }: Database,
  why: string,
): Promise<void> {
  const { server } = group.own;
  if (!(await listDatabases(server)).some((database) => database.oid === oid)) return;
  findings.fail(`cannot read the catalogs of database ${name}: ${why}`);
  const named = why.match(new RegExp(`${folder}/\\d+`))?.[0];
  const others = (await filesInFolder(server, folder)).filter(({ file }) => file !== named);
  await sweep.read(named === undefined ? others : [usedFile(named, 'local', 1), ...others]);
}

async function undecidedOf(own: LocalCopy, findings: Findings): Promise<ScanResult['undecided']> {
  const uses = await useOf(own.server, [...findings.busyRanges.keys()]);
  const ranges = [...findings.busyRanges].map(([file, range]) => {
    const use = uses.get(file);
    return { file, relation: use?.kind === 'used' ? use.used.relation : null, ...range };
  });
  return { pages: findings.busyPages, ranges };
}
