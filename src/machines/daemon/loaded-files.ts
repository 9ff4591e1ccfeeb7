/** Compares what the daemon has loaded with its files. A daemon that is stopped reads them at its start. */
import { readFile } from 'node:fs/promises';
import { isObject } from '../../base/objects.ts';
import { digestOf } from '../../config/loaded-credentials.ts';
import type { Layout } from '../layout.ts';
import { readDocument, textAt } from '../settings.ts';
import { daemonRecord, processesOf } from '../system/processes.ts';

/** The settings that the running daemon has not loaded. `unknown`: it is starting. */
export async function unloadedSettings(layout: Layout): Promise<string[] | 'unknown'> {
  const running = processesOf(layout, 'tenure');
  if (running.length === 0) return [];
  const { pid, loaded } = await daemonRecord(layout);
  if (!running.some((one) => one.pid === pid) || !isObject(loaded)) return 'unknown';
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  const unloaded: string[] = [];
  for (const [key, digest] of Object.entries(loaded)) {
    const value = textAt(config, key);
    const isOurs = value === layout.caCert || value === layout.cert;
    if (!isOurs && !key.endsWith('password')) continue;
    if (digestOf(isOurs ? await readFile(value) : value) !== digest) unloaded.push(key);
  }
  return unloaded;
}
