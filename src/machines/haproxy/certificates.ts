/**
 * Gives HAProxy's health checks the present ca.crt. The runtime API does that without closing a session, but only for
 * servers with a client certificate; for the others it reports success and changes nothing.
 */
import { readFile } from 'node:fs/promises';
import type { Layout } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { certificatesIn } from '../tls/authority-files.ts';
import { endFormerWorkers, reloadHaproxy } from './restart.ts';
import { settingsOf } from './sections.ts';
import { askHaproxy } from './socket.ts';

/** Whether a check trusts ca.crt without a client certificate, in the file or in the process that has not loaded it yet. */
export async function needsReload(layout: Layout): Promise<boolean> {
  const checks = settingsOf(await readFile(layout.haproxy, 'utf8')).filter(
    (line) => /^(default-)?server /.test(line) && line.includes(`ca-file ${layout.caCert}`),
  );
  if (checks.some((line) => !line.includes(' crt '))) return true;
  const loaded = await askHaproxy(layout, ['show ssl cert']);
  return checks.length > 0 && loaded.every((line) => line.startsWith('#'));
}

export async function loadIntoHaproxy(machine: Machine): Promise<void> {
  const { layout } = machine;
  if (processesOf(layout, 'haproxy').length === 0) return;
  if (!(await needsReload(layout)) && (await loadAtRuntime(layout))) return;
  await reloadHaproxy(machine);
  await endFormerWorkers(machine);
}

async function loadAtRuntime(layout: Layout): Promise<boolean> {
  const path = layout.caCert;
  const ask = async (command: string): Promise<string> =>
    (await askHaproxy(layout, [command])).join(' ');
  // The operator's checks may use another CA.
  if (!(await ask('show ssl ca-file')).includes(`${path} `)) return true;
  await ask(`set ssl ca-file ${path} <<\n${certificatesIn(await readFile(path, 'utf8')).join('')}`);
  // HAProxy prints one dot for each server that it has updated.
  return /\. Success!/.test(await ask(`commit ssl ca-file ${path}`));
}
