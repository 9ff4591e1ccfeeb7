/** A major upgrade from top to bottom. member-step.ts has the table of its states, and decides which step is due. */

import { join } from 'node:path';
import { succeeds } from '../base/attempt.ts';
import { messageOf } from '../base/errors.ts';
import { exists } from '../base/files.ts';
import type { WarnOnce } from '../base/warn-once.ts';
import { STATISTICS_REBUILT, type Upgrade } from '../core/model/upgrade.ts';
import { discardOwnFiles } from '../postgres/provision/own-files.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { sizeOf } from '../postgres/reserve/room.ts';
import type { JournalFile } from '../replacement/journal.ts';
import { disabledControl } from '../replacement/logged-files.ts';
import { expectClone } from '../replacement/member-state.ts';
import type { Context } from './context.ts';
import {
  convertData,
  type Prepared,
  prepare,
  undoConversion,
  verifyShutdown,
} from './conversion.ts';
import { discardAll, obstacleToKeeping, removeScratch, versionFolder } from './directories.ts';
import type { Journal } from './journal.ts';
import { askLeader, buildByLinks, installLinked, removeLinkFiles } from './link.ts';
import type { Work } from './programs.ts';
import type { Records } from './records.ts';
import { rebuildIndexes } from './reindex.ts';
import { rebuildStatistics } from './statistics.ts';
import { leadRollback, stopForSwitch, switchData } from './switch.ts';

export interface StepContext extends Context, Work {
  readonly records: Records;
  readonly journalFile: JournalFile<Journal>;
  readonly failures: WarnOnce;
  /**
   * Stops the primary, and runs `work` in place of an HA cycle. After a success, the daemon starts again.
   * @throws Error the primary was not stopped, or `work` failed and the restart job has tried to start it again
   */
  readonly withPrimaryStopped: (work: (onProgress: () => void) => Promise<void>) => Promise<void>;
}

/** These run beside the HA loop, and beside each other. */
export const STEPS = {
  convert: upgradePrimary,
  'report-ready': reportReady,
  link: linkStandby,
  'end-links': endLinks,
  'take-turn': takeTurn,
  'check-room': checkRoom,
  analyze,
  discard: discardFormerData,
  'report-discarded': reportDiscarded,
  fail,
};

/** These run in place of an HA cycle, even if the record in etcd is gone. `fail` does so after a conversion has begun. */
export const EXCLUSIVE_STEPS = { switch: switchMember, lead: leadRollback, undo, fail };

const NOT_COMMITTED = 'this member lost the leader key, or the upgrade was cancelled';

/** 1. The primary creates the new cluster while it still serves, and then stops. */
async function upgradePrimary(context: StepContext, requested: Upgrade): Promise<void> {
  const { parts, records, withPrimaryStopped } = context;
  let upgrade = requested;
  try {
    const prepared = await prepare(context, requested);
    const target = { ...requested.target, system: prepared.journal.target.system };
    if (!(await records.update(requested, () => ({ phase: 'converting', target })))) return;
    upgrade = { ...requested, phase: 'converting', target };
    await withPrimaryStopped((onProgress) =>
      convertAndCommit({ ...context, onProgress }, prepared, upgrade),
    );
  } catch (error) {
    await records.fail(upgrade, messageOf(error));
    await removeScratch(await realDataDir(parts.places), parts.log);
  }
}

/**
 * 2. The stopped primary runs pg_upgrade, and commits the upgrade with one transaction in etcd.
 * @throws Error nothing is committed, and the old data are in place
 */
async function convertAndCommit(
  context: StepContext,
  { conversion, journal, changes }: Prepared,
  upgrade: Upgrade,
): Promise<void> {
  const { name, parts, store, journalFile, failures, onProgress } = context;
  const control = await verifyShutdown(context, upgrade, conversion.inventory);
  parts.log('info', `running pg_upgrade to PostgreSQL ${upgrade.target.version}`, {
    event: 'upgrade.converting',
  });
  await journalFile.write(journal);
  let mayBeCommitted = false;
  try {
    await convertData({ ...conversion, onProgress }, control, changes, upgrade);

    const { leader, upgrade: now } = await store.read();
    if (leader?.name !== name || leader.leaseId === null) throw new Error(NOT_COMMITTED);
    if (now?.id !== upgrade.id || now.phase !== 'converting') throw new Error(NOT_COMMITTED);
    const switchedAt = parts.clock.wall().toISOString();
    const record = { ...now, phase: 'switched', timeline: control.timeline, switchedAt } as const;
    const key = { ...leader, leaseId: leader.leaseId };
    const { logicalSlots } = context.settings();
    // A transaction that throws may still have taken effect.
    mayBeCommitted = true;
    mayBeCommitted = await store.upgrade.switchAsLeader(record, now.modRevision, key, logicalSlots);
    if (!mayBeCommitted) throw new Error(NOT_COMMITTED);

    await completeSwitch(context, journal);
  } catch (error) {
    if (!mayBeCommitted && (await succeeds(undo(context)))) throw error;
    // The next daemon finds the outcome in etcd and the journal.
    failures.warn(`the major upgrade was interrupted: ${messageOf(error)}`);
  }
}

/** 3. Every member stops and moves its former data aside. The source moves the target's data into place. */
async function switchMember(context: StepContext, upgrade: Upgrade | undefined): Promise<void> {
  const journal = context.journalFile.entry;
  if (journal?.step === 'converting' || journal?.step === 'switching')
    await completeSwitch(context, journal);
  else if (upgrade !== undefined)
    await completeSwitch(context, await stopForSwitch(context, upgrade, journal));
}

