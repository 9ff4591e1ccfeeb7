/** Reads what decides whether a member's data can be replaced. Changes nothing. */
import { access, constants } from 'node:fs/promises';
import { dirname } from 'node:path';
import { readProcess } from '../base/proc.ts';
import type { Parts } from '../postgres/parts.ts';
import { isMountPoint, mountBelow, renameRefusal } from '../postgres/provision/mounts.ts';
import { ownSession } from '../postgres/sql/local-session.ts';

const CONTAINER_INITS = ['tini', 'docker-init', 'dumb-init', 'catatonit'];
const QUERY_MS = 120_000;
const SETTINGS = '-c statement_timeout=0 -c search_path=pg_catalog';

/** Runs a query that returns one row on the local server. */
export async function select<Row>(parts: Parts, sql: string, database?: string): Promise<Row> {
  using session = ownSession(parts, SETTINGS, database);
  const [row] = await session.query(`SELECT to_json(q)::text AS json FROM (${sql}) q`, QUERY_MS);
  return JSON.parse(row?.json ?? '');
}

/** The daemon is a container's main process. A container with systemd is managed like a machine. */
export function isInContainer(): boolean {
  const parent = process.ppid === 1 ? readProcess(1)?.command : undefined;
  return (
    process.env.KUBERNETES_SERVICE_HOST !== undefined ||
    process.pid === 1 ||
    CONTAINER_INITS.includes(parent ?? '')
  );
}

/** Why the data directory cannot be moved aside. */
export async function renameProblems(
  dataDir: string,
  tablespaces: readonly string[],
): Promise<string[]> {
  const problems: string[] = [];
  const mounted = (await isMountPoint(dataDir)) ? dataDir : await mountBelow(dataDir);
  if (mounted !== null)
    problems.push(`${mounted} is a mount point, so the data directory cannot be renamed`);
  const refusal = mounted === null ? await renameRefusal(dataDir, dirname(dataDir)) : null;
  if (refusal !== null)
    problems.push(
      `${dataDir} cannot be renamed (${refusal}); move the data directory to a volume or a plain directory`,
    );
  await access(dirname(dataDir), constants.W_OK).catch(() =>
    problems.push(
      `the daemon's user cannot write to ${dirname(dataDir)}, where the former data are kept`,
    ),
  );
  for (const location of tablespaces)
    if (!location.startsWith('/') || location.startsWith(`${dataDir}/`))
      problems.push(`the tablespace ${location} is inside the data directory`);
  return problems;
}
