/** A cluster with a backup and a table of marks, and the checks that follow every restore in place. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { RestoreRecord } from '../../../../src/core/model/restore.ts';
import type { ClusterStatus } from '../../../../src/protocol/cluster-status.ts';
import {
  type Cluster,
  type ClusterOptions,
  guarantee,
  type Lab,
  type Node,
} from '../../../support/lab/index.ts';
import { DEADLINE_MS, until } from '../site.ts';
import { startUpgradable, succeeds } from '../upgrade/site.ts';

export const RESTORE = ['backup', 'restore', '--in-place'];

export async function startWithBackups(
  lab: Lab,
  options: ClusterOptions = {},
  prepare?: (node: Node) => void,
): Promise<Cluster> {
  const backup = {
    repository: join(lab.folder, 'repository'),
    port: await lab.port(),
    schedule: { full: 0, incremental: 0, verify: 0 },
    from_replica: false,
  };
  const cluster = await startUpgradable(lab, options, (node) => {
    node.configure({ tenure: { backup } });
    prepare?.(node);
  });
  const primary = await primaryOf(cluster);
  await primary.query('CREATE EXTENSION amcheck; CREATE TABLE marks (name text PRIMARY KEY)');
  await until('the backup service', async () => (await statusOf(primary)).backup);
  return cluster;
}

export const primaryOf = (cluster: Cluster): Promise<Node> =>
  cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });

export async function statusOf(node: Node): Promise<ClusterStatus> {
  return (await node.rest('/api/db/status', { deadlineMs: 20_000 })).json as ClusterStatus;
}

/** Returns once the present time is a valid target: pgBackRest records the end of a backup in whole seconds. */
export async function backUp(lab: Lab, node: Node): Promise<string> {
  const output = await succeeds(lab, node, 'backup', 'create');
  const valid = Date.now() + 1000;
  await until('the next second', () => Date.now() > valid);
  return String(/Backup (\S+) created/.exec(output)?.[1]);
}

/** Commits a row. @returns a time after that commit */
export async function mark(cluster: Cluster, name: string): Promise<string> {
  const primary = await primaryOf(cluster);
  await primary.query(`INSERT INTO marks VALUES ('${name}')`);
  return String((await primary.query('SELECT now()::text'))[0]?.now);
}

export async function expectMarks(nodes: readonly Node[], names: readonly string[]): Promise<void> {
  for (const node of nodes) {
    const rows = await node.query('TABLE marks ORDER BY 1');
    await guarantee('bad restore', () => expect(rows.map(({ name }) => name)).toEqual(names));
  }
}

export async function recordOf({ etcd, scope }: Cluster): Promise<RestoreRecord> {
  return JSON.parse((await etcd.get(`/service/${scope}/tenure/restore`))?.value ?? '{}');
}

/** The clusters that the node has beside its data directory. */
export function foldersOf({ dataDir }: Node): string[] {
  const root = `${dataDir}.restore`;
  return existsSync(root) ? readdirSync(root).filter((name) => !name.startsWith('.')) : [];
}
