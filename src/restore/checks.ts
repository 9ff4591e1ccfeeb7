import { describeDamage } from '../backup/catalog.ts';
import { messageOf } from '../base/errors.ts';
import { exists } from '../base/files.ts';
import { readLayout } from '../postgres/provision/layout.ts';
import { type Demand, perDisk, roomFor, sizeOf } from '../postgres/reserve/room.ts';
import type { RestoreCheck, RestoreCheckRequest } from '../protocol/restore.ts';
import { isInContainer, renameProblems, select } from '../replacement/inspect.ts';
import { OTHER_WAY, planCopy, withRepository } from './copy-plan.ts';
import { taskOf } from './copy-server.ts';
import { flushArchive } from './flush-archive.ts';
import { asideOf, blocksClone, dataLinks, type Folders } from './folders.ts';
import { abandonedName, isAbandonedName, RESTORED } from './member-step.ts';
import type { Work } from './record.ts';
import { obstacleToRewind } from './rewind-plan.ts';

type Server = NonNullable<RestoreCheck['server']>;

interface Inventory extends Omit<Server, 'obstacleToKeeping' | 'poolers'> {
  readonly isPrimary: boolean;
  readonly tablespaces: readonly string[];
  /** The size of the default tablespace. */
  readonly bytes: number;
}

const slots = (type: string): string =>
  `ARRAY(SELECT slot_name FROM pg_replication_slots WHERE slot_type = '${type}' AND NOT temporary ORDER BY 1)`;
const INVENTORY = `SELECT NOT pg_is_in_recovery() AS "isPrimary", pg_tablespace_size('pg_default') AS bytes,
  ARRAY(SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE oid >= 16384) AS tablespaces,
  ${slots('logical')} AS "logicalSlots", ${slots('physical')} AS "physicalSlots",
  ARRAY(SELECT subname FROM pg_subscription WHERE subenabled ORDER BY 1) AS subscriptions,
  ARRAY(SELECT application_name FROM pg_stat_replication WHERE state NOT IN ('startup', 'backup')
    AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid)) AS readers`;

/** Why the data directory cannot be moved aside, each with its remedy. */
export async function moveProblems(
  { dataDir }: Folders,
  tablespaces: readonly string[] = [],
): Promise<string[]> {
  return (await renameProblems(dataDir, tablespaces)).map(
    (problem) =>
      `${problem}; follow "If the data directory cannot be renamed" in docs/recovery/back-in-time.md`,
  );
}

export async function checkMember(work: Work, request: RestoreCheckRequest): Promise<RestoreCheck> {
  const { folders } = work;
  const { parts } = work.context;
  if (isInContainer()) return { problems: [`it runs in a container; ${OTHER_WAY}`] };
  const inventory = await select<Inventory>(parts, INVENTORY).catch(() => null);
  const problems = await moveProblems(folders, inventory?.tablespaces ?? []);
  const warnings: string[] = [];
  if (request.target !== undefined) {
    if ((await folders.names()).some(isAbandonedName))
      warnings.push(`the data of an earlier restore in ${folders.root} will be deleted`);
    if (inventory?.isPrimary)
      await flushArchive(work).catch((error: unknown) => warnings.push(messageOf(error)));
  }
  const source = await checkSource(work, request, warnings).catch((error: unknown) => ({
    obstacle: messageOf(error),
  }));
  const server = inventory && (await describeServer(work, inventory));
  const whyCloned = request.copy ? await obstacleToRewind(work).catch(messageOf) : undefined;
  return { problems, warnings, ...source, whyCloned, ...(server && { server }) };
}

async function checkSource(
  work: Work,
  { target, backup, copy, keptBefore }: RestoreCheckRequest,
  warnings: string[],
): Promise<Pick<RestoreCheck, 'backup'>> {
  const { folders } = work;
  if (copy) await folders.requireComplete(RESTORED);
  if (keptBefore !== undefined) await folders.requireComplete(abandonedName(keptBefore));
  if (target === undefined) return {};
  // A preview that this restore replaces is deleted first.
  const hasPreview = await exists(folders.path(RESTORED));
  const freedBytes = hasPreview ? await sizeOf(folders.path(RESTORED)).catch(() => 0) : 0;
  return await withRepository(work, async (tool) => {
    const chosen = (await planCopy(work, tool, { target, backup }, freedBytes)).recovery.backup;
    const damage = await describeDamage(taskOf(work), tool, chosen);
    if (damage !== null) warnings.push(damage);
    return { backup: { label: chosen.label, bytes: chosen.databaseBytes } };
  });
}

async function describeServer(
  { context, folders: { dataDir } }: Work,
  { logicalSlots, physicalSlots, subscriptions, readers, bytes }: Inventory,
): Promise<Server> {
  const room = await roomFor('cloneBesideKeptData', { path: dataDir, bytes }, context.parts.places);
  let obstacleToKeeping = room.fits ? null : 'its disk has no room for both';
  for (const [, location] of dataLinks(await readLayout(context.parts)))
    if (blocksClone(await asideOf(location, RESTORED)))
      obstacleToKeeping = `its files cannot be moved out of ${location}`;
  const poolers = context.hasPoolers();
  return { obstacleToKeeping, logicalSlots, physicalSlots, subscriptions, readers, poolers };
}

/** Whether a clone of the same size fits beside the abandoned data in that folder. */
export async function allowsClone({ context, folders }: Work, name: string): Promise<boolean> {
  const others = (await folders.links(name)).map(([, aside]) => aside);
  if (others.some(blocksClone)) return false;
  const demands: Demand[] = [];
  for (const path of [folders.path(name), ...others])
    if (await exists(path)) demands.push({ path, bytes: await sizeOf(path) });
  for (const demand of await perDisk(demands))
    if (!(await roomFor('cloneBesideKeptData', demand, context.parts.places)).fits) return false;
  return true;
}
