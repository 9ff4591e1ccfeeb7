/** The data directory of this machine's etcd member: whether it may be used, and setting it aside. */
import { readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { readIfThere, syncFolder, unlessMissing, writeAtomically } from '../../base/files.ts';
import { readJson, writeJson } from '../../base/json-file.ts';
import type { Layout } from '../layout.ts';
import { readDocument } from '../settings.ts';
import { diskProblem } from './disk.ts';

const ASIDE = '.aside-';
const KEPT_ASIDE = 5;

export const REBUILD_ADVICE =
  'If etcd has lost its quorum for good, run tenurectl recover on a surviving database machine';

export type Log = (line: string) => void;

export interface EtcdFile {
  readonly settings: Readonly<Record<string, unknown>>;
  /** The machine has a member, so etcd should run. */
  readonly hasMember: boolean;
  readonly dataDir: string;
  readonly walDir: string;
}

const faultSchema = z.object({
  /** Only `unreadable` is examined again at the next start, because another version of etcd may read the data. */
  kind: z.enum(['missing', 'unreadable', 'wrong']),
  /** Completes "etcd's data …". */
  reason: z.string(),
});
export type Fault = z.infer<typeof faultSchema>;

const positionSchema = z.object({ id: z.string(), index: z.number() });
export type Position = z.infer<typeof positionSchema>;

export async function readEtcdFile(layout: Layout): Promise<EtcdFile> {
  const settings: Record<string, unknown> | undefined = (await readDocument(layout.etcd))?.toJS();
  if (!settings) throw new Error(`${layout.etcd} is missing or empty`);
  const dataDir = resolve(String(settings['data-dir'] || join(layout.etcdData, 'first')));
  const walDir = resolve(String(settings['wal-dir'] || join(dataDir, 'member/wal')));
  return { settings, hasMember: 'initial-cluster' in settings, dataDir, walDir };
}

export const newDataDir = ({ etcdData }: Layout, memberId: string): string =>
  resolve(etcdData, BigInt(memberId).toString(16));

/** The file that records a fault. It lies among the data, so that it does not apply to their replacement. */
const markOf = ({ dataDir }: EtcdFile): string => join(dataDir, 'member/tenure-fault.json');

/** The fault that shows without a start of etcd, or null. @throws Error the directory cannot be read */
export async function faultOf(file: EtcdFile): Promise<Fault | null> {
  const wal = (await readdir(file.walDir).catch(unlessMissing))?.some((one) =>
    one.endsWith('.wal'),
  );
  const db = (await stat(join(file.dataDir, 'member/snap/db')).catch(unlessMissing))?.size;
  if (!wal && !db) return { kind: 'missing', reason: 'are missing' };
  if (!wal || !db) return { kind: 'missing', reason: `lack the ${wal ? 'database' : 'WAL'}` };
  return await readJson(markOf(file), faultSchema, 'ignore');
}

export async function markFault(file: EtcdFile, fault: Fault | null): Promise<void> {
  if (fault === null) await rm(markOf(file), { force: true });
  else await writeAtomically(markOf(file), JSON.stringify(fault), 0o600);
}

export const faultText = ({ dataDir }: EtcdFile, { reason }: Fault): string =>
  `etcd's data in ${dataDir} ${reason}`;

/** Whether the data are missing only because the member is new. For messages: only a quorum can permit its start. */
export async function isUnstarted(layout: Layout, file: EtcdFile, fault: Fault): Promise<boolean> {
  return fault.kind === 'missing' && (await readIfThere(layout.etcdUnstarted)) === file.dataDir;
}

/** Says why the member's data cannot be used. Null: the machine has no member yet, or no fault is known. */
export async function describeFault(layout: Layout): Promise<string | null> {
  const problem = diskProblem(layout);
  if (problem !== null) return problem;
  const file = await readEtcdFile(layout);
  const founding = (await readIfThere(layout.foundEtcd)) !== null;
  const fault = file.hasMember && !founding ? await faultOf(file) : null;
  return fault === null || (await isUnstarted(layout, file, fault)) ? null : faultText(file, fault);
}

export async function readPosition(layout: Layout): Promise<Position | undefined> {
  return (await readJson(layout.etcdPosition, positionSchema, 'ignore')) ?? undefined;
}

export async function writePosition(layout: Layout, { id, index }: Position): Promise<void> {
  await writeJson(layout.etcdPosition, { id, index });
}

export async function setAside({ dataDir, walDir }: EtcdFile, log: Log): Promise<void> {
  const suffix = `${ASIDE}${clock.wall().toISOString().replace(/[-:.]/g, '')}`;
  const move = async (path: string): Promise<void> => {
    if ((await rename(path, `${path}${suffix}`).catch(unlessMissing)) === null) return;
    await syncFolder(dirname(path));
    log(`set ${path} aside as ${path}${suffix}`);
  };
  // An operator's data-dir may be a mount point, or lie in a directory of root.
  await move(dataDir).catch(() => move(join(dataDir, 'member')));
  await move(walDir);
}

/** Deletes all but the newest directories that were set aside. Only for a machine whose member is current. */
export async function pruneAside({ etcdData }: Layout, log: Log): Promise<void> {
  const timeOf = (name: string): string => name.split(ASIDE)[1] ?? '';
  const names = ((await readdir(etcdData).catch(unlessMissing)) ?? []).filter(timeOf);
  for (const name of names.sort((a, b) => timeOf(b).localeCompare(timeOf(a))).slice(KEPT_ASIDE)) {
    await rm(join(etcdData, name), { recursive: true });
    log(`deleted ${join(etcdData, name)}, because ${KEPT_ASIDE} newer directories are set aside`);
  }
}
