/** Whether `init` or `join` has finished on this machine. A repeated command does nothing once it has. */
import { join } from 'node:path';
import * as z from 'zod';
import { MACHINE_FOLDER } from '../../../base/container.ts';
import { entriesOf, exists } from '../../../base/files.ts';
import { MOVE_AWAY, readJson, writeJson } from '../../../base/json-file.ts';
import { formerManages, readFormerRecord } from '../../../machines/adoption/files.ts';
import type { Layout } from '../../../machines/layout.ts';
import { type Machine, readDocument } from '../../../machines/settings.ts';
import { daemonRecord } from '../../../machines/system/processes.ts';
import { recordSetup } from '../../../machines/system/runit.ts';

const progressSchema = z.object({ finished: z.boolean() });

/** `leave` sets this directory's files aside. */
const progressFile = ({ lib }: Layout): string => join(lib, 'setup.json');

/** Comes before machine.yml is written. */
export async function recordBeginning(layout: Layout): Promise<void> {
  await writeJson(progressFile(layout), { finished: false });
}

export async function recordEnd(machine: Machine, container: boolean): Promise<void> {
  // The container's file comes first, because a finished set-up would never write it.
  if (container) await recordSetup(machine);
  await writeJson(progressFile(machine.layout), { finished: true });
}

/** Reads only this machine's files, so that the answer does not depend on the cluster's health. */
export async function isFinished(machine: Machine, container: boolean): Promise<boolean> {
  const { layout, first, cluster } = machine;
  // tenurectl adopt may have completed the work of an interrupted init.
  if (first && cluster.former && (await readFormerRecord(layout)) === null) return true;
  const progress = await readJson(progressFile(layout), progressSchema, MOVE_AWAY);
  if (progress !== null) return progress.finished;
  if (container && !(await exists(join(MACHINE_FOLDER, 'set-up')))) return false;
  return await hasServed(machine);
}

/** A set-up without a record of its progress is judged by what the services have left behind. */
async function hasServed({ layout, witness, first, peers }: Machine): Promise<boolean> {
  if (witness) return (await entriesOf(layout.etcdData)).length > 0;
  if (formerManages(layout)) return false;
  if (first && peers.length > 0) return true;
  const dataDir = (await readDocument(layout.tenure))?.getIn(['postgresql', 'data_dir']);
  if (typeof dataDir !== 'string' || !(await exists(join(dataDir, 'PG_VERSION')))) return false;
  return (await daemonRecord(layout)).pid !== undefined;
}
