/** Carries out this member's steps of a restore in place, one at a time. They continue without the command. */
import { messageOf } from '../base/errors.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, Known, PostgresFacts } from '../core/model/model.ts';
import {
  ifSourceIsLost,
  openSwitch,
  type RestoreRequest,
  whyWaiting,
} from '../core/model/restore.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { recoveryTimeline } from '../postgres/wal/controlfile.ts';
import type { RestoreCheck, RestoreCheckRequest } from '../protocol/restore.ts';
import { ROOM_CHECK_MS, runningRole } from '../upgrade/member-step.ts';
import { allowsClone, checkMember } from './checks.ts';
import { switchAtOnce, switchPrimary, switchWithoutLeader } from './commit.ts';
import type { Context } from './context.ts';
import { discardCopy, restoreCopy, servePreview } from './copy.ts';
import { Folders } from './folders.ts';
import { type Journal, readJournal, writeJournal } from './journal.ts';
import {
  incomingFolder,
  isRequestStep,
  keptFolder,
  lastSwitch,
  type MemberFacts,
  type MemberStep,
  memberStep,
  RESTORED,
  unneededFolders,
  whyWithdrawn,
} from './member-step.ts';
import { prepareKept, prepareRestored } from './prepare.ts';
import { giveUp, updateRequest, updateSwitch, type Work } from './record.ts';
import { replaceData, stopForReplacement } from './replace-data.ts';

const RETRY_MS = 1000;

/** A step that runs beside the HA loop. It is aborted when another one is due. */
interface Running {
  readonly step: MemberStep;
  readonly requestId: string | undefined;
  readonly stop: AbortController;
  readonly done: Promise<void>;
}

export class RestoreMember {
  readonly #context: Context;
  /** Its signal ends with the daemon. */
  readonly #daemon: Work;
  readonly #folders: Folders;
  readonly #failures: WarnOnce;
  #journal: Journal | null;
  /** Listed after each step, so that an HA cycle needs no disk. */
  #names: readonly string[] = [];
  #running: Running | null = null;
  /** The restart job could not stop the primary for this request. */
  #switchesAtOnce: string | null = null;
  #nextRoomCheck = 0;

