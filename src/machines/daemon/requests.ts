import * as z from 'zod';
import { messageOf } from '../../base/errors.ts';
import type { Cluster } from '../cluster.ts';
import { machineRequest, noBody } from '../protocol.ts';
import { Refusal } from '../registry.ts';
import { reload } from '../system/processes.ts';
import { editOwnFile } from './edit-file.ts';
import { editedKeys, type FileEdit } from './migration-plan.ts';
import { type OwnSettings, readOwnSettings } from './own-settings.ts';

const keys = z.array(z.string()).readonly();
const fileEditSchema = z.object({ shared: keys, defaults: keys, dropped: keys });
export const EDIT_SETTINGS = machineRequest('/edit-settings', fileEditSchema, noBody, 30_000);

function refuse(error: unknown): never {
  throw new Refusal(messageOf(error).replace(/\n\s*/g, ' '));
}

export async function answerOwnSettings(cluster: Cluster): Promise<OwnSettings> {
  return await readOwnSettings(cluster.machine.layout).catch(refuse);
}

export async function answerEditSettings(
  cluster: Cluster,
  edit: FileEdit,
  log: (line: string) => void,
): Promise<void> {
  const { layout } = cluster.machine;
  const { config } = (await cluster.read()).view;
  if (config.kind !== 'valid') throw new Error('the cluster has no dynamic configuration');
  const { values } = await readOwnSettings(layout);
  if (!editedKeys(edit).every((key) => Object.hasOwn(values, key)))
    throw new Error(`${layout.tenure} has changed`);
  const copy = await editOwnFile(layout, edit, config.values).catch(refuse);
  if (copy !== null)
    log(`took ${editedKeys(edit).join(', ')} out of main.yml; the former file is ${copy}`);
  await reload(layout);
}