async function completeSwitch(context: StepContext, journal: Journal): Promise<void> {
  const { parts, journalFile } = context;
  await journalFile.write({ ...journal, step: 'switching' });
  await switchData(context, journal);
  await journalFile.write({ ...journal, step: 'waiting' });
  parts.log('info', `this member has changed to PostgreSQL ${journal.target.version}`, {
    event: 'upgrade.switched',
  });
}

/** 4. A member that runs on the target reports that, which gives the next member its turn. */
async function reportReady(context: StepContext, upgrade: Upgrade): Promise<void> {
  const { name, parts, records } = context;
  // A standby must not serve reads from indexes that the primary has yet to withdraw.
  await context.indexesWithdrawn();
  await discardOwnFiles(await realDataDir(parts.places), parts.log);
  await records.update(upgrade, ({ ready }) => ({ ready: [...new Set([...ready, name])] }));
}

/** 5. In its turn, a standby may build its data directory from hard links. Any doubt means a clone. */
async function linkStandby(context: StepContext, upgrade: Upgrade): Promise<void> {
  const { name, parts, records, journalFile, signal } = context;
  const journal = journalFile.entry;
  // The observation may be older than the last attempt's rename.
  if (journal === null || (await exists(join(journal.dataDir, 'PG_VERSION')))) return;
  await removeLinkFiles(parts, journal);
  const ask = await askLeader(context);
  const why = await buildByLinks(context, journal, ask).then(() => null, messageOf);
  signal.throwIfAborted();
  if (why === null) return await installLinked(parts, journal);
  parts.log('warning', `this member is cloned instead of upgraded by hard links: ${why}`);
  await removeLinkFiles(parts, journal);
  if (Object.keys(journal.layout).length > 0) await expectClone(parts, journal.layout);
  await records.update(upgrade, ({ links, notLinked }) => ({
    links: links?.filter((one) => one !== name),
    notLinked: { ...notLinked, [name]: why },
  }));
  await journalFile.write({ ...journal, links: false });
}

/** The source deletes its files for the standbys that link. */
async function endLinks({ parts, journalFile }: StepContext): Promise<void> {
  const journal = journalFile.entry;
  if (journal === null) return;
  await removeLinkFiles(parts, journal);
  await journalFile.write({ ...journal, links: false });
}

/** Then a member deletes its former data unless it is the keeper. The HA loop clones a standby that has not linked. */
export async function takeTurn(context: StepContext, upgrade: Upgrade): Promise<void> {
  const { name, parts, records, journalFile } = context;
  const journal = journalFile.entry;
  if (journal === null) return;
  if (upgrade.keeper !== name || upgrade.phase === 'finished')
    return await discardFormerData(context);
  const { dataDir, former, isSource } = journal;
  await discardAll(dataDir, former.version, parts.log);
  const kept = versionFolder(dataDir, former.version);
  // Its data directory was empty at the switch, so the record must not promise a rollback.
  if (!(await exists(disabledControl(kept)))) await reportDiscarded(context, upgrade);
  else if (isSource || (await obstacleToKeeping(kept, await sizeOf(kept), parts.places)) === null)
    await journalFile.write({ ...journal, step: 'keeping' });
  else await records.update(upgrade, () => ({ keeperWaits: true }));
}

/** A keeper gets its turn again once its disk has room. */
async function checkRoom(context: StepContext, upgrade: Upgrade): Promise<void> {
  const { parts, records, journalFile } = context;
  if (journalFile.entry === null) return;
  const kept = versionFolder(journalFile.entry.dataDir, journalFile.entry.former.version);
  if ((await obstacleToKeeping(kept, await sizeOf(kept), parts.places)) === null)
    await records.update(upgrade, () => ({ keeperWaits: false }));
}

/** 6. The primary rebuilds the statistics, and the indexes whose collation or functions have changed. */
async function analyze(context: StepContext, upgrade: Upgrade): Promise<void> {
  const { name, store, records, signal } = context;
  // ANALYZE would wait for the locks of that rebuild.
  const rebuiltFirst = await context.indexesWithdrawn();
  const statistics = await rebuildStatistics(context).then(() => STATISTICS_REBUILT, messageOf);
  const versions = { from: upgrade.former.version, to: upgrade.target.version };
  const done = await rebuildIndexes(context, versions);
  const reindexing = { ...done, rebuilt: rebuiltFirst + done.rebuilt };
  // After a change of the leader, the next one begins again.
  const { leader } = await store.read();
  if (leader?.name === name && !signal.aborted)
    await records.update(upgrade, () => ({ statistics, reindexing }));
}

/** 7. After `tenurectl upgrade --finish`, the keeper deletes its former data too. */
async function discardFormerData({ parts, journalFile }: StepContext): Promise<void> {
  const journal = journalFile.entry;
  if (journal === null) return;
  await discardAll(journal.dataDir, null, parts.log);
  await journalFile.write({ ...journal, step: 'done' });
}

/** 8. The keeper reports that no former data are left. */
async function reportDiscarded({ records }: StepContext, upgrade: Upgrade): Promise<void> {
  await records.update(upgrade, () => ({ keeper: null }));
}

/** The source gives up an upgrade that it cannot begin or continue. */
async function fail({ records }: StepContext, upgrade: Upgrade | undefined): Promise<void> {
  if (upgrade !== undefined) await records.fail(upgrade);
}

/** If step 2 ends without a commit, the primary returns to its old data. */
async function undo(context: StepContext): Promise<void> {
  const { parts, journalFile } = context;
  const journal = journalFile.entry;
  if (journal === null) return;
  await undoConversion(context, journal);
  await journalFile.write({ ...journal, step: 'done', target: journal.former });
  parts.log('warning', `the data of PostgreSQL ${journal.former.version} are in place again`);
}
