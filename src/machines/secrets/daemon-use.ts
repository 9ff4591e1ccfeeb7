/** Whether this machine's daemon reads the directory of the secrets. */
import { isObject } from '../../base/objects.ts';
import { processArguments } from '../../base/proc.ts';
import { digestOf } from '../../config/loaded-credentials.ts';
import type { Layout } from '../layout.ts';
import type { Status } from '../protocol.ts';
import { daemonRecord, processesOf } from '../system/processes.ts';

type Use = NonNullable<Status['daemonSecrets']>;

export async function daemonUse(layout: Layout): Promise<Use> {
  const record = await daemonRecord(layout);
  const recorded = Number(record.pid ?? 0);
  // Reading all processes is costly, and the status is asked for often.
  const pids = processArguments(recorded).includes(layout.tenure)
    ? [recorded]
    : processesOf(layout, 'tenure').map(({ pid }) => pid);
  return useByRecord(pids, record, layout.secrets);
}

export function useByRecord(
  running: readonly number[],
  { pid, loaded }: Readonly<Record<string, unknown>>,
  folder: string,
): Use {
  if (running.length === 0) return 'stopped';
  if (!running.some((one) => one === pid)) return 'pending';
  const digest = isObject(loaded) ? loaded['tenure.secrets_dir'] : undefined;
  return digest === digestOf(folder) ? 'read' : 'pending';
}
