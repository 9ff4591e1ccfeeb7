/** Carries out this member's steps of an upgrade or a rollback. They continue without the command that began them. */

import { messageOf } from '../base/errors.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, Known, PostgresFacts } from '../core/model/model.ts';
import { STATISTICS_REBUILT, type Upgrade, type UpgradeRecord } from '../core/model/upgrade.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import { discardOwnFiles } from '../postgres/provision/own-files.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { sizeOf } from '../postgres/rewind/move-aside.ts';
import type { CheckRequest, UpgradeCheck } from '../protocol/upgrade.ts';
import { checkMember } from './checks.ts';
import type { Context } from './context.ts';
import {
  convertData,
  type Prepared,
  prepare,
  undoConversion,
  verifyShutdown,
} from './conversion.ts';
import { discardAll, obstacleToKeeping, removeScratch, versionFolder } from './directories.ts';
import { type Journal, readJournal, writeJournal } from './journal.ts';
import {
  cloneHold,
  type MemberFacts,
  type MemberStep,
  memberStep,
  runningRole,
} from './member-step.ts';
import type { Work } from './programs.ts';
import { rebuildIndexes } from './reindex.ts';
import { rebuildStatistics } from './statistics.ts';
import { leadRollback, stopForSwitch, switchData } from './switch.ts';

const RETRY_MS = 1000;

export class UpgradeMember {
  readonly #context: Context;
  readonly #closed: AbortSignal;
  readonly #failures: WarnOnce;
  #journal: Journal | null = null;
  /** The steps that run beside the HA loop. */
  readonly #running = new Set<MemberStep | 'check'>();
  /** A rollback must not move data into a folder that is being emptied. */
  #deleting: Promise<void> = Promise.resolve();
  /** Handed from the restart job to the HA loop. */
  #pending: ExclusiveWork | null = null;
  #error = 'the daemon of the primary was interrupted, or another member became the leader';

