/** A cluster with a backup and a table of marks, and the checks that follow every restore in place. */
import { existsSync, mkdirSync, readdirSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { RestoreRecord } from '../../../../src/core/model/restore.ts';
import type { ClusterStatus } from '../../../../src/protocol/cluster-status.ts';
import {
  binDir,
  type Cluster,
  type ClusterOptions,
  guarantee,
  type Lab,
  type Node,
} from '../../../support/lab/index.ts';
import { DEADLINE_MS, until } from '../site.ts';
import { amcheck, startUpgradable, succeeds } from '../upgrade/site.ts';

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

const wal = (node: Node) => join(node.folder, 'wal');
const space = (node: Node) => join(node.folder, 'space');

/** Each member has a linked pg_wal, and the marks in a tablespace. n1 is the primary, and has made a backup. */
export async function startWithLinks(lab: Lab, options: ClusterOptions): Promise<Cluster> {
  const first = join(lab.path('n1'), 'space');
  mkdirSync(first);
  const script = `${join(binDir(), 'psql')} -c "CREATE TABLESPACE far LOCATION '${first}'"`;
  const dcs = { ttl: 15, loop_wait: 2, retry_timeout: 5 };
  const all = { haproxy: false, pgbouncer: false, dcs, ...options };
  const cluster = await startWithBackups(lab, all, (node) => {
    const initdb = ['data-checksums', { 'wal-segsize': 1 }, { waldir: wal(node) }];
    const mapped = [{ waldir: wal(node) }, { 'tablespace-mapping': `${first}=${space(node)}` }];
    const isFirst = node.name === 'n1';
    node.configure({
      bootstrap: isFirst ? { initdb, post_bootstrap: script } : undefined,
      postgresql: { basebackup: [{ checkpoint: 'fast' }, ...(isFirst ? [] : mapped)] },
      tenure: { backup: { create_replicas: isFirst } },
    });
  });
  await cluster.node('n1').query('ALTER TABLE marks SET TABLESPACE far');
  await backUp(lab, cluster.node('n1'));
  return cluster;
}

/** The members have their own directories from {@link startWithLinks}, and the primary's data are sound. */
export async function expectLinks(cluster: Cluster, nodes: readonly Node[]): Promise<void> {
  for (const node of nodes) {
    expect(readlinkSync(join(node.dataDir, 'pg_wal'))).toBe(wal(node));
    const sql =
      "SELECT pg_tablespace_location(oid) AS path FROM pg_tablespace WHERE spcname = 'far'";
    expect(await node.query(sql)).toEqual([{ path: space(node) }]);
  }
  await amcheck(await primaryOf(cluster));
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

export async function expectNoLeftovers({ nodes }: Cluster): Promise<void> {
  await until('no leftovers', (seen) => {
    const found = nodes.flatMap(({ folder }) =>
      readdirSync(folder).filter((name) => name.endsWith('.restore')),
    );
    seen(found.join());
    return found.length === 0;
  });
}