  private constructor(daemon: Work, folders: Folders, journal: Journal | null) {
    this.#context = daemon.context;
    this.#daemon = daemon;
    this.#folders = folders;
    this.#journal = journal;
    this.#failures = new WarnOnce((text) =>
      daemon.context.parts.log('error', text, { event: 'restore.failed' }),
    );
  }

  /** @throws Error the journal is damaged */
  static async load(context: Context, closed: AbortSignal): Promise<RestoreMember> {
    const { places, log } = context.parts;
    const journal = await readJournal(places.stateDir);
    const folders = new Folders(journal?.dataDir ?? (await realDataDir(places)), log);
    const member = new RestoreMember({ context, signal: closed }, folders, journal);
    member.#names = await folders.names();
    member.#restrictClone(undefined);
    return member;
  }

  /** In each HA cycle, before the decision. Starts what can run beside the loop, and returns what cannot. */
  see(cluster: Known<ClusterView>, postgres: PostgresFacts): ExclusiveWork | null {
    if (!cluster.known) return null;
    const facts = this.#facts(cluster.value, postgres);
    const [step, request] = [memberStep(facts), facts.view.restore?.request];
    this.#restrictClone(facts.view);
    const running = this.#running;
    if (running?.step !== step || running.requestId !== request?.id) running?.stop.abort();
    if (step === 'replace-data') return () => this.#exclusively(step, this.#replaceData(facts));
    if (step === null || running !== null || this.#daemon.signal.aborted) return null;
    const isPlain = facts.runs === 'primary' && this.#switchesAtOnce !== request?.id;
    if (step === 'switch' && request !== undefined && !isPlain)
      return (onProgress) => {
        this.#switchesAtOnce = null;
        const done = switchAtOnce(this.#daemon, request, onProgress);
        return this.#exclusively(
          step,
          done.then(() => false),
        );
      };
    const stop = new AbortController();
    const done = this.#beside(step, facts, AbortSignal.any([stop.signal, this.#daemon.signal]));
    this.#running = { step, requestId: request?.id, stop, done };
    return null;
  }

  /** Never rejects: a check that fails is a problem. */
  check(request: RestoreCheckRequest): Promise<RestoreCheck> {
    return checkMember(this.#daemon, this.#folders, request).catch((error: unknown) => ({
      problems: [messageOf(error)],
    }));
  }

  #facts(view: ClusterView, postgres: PostgresFacts): MemberFacts {
    const { name, settings, holdsLeaderKey } = this.#context;
    return {
      name,
      view,
      step: this.#journal?.step ?? null,
      data: dataOf(postgres),
      runs: runningRole(postgres.sql, settings().tags.nostream),
      holdsLeaderKey: holdsLeaderKey(),
      folders: this.#names,
      isRoomCheckDue: this.#context.parts.clock.now() >= this.#nextRoomCheck,
    };
  }

  /** The repository's newest backup may be of the abandoned history, so the clone is made from a server. */
  #restrictClone(view: ClusterView | undefined): void {
    const { name, holdClone, requireBasebackup } = this.#context;
    const open = openSwitch(view?.restore);
    const remedy = open ? `; ${ifSourceIsLost(open)}` : '';
    const why =
      whyWaiting(view?.restore, name) ?? `waiting for the primary of a restore in place${remedy}`;
    holdClone(this.#journal?.step === 'waiting' ? why : null);
    requireBasebackup(this.#journal !== null || open !== undefined);
  }

  async #record(journal: Journal | null): Promise<void> {
    await writeJournal(this.#context.parts.places.stateDir, journal);
    this.#journal = journal;
  }

  async #failed(step: MemberStep, error: unknown, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    this.#failures.seeOnly(`a step of the restore in place failed (${step}): ${messageOf(error)}`);
    await this.#context.parts.clock.wait(RETRY_MS, signal);
  }

  /** A step that fails is tried again in the next cycle, and no HA decision is made until then. */
  #exclusively(step: MemberStep, restarts: Promise<boolean>): Promise<boolean> {
    return restarts.catch(async (error: unknown) => {
      await this.#failed(step, error, this.#daemon.signal);
      return false;
    });
  }

  /** @returns whether the daemon must start again, so that it remembers nothing of the former data */
  async #replaceData(facts: MemberFacts): Promise<boolean> {
    const { name, store, awaitPoolers } = this.#context;
    const [last, { leader }] = [lastSwitch(facts.view), facts.view];
    // A switch touches no folder, and may be waiting for the HA loop.
    if (this.#running?.step !== 'switch') await this.#running?.done;
    try {
      if (last !== undefined && facts.step !== 'leaving' && facts.step !== 'installing') {
        const incoming = incomingFolder({ ...facts, folders: await this.#folders.names() });
        await this.#record(await stopForReplacement(this.#daemon, this.#folders, last, incoming));
      }
      if (this.#journal !== null)
        await replaceData(this.#daemon, this.#folders, this.#journal, (next) => this.#record(next));
    } catch (error) {
      // A source that cannot install its data would keep the key, and so prevent the rollback.
      if (leader?.name === name && leader.leaseId !== null && facts.runs !== 'primary')
        await store.dropLeaderKey({ leaseId: leader.leaseId, modRevision: leader.modRevision });
      throw error;
    }
    if (last?.source !== name) await awaitPoolers();
    return true;
  }

  /** Never rejects. */
  async #beside(step: MemberStep, seen: MemberFacts, signal: AbortSignal): Promise<void> {
    const work = { context: this.#context, signal };
    try {
      // The cycle's view may be older than the last step's write (rule S3).
      const facts = { ...seen, view: await this.#context.store.read() };
      const request = facts.view.restore?.request;
      if (memberStep(facts) !== step || request?.id !== seen.view.restore?.request?.id) return;
      if (!isRequestStep(step)) await this.#cleanUp(step, work, facts);
      else if (request !== undefined)
        await this.#advance(step, work, facts.view, request).catch(async (error: unknown) => {
          if (step !== 'preview') return await giveUp(work, request, messageOf(error));
          await updateRequest(work, request, { psql: undefined, progress: messageOf(error) });
          throw error;
        });
    } catch (error) {
      await this.#failed(step, error, signal);
    } finally {
      this.#names = await this.#folders.names().catch(() => this.#names);
      this.#nextRoomCheck = this.#context.parts.clock.now() + ROOM_CHECK_MS;
      this.#running = null;
      this.#context.wakeLoop();
    }
  }

  async #advance(
    step: MemberStep,
    work: Work,
    view: ClusterView,
    request: RestoreRequest,
  ): Promise<void> {
    const [folders, last, { point }] = [this.#folders, lastSwitch(view), request];
    if (step === 'withdraw') await giveUp(work, request, whyWithdrawn(view, request) ?? '');
    else if (step === 'switch-without-leader') await switchWithoutLeader(work, request);
    else if (step === 'switch')
      this.#switchesAtOnce = (await switchPrimary(work, this.#daemon, request)) ? null : request.id;
    else if (step === 'preview') await servePreview(work, folders, request);
    else if (point === null) {
      if (last === undefined) throw new Error('there is no restore to roll back');
      await prepareKept(work, folders, request, last);
    } else if (step === 'restore') await restoreCopy(work, folders, request, point);
    else await prepareRestored(work, folders, request);
  }

  async #cleanUp(step: MemberStep, work: Work, facts: MemberFacts): Promise<void> {
    const last = lastSwitch(facts.view);
    const others = (names: readonly string[]): string[] =>
      names.filter((one) => one !== facts.name);
    if (step === 'allow-clone') await this.#allowClone(work, facts);
    else if (step === 'check-room') {
      const kept = keptFolder(facts);
      if (kept === undefined || (await allowsClone(this.#folders, kept)))
        await updateSwitch(work, last, ({ waiting }) => ({ waiting: others(waiting) }));
    } else if (step === 'discard') await this.#discard(work, facts);
    else if (step === 'report-served') await updateSwitch(work, last, () => ({ served: true }));
    else if (step === 'report-discarded')
      await updateSwitch(work, last, ({ keepers }) => ({ keepers: others(keepers) }));
    else {
      if (last?.waiting.includes(facts.name))
        await updateSwitch(work, last, ({ waiting }) => ({ waiting: others(waiting) }));
      await this.#record(null);
    }
  }

  async #discard(work: Work, facts: MemberFacts): Promise<void> {
    for (const name of unneededFolders(facts))
      await (name === RESTORED ? discardCopy(work, this.#folders) : this.#folders.discard(name));
  }

  async #allowClone(work: Work, facts: MemberFacts): Promise<void> {
    const kept = keptFolder(facts);
    const fits = await Promise.all(facts.folders.map((name) => allowsClone(this.#folders, name)));
    if (fits.includes(false)) await this.#discard(work, facts);
    if (kept !== undefined && !(await allowsClone(this.#folders, kept)))
      await updateSwitch(work, lastSwitch(facts.view), ({ waiting }) => ({
        waiting: [...waiting, facts.name],
      }));
    else await this.#record(this.#journal && { ...this.#journal, step: 'cloning' });
  }
}

function dataOf({ interrupted, control, sql }: PostgresFacts): MemberFacts['data'] {
  if (interrupted !== null) return null;
  if (control.known)
    return { system: control.value.systemIdentifier, timeline: recoveryTimeline(control.value) };
  if (!sql.known || sql.value.timeline === null) return null;
  return { system: sql.value.systemIdentifier, timeline: sql.value.timeline };
}
