/** Debian's own PostgreSQL clusters, which must not start on the port of the one that Tenure manages. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere } from '../../base/files.ts';
import type { Layout } from '../layout.ts';
import { asOwner, findProgram, type Owner, output } from '../programs.ts';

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

function keepFromStarting(cluster: DebianCluster, owner: Owner): Promise<void> {
  return asOwner(owner, () => writeFile(startConf(cluster), 'manual\n'));
}

export async function stopDebianCluster(cluster: DebianCluster, owner: Owner): Promise<void> {
  await keepFromStarting(cluster, owner);
  if (cluster.online) await output('pg_ctlcluster', cluster.version, cluster.name, 'stop');
}

/**
 * Leaves the server running. When Tenure restarts it, Debian's unit sees its process exit, and its ExecStop would stop
 * the new one.
 */
export async function releaseDebianCluster(
  cluster: DebianCluster,
  owner: Owner,
  systemd: boolean,
): Promise<void> {
  await keepFromStarting(cluster, owner);
  if (!systemd) return;
  const folder = `/run/systemd/system/postgresql@${cluster.version}-${cluster.name}.service.d`;
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, 'tenure.conf'), '[Service]\nExecStop=\n');
}
