/** Debian's own PostgreSQL clusters, which must not start on the port of the one that Tenure manages. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere } from '../../../base/files.ts';
import type { Layout } from '../../../machines/layout.ts';
import { findProgram, output } from '../../../machines/system/programs.ts';
import type { AsRoot } from '../root/worker.ts';

export interface DebianCluster {
  readonly version: string;
  readonly name: string;
  readonly online: boolean;
}

const startConf = ({ version, name }: DebianCluster): string =>
  join('/etc/postgresql', version, name, 'start.conf');

/** Those on this port that run, or that start at boot. With `--root`, the system's services are not ours to change. */
export async function debianClusters(layout: Layout, port: number): Promise<DebianCluster[]> {
  if (layout.root !== '/' || findProgram('pg_lsclusters') === null) return [];
  const found: DebianCluster[] = [];
  for (const line of (await output('pg_lsclusters', '--no-header')).split('\n')) {
    const [version = '', name = '', itsPort, status = ''] = line.split(/\s+/);
    if (Number(itsPort) !== port) continue;
    const cluster = { version, name, online: status.startsWith('online') };
    const manual = /^\s*(manual|disabled)\b/m.test((await readIfThere(startConf(cluster))) ?? '');
    if (cluster.online || !manual) found.push(cluster);
  }
  return found;
}

interface System {
  readonly systemd: boolean;
  readonly asRoot: AsRoot;
}

export async function stopDebianCluster(cluster: DebianCluster, system: System): Promise<void> {
  const { version, name, online } = cluster;
  await writeFile(startConf(cluster), 'manual\n', { flush: true });
  if (!online) return;
  if (system.systemd) await system.asRoot('stopDebianUnit', `${version}-${name}`);
  // A server that was started without its unit still runs.
  const [, , , status] = (await output('pg_lsclusters', '--no-header', version, name)).split(/\s+/);
  if (status?.startsWith('online')) await output('pg_ctlcluster', version, name, 'stop');
}

/** Leaves the server running. */
export async function releaseDebianCluster(cluster: DebianCluster, system: System): Promise<void> {
  await writeFile(startConf(cluster), 'manual\n', { flush: true });
  if (system.systemd)
    await system.asRoot('releaseDebianUnit', `${cluster.version}-${cluster.name}`);
}
