/** Makes sure that this machine's programs use what is in its files. A program that is stopped reads them at its start. */
import { readFile } from 'node:fs/promises';
import { isObject } from '../../base/objects.ts';
import { digestOf } from '../../config/loaded-credentials.ts';
import type { Layout } from '../layout.ts';
import { askHaproxy } from '../service/haproxy-socket.ts';
import { daemonRecord, processesOf } from '../service/processes.ts';
import { readDocument, textAt } from '../settings.ts';
import { certificatesIn } from './authority-files.ts';

/** The settings that the running daemon has not loaded. `unknown`: it is starting, or of an earlier release. */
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

/** Through the runtime API, because after a reload the old process would keep its sessions without checks. */
export async function loadIntoHaproxy(layout: Layout): Promise<void> {
  if (processesOf(layout, 'haproxy').length === 0) return;
  const path = layout.caCert;
  const ask = async (command: string): Promise<string> =>
    (await askHaproxy(layout, [command])).join(' ');
  // The operator's checks may use another CA.
  if (!(await ask('show ssl ca-file')).includes(`${path} `)) return;
  const certificates = certificatesIn(await readFile(path, 'utf8')).join('');
  const set = await ask(`set ssl ca-file ${path} <<\n${certificates}`);
  const commit = await ask(`commit ssl ca-file ${path}`);
  if (!commit.includes('Success!'))
    throw new Error(`HAProxy did not load ${path}: ${set} ${commit}`);
}
