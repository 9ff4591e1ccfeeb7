/** Changes a member from the former version to the target: its data directory, its programs and its state files. */

import { basename, join } from 'node:path';
import { exists } from '../base/files.ts';
import type { Upgrade } from '../core/model/upgrade.ts';
import { nextTimeline } from '../core/timeline/reservations.ts';
import { readVersions, writeVersions } from '../postgres/exec/versions.ts';
import { isDebianConfigDir, UPGRADED_CONF } from '../postgres/options.ts';
import { type Parts, timeoutsOf } from '../postgres/parts.ts';
import { readLayout } from '../postgres/provision/layout.ts';
import { newIncarnation } from '../postgres/provision/markers.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { disable, disabledControl, renameIfThere } from '../replacement/logged-files.ts';
import { dropLogicalSlots } from '../replacement/logical-slots.ts';
import { expectClone, forgetFormerData, forgetStandbys } from '../replacement/member-state.ts';
import { saveFilesForClone } from './carry-over.ts';
import type { Context } from './context.ts';
import { moveAside, moveIntoPlace, takeOverWalDirectory, versionFolder } from './directories.ts';
import type { Journal } from './journal.ts';
import { disableKeptSubscriptions } from './kept-subscriptions.ts';
import { finishReplay, removeLinkFiles } from './link.ts';
import { findBinDir, presentBinDir, type Work } from './programs.ts';

const POLL_MS = 200;

/** Stops PostgreSQL and releases the leader key. @returns the journal with which the switch begins */
export async function stopForSwitch(
  context: Context & Work,
  upgrade: Upgrade,
  before: Journal | null,
): Promise<Journal> {
  const { name, parts, postgres, store } = context;
  const { id, former, target, rollback } = upgrade;
  const links = upgrade.phase === 'switched' && upgrade.links?.includes(name) === true;
  if (before?.links) await removeLinkFiles(parts, before);
  if (links) await finishReplay(context);
  await context.endJob();
  const timeoutMs = timeoutsOf(parts).stallMs;
  const becomeStandby = await exists(join(parts.places.dataDir, 'PG_VERSION'));
  await postgres
    .stop('fast', { becomeStandby, timeoutMs })
    .catch(() => postgres.stop('immediate', { becomeStandby, timeoutMs }));
  await context.observe();
  const { leader } = await store.read();
  if (leader?.name === name && leader.leaseId !== null)
    await store.dropLeaderKey({ leaseId: leader.leaseId, modRevision: leader.modRevision });
  const dataDir = before?.id === id ? before.dataDir : await realDataDir(parts.places);
  const isSource = upgrade.source === name && upgrade.phase === 'stopping';
  if (isSource && !(await exists(disabledControl(versionFolder(dataDir, target.version)))))
    throw new Error(
      `the data of PostgreSQL ${target.version} are not in ${versionFolder(dataDir, target.version)}`,
    );
  const binDir = await findBinDir(parts, target.version, rollback ? undefined : upgrade.binDir);
  return {
    id,
    step: 'switching',
    dataDir,
    former: { ...former, binDir: presentBinDir(parts, former.version) },
    target: { ...target, binDir },
    isSource,
    links,
    layout: { ...(await parts.markers.read())?.layout, ...(await readLayout(parts)) },
  };
}

/** Can be repeated after a crash. */
export async function switchData(context: Context & Work, journal: Journal): Promise<void> {
  const { parts, nodeState } = context;
  const { dataDir, former, target, isSource, layout } = journal;
  const { stateDir } = parts.places;
  const before = readVersions(stateDir);
  await writeVersions(stateDir, {
    current: target.version,
    binDirs: {
      ...before?.binDirs,
      [former.version]: former.binDir,
      [target.version]: target.binDir,
    },
    formerSystems: [...new Set([...(before?.formerSystems ?? []), former.system])],
  });
  await moveAside(dataDir, former.version, parts.log);
  await disable(versionFolder(dataDir, former.version), parts.log);
  if (!isSource) await saveFilesForClone(journal, parts.log);
  await parts.markers.end();
  if (isSource) await install(context, journal);
  else if (Object.keys(layout).length > 0) await expectClone(parts, layout);
  await hideFromDebian(parts);
  await forgetFormerData(nodeState);
}

async function install(
  context: Context & Work,
  { dataDir, former, target, layout, converted }: Journal,
): Promise<void> {
  const { parts, settings } = context;
  const [from, to] = [
    versionFolder(dataDir, former.version),
    versionFolder(dataDir, target.version),
  ];
  if (converted && layout.pg_wal !== undefined)
    await takeOverWalDirectory(from, to, layout.pg_wal, parts.log);
  if (target.version < former.version) {
    await dropLogicalSlots(to, parts.log);
    await disableKeptSubscriptions(context, to, target);
  }
  await moveIntoPlace(dataDir, target.version, converted ? 'primary' : 'standby', parts.log);
  await parts.markers.setIncarnation(newIncarnation());
  if (converted) await forgetStandbys(parts.places.conf, settings());
}

/** See {@link UPGRADED_CONF}. */
async function hideFromDebian(parts: Parts): Promise<void> {
  const { configDir, conf } = parts.places;
  if (isDebianConfigDir(configDir) && basename(conf) === 'postgresql.conf')
    await renameIfThere(conf, join(configDir, UPGRADED_CONF), parts.log);
}

/**
 * The source of a rollback takes the leader key once the last leader cannot accept writes: it has released the key,
 * or its lease has expired and it cannot rely on failsafe mode (rule S1).
 */
export async function leadRollback(context: Context & Work): Promise<void> {
  const { parts, store, nodeState, settings, signal, onProgress } = context;
  while (!signal.aborted) {
    onProgress();
    const view = await store.read();
    const { upgrade, leader, history } = view;
    if (upgrade?.phase !== 'stopping') return;
    if (leader === null && !context.hasFailsafePromise()) {
      const { leaseId } = await store.grantLease(Math.ceil(settings().ttlMs / 1000));
      await nodeState.recordLease(leaseId);
      const switchedAt = parts.clock.wall().toISOString();
      const rows = (history ?? []).filter(({ timeline }) => timeline < (upgrade.timeline ?? 0));
      const record = { ...upgrade, phase: 'switched', switchedAt } as const;
      const timeline = nextTimeline(view, upgrade.timeline ?? 0);
      const election = { leaseId, history: rows, timeline, seen: view.timelines };
      const lost = settings().logicalSlots;
      if (await store.upgrade.switchBack(record, upgrade.modRevision, election, lost)) return;
    }
    await parts.clock.wait(POLL_MS, signal);
  }
}
