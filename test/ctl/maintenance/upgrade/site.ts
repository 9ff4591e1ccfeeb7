/** A cluster that can be upgraded to the PostgreSQL in TENURE_LAB_NEWER_BIN_DIR. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'vitest';
import {
  ACCOUNTS,
  binDir,
  Cluster,
  type ClusterOptions,
  type Lab,
  type Node,
} from '../../../support/lab/index.ts';
import { run } from '../../../support/lab/run.ts';
import { sampleSettings } from '../../../support/lab/sample.ts';
import { DEADLINE_MS, tenurectl, until } from '../site.ts';

export const NEW_BIN_DIR = process.env.TENURE_LAB_NEWER_BIN_DIR || binDir();
export const NEWEST_BIN_DIR = process.env.TENURE_LAB_NEWEST_BIN_DIR || NEW_BIN_DIR;

const majorIn = (folder: string): number =>
  Number(/\) (\d+)/.exec(execFileSync(join(folder, 'postgres'), ['--version']).toString())?.[1]);

export const [OLD, NEW, NEWEST] = [
  majorIn(binDir()),
  majorIn(NEW_BIN_DIR),
  majorIn(NEWEST_BIN_DIR),
];
export const UPGRADE = ['upgrade', '--to', String(NEW), '--bin-dir', NEW_BIN_DIR, '--force'];

/** @param prepare changes a node's configuration before its first start */
export async function startUpgradable(
  lab: Lab,
  options: ClusterOptions = {},
  prepare: (node: Node) => void = () => undefined,
): Promise<Cluster> {
  const cluster = await Cluster.create(lab, {
    pgbouncer: true,
    ...options,
    dcs: sampleSettings(options.dcs),
  });
  for (const node of cluster.nodes) {
    // As in the sample, the server has a socket, which pg_upgrade --check needs.
    node.configure({ postgresql: { parameters: { unix_socket_directories: node.folder } } });
    prepare(node);
  }
  await cluster.startDaemons();
  await cluster.healthy(DEADLINE_MS);
  return cluster;
}

export async function succeeds(lab: Lab, node: Node, ...args: string[]): Promise<string> {
  const { code, output } = await tenurectl(lab, node, ...args);
  expect(code, output).toBe(0);
  return output;
}

/** For a test of what happens while a dead primary still has its lease. */
export async function turnTakeoversOff(lab: Lab, cluster: Cluster): Promise<void> {
  const args = ['edit-config', '--force', '--set', 'tenure.takeover_after=null'];
  await succeeds(lab, cluster.node('n1'), ...args);
  await until('takeovers to be off', async () => {
    const answers = await Promise.all(cluster.nodes.map((node) => node.rest('/api/db/status')));
    return answers.every(({ text }) => !text.includes('"takeover":'));
  });
}

export async function versionOf(node: Node): Promise<number> {
  const [row] = await node.query(
    "SELECT current_setting('server_version_num')::int / 10000 AS major",
  );
  return row?.major;
}

export async function upgradeOf(
  node: Node,
): Promise<{ phase: string; keeper: string; source: string }> {
  const { kvs } = (await node.rest('/api/db/keys', { deadlineMs: 20_000 })).json as {
    kvs: { key: string; value: string }[];
  };
  return JSON.parse(kvs.find(({ key }) => key.endsWith('/tenure/upgrade'))?.value ?? '{}');
}

/** Rejects if it finds corruption. The extension amcheck must be installed. */
export function amcheck({ address, postgresPort }: Node): Promise<string> {
  const login = ['-h', address, '-p', String(postgresPort), '-U', ACCOUNTS.superuser.username];
  return run([join(NEW_BIN_DIR, 'pg_amcheck'), ...login, '--heapallindexed', 'postgres'], {
    deadlineMs: DEADLINE_MS,
  });
}
