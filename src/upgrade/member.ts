/** Runs the steps of steps.ts beside the HA loop or in place of a cycle. They continue without the command. */

import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, Known, PostgresFacts } from '../core/model/model.ts';
import type { Upgrade } from '../core/model/upgrade.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import type { CheckRequest, UpgradeCheck } from '../protocol/upgrade.ts';
import { Driver } from '../replacement/driver.ts';
import { type JournalFile, openJournal } from '../replacement/journal.ts';
import { checkMember } from './checks.ts';
import type { Context } from './context.ts';
import { type Journal, journalSchema } from './journal.ts';
import { cloneHold, type MemberFacts, type MemberStep, memberStep } from './member-step.ts';
import { Records } from './records.ts';
import { EXCLUSIVE_STEPS, STEPS, type StepContext } from './steps.ts';

export class UpgradeMember {
  readonly #context: StepContext;
  readonly #driver: Driver<MemberStep>;
  /** Handed from the restart job to the HA loop. */
  #pending: ExclusiveWork | null = null;
  #isChecking = false;

  constructor(context: Context, journalFile: JournalFile<Journal>) {
    this.#context = {
      ...context,
      signal: context.closed,
      onProgress: () => undefined,
      records: new Records(context),
      journalFile,
      failures: new WarnOnce((text) =>
        context.parts.log('error', text, { event: 'upgrade.failed' }),
      ),
      withPrimaryStopped: (work) => this.#withPrimaryStopped(work),
    };
    this.#driver = new Driver(context, (step, why) =>
      this.#context.failures.warn(
        this.#driver.running.has(step)
          ? `a step of the major upgrade failed (${step}): ${why}`
          : `the major upgrade cannot continue on this member (${step}): ${why}`,
      ),
    );
  }

  /** Before the first HA cycle. @throws Error the journal is damaged */
  static async load(context: Context, journalPath: string): Promise<UpgradeMember> {
    const file = await openJournal(journalPath, journalSchema, 'docs/guide/major-upgrade.md');
    // The first decision must not start a clone before etcd has shown whose turn it is.
    if (file.entry?.step === 'waiting' && !file.entry.isSource)
      context.holdClone('a major upgrade is in progress', file.entry.links);
    return new UpgradeMember(context, file);
  }

  /** In each HA cycle, before the decision. Starts what can run beside the loop, and returns what cannot. */
  see(cluster: Known<ClusterView>, postgres: PostgresFacts): ExclusiveWork | null {
    const pending = this.#pending;
    this.#pending = null;
    if (pending !== null || !cluster.known || this.#driver.running.has('convert')) return pending;
    const { name, holdClone, journalFile } = this.#context;
    const { upgrade } = cluster.value;
    const journal = journalFile.entry;
    holdClone(cloneHold(name, journal, upgrade), journal?.links);
    const facts = this.#driver.facts(cluster.value, postgres);
    const step = memberStep({ ...facts, journal, system: systemOf(postgres) });
    const failsConversion = step === 'fail' && journal?.step === 'converting';
    if (step === 'undo' || step === 'switch' || step === 'lead' || failsConversion)
      return this.#exclusively(step, upgrade);
    if (step !== null && upgrade !== undefined && !this.#driver.running.has(step))
      this.#driver.start(step, (signal) => STEPS[step]({ ...this.#context, signal }, upgrade));
    return null;
  }

  async check(request: CheckRequest): Promise<UpgradeCheck> {
    if (this.#isChecking || this.#driver.running.has('convert'))
      return { problems: ['another check or upgrade is running'], kept: null, server: null };
    this.#isChecking = true;
    return await checkMember(this.#context, request).finally(() => {
      this.#isChecking = false;
    });
  }

  /** A step that fails is tried again in the next cycle, and no HA decision is made until then. */
  #exclusively(step: keyof typeof EXCLUSIVE_STEPS, upgrade: Upgrade | undefined): ExclusiveWork {
    return async (onProgress) => {
      // A rollback must not move data into a folder that is being filled or emptied.
      this.#driver.running.get('link')?.stop.abort();
      for (const other of ['link', 'end-links', 'take-turn', 'discard'] as const)
        await this.#driver.running.get(other)?.done;
      const work = EXCLUSIVE_STEPS[step]({ ...this.#context, onProgress }, upgrade);
      const succeeded = await this.#driver.succeeds(step, work);
      // A failed transaction of `lead` may have taken effect, and only a new daemon takes over the leader key.
      return step === 'lead' || (step === 'switch' && succeeded);
    };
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

function systemOf({ dataDirectory, control, interrupted }: PostgresFacts): MemberFacts['system'] {
  const isEmpty =
    dataDirectory.kind === 'absent' || dataDirectory.kind === 'empty' || interrupted !== null;
  if (isEmpty) return { known: true, value: null };
  return control.known ? { known: true, value: control.value.systemIdentifier } : control;
}
