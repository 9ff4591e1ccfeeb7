/** Runs the steps of steps.ts beside the HA loop or in place of a cycle. They continue without the command. */

import { messageOf } from '../base/errors.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, Known, PostgresFacts } from '../core/model/model.ts';
import type { Upgrade } from '../core/model/upgrade.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import type { CheckRequest, UpgradeCheck } from '../protocol/upgrade.ts';
import { checkMember } from './checks.ts';
import type { Context } from './context.ts';
import {
  cloneHold,
  type MemberFacts,
  type MemberStep,
  memberStep,
  ROOM_CHECK_MS,
  runningRole,
} from './member-step.ts';
import { Records } from './records.ts';
import {
  analyze,
  checkRoom,
  discardFormerData,
  reportDiscarded,
  reportReady,
  type StepContext,
  switchMember,
  takeTurn,
  undo,
  upgradePrimary,
} from './steps.ts';
import { leadRollback } from './switch.ts';

const RETRY_MS = 1000;

export class UpgradeMember {
  readonly #context: StepContext;
  /** The steps that run beside the HA loop. */
  readonly #running = new Set<MemberStep | 'check'>();
  /** A rollback must not move data into a folder that is being emptied. */
  #deleting: Promise<void> = Promise.resolve();
  /** Handed from the restart job to the HA loop. */
  #pending: ExclusiveWork | null = null;
  #nextRoomCheck = 0;

  /** @param closed undoes a conversion that is running */
  constructor(context: Context, closed: AbortSignal) {
    this.#context = {
      ...context,
      signal: closed,
      onProgress: () => undefined,
      records: new Records(context),
      failures: new WarnOnce((text) =>
        context.parts.log('error', text, { event: 'upgrade.failed' }),
      ),
      withPrimaryStopped: (work) => this.#withPrimaryStopped(work),
    };
  }

  /** Before the first HA cycle. @throws Error the journal is damaged */
  async load(): Promise<void> {
    const { records, holdClone } = this.#context;
    await records.loadJournal();
    // The first decision must not start a clone before etcd has shown whose turn it is.
    if (records.journal?.step === 'waiting' && !records.journal.isSource)
      holdClone('a major upgrade is in progress');
  }

  /** In each HA cycle, before the decision. Starts what can run beside the loop, and returns what cannot. */
  see(cluster: Known<ClusterView>, postgres: PostgresFacts): ExclusiveWork | null {
    const pending = this.#pending;
    this.#pending = null;
    if (pending !== null || !cluster.known || this.#running.has('convert')) return pending;
    const { name, holdClone, settings, records, parts } = this.#context;
    const { upgrade } = cluster.value;
    holdClone(cloneHold(name, records.journal, upgrade));
    const step = memberStep({
      name,
      view: cluster.value,
      journal: records.journal,
      isRoomCheckDue: parts.clock.now() >= this.#nextRoomCheck,
      ...dataFacts(postgres, settings().tags.nostream),
    });
    if (step === null) return null;
    const standsStill =
      ['undo', 'switch', 'lead'].includes(step) || records.journal?.step === 'converting';
    if (standsStill) return (onProgress) => this.#exclusively(step, upgrade, onProgress);
    if (upgrade === undefined || this.#running.has(step)) return null;
    const done = this.#beside(step, upgrade);
    if (step === 'take-turn' || step === 'discard') this.#deleting = done;
    return null;
  }

  async check(request: CheckRequest): Promise<UpgradeCheck> {
    if (this.#running.has('check') || this.#running.has('convert'))
      return { problems: ['another check or upgrade is running'], kept: null, server: null };
    const { parts, signal, onProgress, records } = this.#context;
    const { hasPoolers, hasBackups, hasUnarchivedWal, whyNoBackups } = this.#context;
    const facts = {
      journal: records.journal,
      poolers: hasPoolers(),
      backups: hasBackups(),
      hasUnarchivedWal: hasUnarchivedWal(),
      whyNoBackups,
    };
    this.#running.add('check');
    return await checkMember({ parts, signal, onProgress, ...facts }, request).finally(() =>
      this.#running.delete('check'),
    );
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
      if (step === 'switch') await switchMember(context, upgrade);
      else if (step === 'lead') await leadRollback(context, context.signal, onProgress);
      else if (step === 'undo') await undo(context);
      else if (step === 'fail' && upgrade !== undefined) await context.records.fail(upgrade);
      return step === 'switch' || step === 'lead';
    } catch (error) {
      context.failures.warn(
        `the major upgrade cannot continue on this member (${step}): ${messageOf(error)}`,
      );
      await context.parts.clock.wait(RETRY_MS, context.signal);
      // The transaction may have taken effect, and only a new daemon takes over the leader key.
      return step === 'lead';
    }
  }

  async #beside(step: MemberStep, upgrade: Upgrade): Promise<void> {
    const context = this.#context;
    const { parts, wakeLoop } = context;
    this.#running.add(step);
    try {
      if (step === 'convert') await upgradePrimary(context, upgrade);
      else if (step === 'report-ready') await reportReady(context, upgrade);
      else if (step === 'take-turn') await takeTurn(context, upgrade);
      else if (step === 'check-room') await checkRoom(context, upgrade);
      else if (step === 'analyze') await analyze(context, upgrade);
      else if (step === 'discard') await discardFormerData(context);
      else if (step === 'report-discarded') await reportDiscarded(context, upgrade);
      else if (step === 'fail') await context.records.fail(upgrade);
    } catch (error) {
      if (!context.signal.aborted)
        context.failures.warn(`a step of the major upgrade failed (${step}): ${messageOf(error)}`);
      await parts.clock.wait(RETRY_MS, context.signal);
    } finally {
      this.#nextRoomCheck = parts.clock.now() + ROOM_CHECK_MS;
      this.#running.delete(step);
      wakeLoop();
    }
  }

  async #withPrimaryStopped(work: (onProgress: () => void) => Promise<void>): Promise<void> {
    let outcome: Promise<void> | undefined;
    const answer = await this.#context.stopPrimary(() => {
      const succeeded = Promise.withResolvers<boolean>();
      // After a success, the restart job leaves PostgreSQL stopped and the HA loop ends.
      this.#pending = (onProgress) => {
        outcome = work(onProgress);
        outcome.then(
          () => succeeded.resolve(true),
          () => succeeded.resolve(false),
        );
        return succeeded.promise;
      };
      this.#context.wakeLoop();
      return succeeded.promise;
    });
    if (outcome === undefined)
      throw new Error(`the primary was not stopped: ${answer.why ?? answer.text}`);
    await outcome;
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