  /** @param closed undoes a conversion that is running */
  constructor(context: Context, closed: AbortSignal) {
    this.#closed = closed;
    this.#context = context;
    this.#failures = new WarnOnce((text) =>
      context.parts.log('error', text, { event: 'upgrade.failed' }),
    );
  }

  /** Before the first HA cycle. @throws Error the journal is damaged */
  async load(): Promise<void> {
    const { parts, holdClone } = this.#context;
    this.#journal = await readJournal(parts.places.stateDir);
    // The first decision must not start a clone before etcd has shown whose turn it is.
    if (this.#journal?.step === 'waiting' && !this.#journal.isSource)
      holdClone('a major upgrade is in progress');
  }

  /** In each HA cycle, before the decision. Starts what can run beside the loop, and returns what cannot. */
  see(cluster: Known<ClusterView>, postgres: PostgresFacts): ExclusiveWork | null {
    const pending = this.#pending;
    this.#pending = null;
    if (pending !== null || !cluster.known || this.#running.has('convert')) return pending;
    const { name, holdClone, settings } = this.#context;
    const { upgrade } = cluster.value;
    holdClone(cloneHold(name, this.#journal, upgrade));
    const step = memberStep({
      name,
      view: cluster.value,
      journal: this.#journal,
      ...dataFacts(postgres, settings().tags.nostream),
    });
    if (step === null) return null;
    const standsStill =
      ['undo', 'switch', 'lead'].includes(step) || this.#journal?.step === 'converting';
    if (standsStill) return (onProgress) => this.#exclusively(step, upgrade, onProgress);
    if (upgrade === undefined || this.#running.has(step)) return null;
    const done = this.#beside(step, upgrade);
    if (step === 'take-turn' || step === 'discard') this.#deleting = done;
    return null;
  }

  async check(request: CheckRequest): Promise<UpgradeCheck> {
    if (this.#running.has('check') || this.#running.has('convert'))
      return { problems: ['another check or upgrade is running'], kept: null, server: null };
    const { hasPoolers, hasBackups, hasUnarchivedWal, whyNoBackups } = this.#context;
    const facts = {
      journal: this.#journal,
      poolers: hasPoolers(),
      backups: hasBackups(),
      hasUnarchivedWal: hasUnarchivedWal(),
      whyNoBackups,
    };
    this.#running.add('check');
    return await checkMember({ ...this.#work(), ...facts }, request).finally(() =>
      this.#running.delete('check'),
    );
  }

  #work(onProgress: () => void = () => undefined): Work {
    return { parts: this.#context.parts, signal: this.#closed, onProgress };
  }

  /** Never rejects. A step that fails is tried again in the next cycle, and no HA decision is made until then. */
  async #exclusively(
    step: MemberStep,
    upgrade: Upgrade | undefined,
    onProgress: () => void,
  ): Promise<boolean> {
    const context = this.#context;
    await this.#deleting;
    try {
      if (step === 'fail') await this.#fail(upgrade);
      else if (step === 'undo') await this.#undo();
      else if (step === 'lead') await leadRollback(context, this.#closed, onProgress);
      else await this.#switch(upgrade);
      return step === 'switch' || step === 'lead';
    } catch (error) {
      this.#failures.warn(
        `the major upgrade cannot continue on this member (${step}): ${messageOf(error)}`,
      );
      await context.parts.clock.wait(RETRY_MS, this.#closed);
      // The transaction may have taken effect, and only a new daemon takes over the leader key.
      return step === 'lead';
    }
  }

  async #beside(step: MemberStep, upgrade: Upgrade): Promise<void> {
    const { parts, wakeLoop } = this.#context;
    this.#running.add(step);
    try {
      if (step === 'convert') await this.#convert(upgrade);
      else if (step === 'fail') await this.#fail(upgrade);
      else if (step === 'take-turn') await this.#takeTurn(upgrade);
      else if (step === 'discard') await this.#discard();
      else if (step === 'analyze') await this.#analyze(upgrade);
      else if (step === 'report-discarded') await this.#update(upgrade, () => ({ keeper: null }));
      else await this.#reportReady(upgrade);
    } catch (error) {
      if (!this.#closed.aborted)
        this.#failures.warn(`a step of the major upgrade failed (${step}): ${messageOf(error)}`);
      await parts.clock.wait(RETRY_MS, this.#closed);
    } finally {
      this.#running.delete(step);
      wakeLoop();
    }
  }

  /** Changes the record unless it has gone on to another phase or direction. @returns whether it did */
  async #update(seen: Upgrade, change: (now: Upgrade) => Partial<UpgradeRecord>): Promise<boolean> {
    const { store } = this.#context;
    for (;;) {
      const { upgrade } = await store.read();
      if (
        upgrade?.id !== seen.id ||
        upgrade.phase !== seen.phase ||
        upgrade.rollback !== seen.rollback
      )
        return false;
      if (await store.upgrade.replace({ ...upgrade, ...change(upgrade) }, upgrade.modRevision))
        return true;
    }
  }

  async #record(journal: Journal): Promise<void> {
    await writeJournal(this.#context.parts.places.stateDir, journal);
    this.#journal = journal;
  }

  async #fail(upgrade: Upgrade | undefined): Promise<void> {
    const { parts } = this.#context;
    const error = this.#error;
    if (upgrade === undefined || !(await this.#update(upgrade, () => ({ phase: 'failed', error }))))
      return;
    parts.log('error', `the major upgrade has failed: ${error}`, { event: 'upgrade.failed' });
  }

  /** Ends with the daemon's restart, or with the old version serving again. */
  async #convert(upgrade: Upgrade): Promise<void> {
    const { parts, restartPrimary } = this.#context;
    let seen = upgrade;
    try {
      const prepared = await prepare(this.#work(), upgrade);
      const target = { ...upgrade.target, system: prepared.journal.target.system };
      if (!(await this.#update(upgrade, () => ({ phase: 'converting', target })))) return;
      seen = { ...upgrade, phase: 'converting', target };
      let failure: unknown;
      const answer = await restartPrimary(() =>
        this.#inPlaceOfCycle((onProgress) =>
          this.#convertStopped(prepared, seen, onProgress),
        ).catch((error: unknown) => {
          failure = error;
        }),
      );
      throw failure ?? new Error(`the primary was not stopped: ${answer.why ?? answer.text}`);
    } catch (error) {
      this.#error = messageOf(error);
      await this.#fail(seen);
      await removeScratch(await realDataDir(parts.places));
    }
  }

  /** The daemon starts again if `work` succeeds. Only a failure lets the restart job go on, with the old version. */
  #inPlaceOfCycle(work: (onProgress: () => void) => Promise<void>): Promise<never> {
    return new Promise((_resolve, reject) => {
      this.#pending = (onProgress) =>
        work(onProgress).then(
          () => true,
          (error: unknown) => {
            reject(error);
            return false;
          },
        );
      this.#context.wakeLoop();
    });
  }

  /** Returns once the commit may have taken effect. @throws Error the old data are in place again */
  async #convertStopped(
    { conversion, journal, collations }: Prepared,
    upgrade: Upgrade,
    onProgress: () => void,
  ): Promise<void> {
    const { name, parts, store } = this.#context;
    const { timeline } = await verifyShutdown(this.#context, upgrade, conversion.inventory);
    parts.log('info', `running pg_upgrade to PostgreSQL ${upgrade.target.version}`, {
      event: 'upgrade.converting',
    });
    await this.#record(journal);
    let mayBeCommitted = false;
    try {
      await convertData({ ...conversion, onProgress }, timeline, collations);
      const { leader, upgrade: now } = await store.read();
      if (
        leader?.name !== name ||
        leader.leaseId === null ||
        now?.id !== upgrade.id ||
        now.phase !== 'converting'
      )
        throw new Error('this member lost the leader key, or the upgrade was cancelled');
      const record = {
        ...now,
        phase: 'switched',
        timeline,
        switchedAt: parts.clock.wall().toISOString(),
      } as const;
      mayBeCommitted = true;
      mayBeCommitted = await store.upgrade.switchAsLeader(record, now.modRevision, {
        ...leader,
        leaseId: leader.leaseId,
      });
      if (!mayBeCommitted)
        throw new Error('this member lost the leader key, or the upgrade was cancelled');
      await this.#switch(undefined);
    } catch (error) {
      if (
        !mayBeCommitted &&
        (await this.#undo().then(
          () => true,
          () => false,
        ))
      )
        throw error;
      // The next daemon finds the outcome in etcd and the journal.
      this.#failures.warn(`the major upgrade was interrupted: ${messageOf(error)}`);
    }
  }

  async #undo(): Promise<void> {
    const journal = this.#journal;
    if (journal === null) return;
    await undoConversion(this.#context, journal);
    await this.#record({ ...journal, step: 'done', target: journal.former });
    this.#context.parts.log(
      'warning',
      `the data of PostgreSQL ${journal.former.version} are in place again`,
    );
  }

  async #switch(upgrade: Upgrade | undefined): Promise<void> {
    const before = this.#journal;
    const hasBegun = before?.step === 'converting' || before?.step === 'switching';
    const journal = hasBegun
      ? before
      : upgrade && (await stopForSwitch(this.#context, upgrade, before));
    if (!journal) return;
    await this.#record({ ...journal, step: 'switching' });
    await switchData(this.#context, journal);
    await this.#record({ ...journal, step: 'waiting' });
    this.#context.parts.log(
      'info',
      `this member has changed to PostgreSQL ${journal.target.version}`,
      { event: 'upgrade.switched' },
    );
  }

  async #takeTurn(upgrade: Upgrade): Promise<void> {
    const journal = this.#journal;
    if (journal === null) return;
    if (upgrade.keeper !== this.#context.name || upgrade.phase === 'finished')
      return await this.#discard();
    const { dataDir, former, isSource } = journal;
    await discardAll(dataDir, former.version);
    const kept = versionFolder(dataDir, former.version);
    if (isSource || (await obstacleToKeeping(kept, await sizeOf(kept))) === null)
      await this.#record({ ...journal, step: 'keeping' });
    else await this.#update(upgrade, () => ({ keeperWaits: true }));
  }

  async #discard(): Promise<void> {
    const journal = this.#journal;
    if (journal === null) return;
    await discardAll(journal.dataDir, null);
    await this.#record({ ...journal, step: 'done' });
  }

  async #reportReady(upgrade: Upgrade): Promise<void> {
    const { name, parts } = this.#context;
    await discardOwnFiles(await realDataDir(parts.places));
    await this.#update(upgrade, ({ ready }) => ({ ready: [...new Set([...ready, name])] }));
  }

  async #analyze(upgrade: Upgrade): Promise<void> {
    const statistics = await rebuildStatistics(this.#work()).then(
      () => STATISTICS_REBUILT,
      messageOf,
    );
    const reindexing = await rebuildIndexes(this.#work());
    // After a change of the leader, the next one begins again.
    const { leader } = await this.#context.store.read();
    if (leader?.name === this.#context.name && !this.#closed.aborted)
      await this.#update(upgrade, () => ({ statistics, reindexing }));
  }
}

function dataFacts(
  { dataDirectory, control, interrupted, sql }: PostgresFacts,
  nostream: boolean,
): Pick<MemberFacts, 'system' | 'runs'> {
  const isEmpty =
    dataDirectory.kind === 'absent' || dataDirectory.kind === 'empty' || interrupted !== null;
  const system = isEmpty ? null : control.known ? control.value.systemIdentifier : undefined;
  return { system, runs: runningRole(sql, nostream) };
}
