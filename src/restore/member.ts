/** Carries out this member's steps of a restore in place, one at a time. They continue without the command. */
import { messageOf } from '../base/errors.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { ClusterView, Known, PostgresFacts } from '../core/model/model.ts';
import { ifSourceIsLost, openSwitch, whyWaiting } from '../core/model/restore.ts';
import type { ExclusiveWork } from '../ha/loop.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { recoveryTimeline } from '../postgres/wal/controlfile.ts';
import type { RestoreCheck, RestoreCheckRequest } from '../protocol/restore.ts';
import { Driver } from '../replacement/driver.ts';
import { openJournal } from '../replacement/journal.ts';
import { checkMember } from './checks.ts';
import { switchAtOnce } from './commit.ts';
import type { Context } from './context.ts';
import { Folders } from './folders.ts';
import { journalSchema } from './journal.ts';
import {
  awaitedRewind,
  incomingFolder,
  lastSwitch,
  type MemberFacts,
  type MemberStep,
  memberStep,
} from './member-step.ts';
import type { Work } from './record.ts';
import { replaceData, stopForReplacement } from './replace-data.ts';
import { rewindAbandoned } from './rewind.ts';
import { STEPS } from './steps.ts';

/**
 * How long a clone waits for other members' rewinds. It counts from the daemon's start, because the daemon restarts
 * after every switch.
 */
const REWINDS_FIRST_MS = 60_000;

export class RestoreMember {
  readonly #context: Context;
  /** Its signal ends with the daemon. */
  readonly #daemon: Work;
  readonly #driver: Driver<MemberStep>;
  readonly #defersUntil: number;
  /** The names of the folders. They are listed after each step, so that an HA cycle does not have to read the disk. */
  #names: readonly string[] = [];
  /** The request for which the running step was started. */
  #requestId: string | undefined;
  /**
   * The id of a request for which the restart job could not stop the primary. It is committed by `switchAtOnce`
   * instead.
   */
  #switchesAtOnce: string | null = null;

  private constructor(daemon: Work) {
    this.#context = daemon.context;
    this.#daemon = daemon;
    this.#defersUntil = daemon.context.parts.clock.now() + REWINDS_FIRST_MS;
    const failures = new WarnOnce((text) =>
      daemon.context.parts.log('error', text, { event: 'restore.failed' }),
    );
    this.#driver = new Driver(daemon.context, (step, why) =>
      failures.seeOnly(`a step of the restore in place failed (${step}): ${why}`),
    );
  }

  /** @throws Error the journal is damaged */
  static async load(context: Context, journalPath: string): Promise<RestoreMember> {
    const { places, log } = context.parts;
    const journalFile = await openJournal(journalPath, journalSchema, 'docs/design/state-files.md');
    const folders = new Folders(journalFile.entry?.dataDir ?? (await realDataDir(places)), log);
    const member = new RestoreMember({ context, signal: context.closed, folders, journalFile });
    member.#names = await folders.names();
    member.#restrictClone(undefined);
    context.beforeClone((progress, signal) =>
      rewindAbandoned({ ...member.#daemon, signal }, progress),
    );
    return member;
  }

  /**
   * Called in each HA cycle, before the decision. It starts a step that can run beside the loop, and returns one that
   * must run instead of the cycle.
   */
  see(cluster: Known<ClusterView>, postgres: PostgresFacts): ExclusiveWork | null {
    if (!cluster.known) return null;
    const { closed } = this.#context;
    const facts = this.#facts(cluster.value, postgres);
    const [step, request] = [memberStep(facts), facts.view.restore?.request];
    this.#restrictClone(facts);
    for (const [running, { stop }] of this.#driver.running)
      if (running !== step || this.#requestId !== request?.id) stop.abort();
    // No HA decision is made until this has succeeded.
    if (step === 'replace-data')
      return (onProgress) =>
        this.#driver.succeeds(step, this.#replaceData(facts, onProgress), closed);
    if (step === null || this.#driver.running.size > 0 || closed.aborted) return null;
    const isPlain = facts.runs === 'primary' && this.#switchesAtOnce !== request?.id;
    if (step === 'switch' && request !== undefined && !isPlain)
      return async (onProgress) => {
        this.#switchesAtOnce = null;
        await this.#driver.succeeds(step, switchAtOnce(this.#daemon, request, onProgress), closed);
        return false;
      };
    this.#requestId = request?.id;
    this.#driver.start(step, (signal) => this.#beside(step, facts, signal));
    return null;
  }

  /** Never rejects: a check that fails is a problem. */
  check(request: RestoreCheckRequest): Promise<RestoreCheck> {
    return checkMember(this.#daemon, request).catch((error: unknown) => ({
      problems: [messageOf(error)],
    }));
  }

  #facts(view: ClusterView, postgres: PostgresFacts): MemberFacts {
    const { entry } = this.#daemon.journalFile;
    return {
      ...this.#driver.facts(view, postgres),
      step: entry?.step ?? null,
      rewinding: entry?.rewind && entry.aside,
      defersToRewinds: this.#context.parts.clock.now() < this.#defersUntil,
      data: dataOf(postgres),
      holdsLeaderKey: this.#context.holdsLeaderKey(),
      folders: this.#names,
    };
  }

  /** The repository's newest backup may be of the abandoned history, so the clone is made from a server. */
  #restrictClone(facts: MemberFacts | undefined): void {
    const { name, holdClone, requireBasebackup } = this.#context;
    const [restore, rewound] = [facts?.view.restore, facts && awaitedRewind(facts)];
    const open = openSwitch(restore);
    const remedy = open ? `; ${ifSourceIsLost(open)}` : '';
    const awaited = rewound
      ? `the rewind of ${rewound}`
      : `the primary of a restore in place${remedy}`;
    const why = whyWaiting(restore, name) ?? `waiting for ${awaited}`;
    holdClone(this.#daemon.journalFile.entry?.step === 'waiting' ? why : null);
    requireBasebackup(this.#daemon.journalFile.entry !== null || open !== undefined);
  }

  /** After a success the daemon starts again, so that it remembers nothing of the former data. */
  async #replaceData(facts: MemberFacts, onProgress: () => void): Promise<void> {
    const { folders, journalFile } = this.#daemon;
    const { name, store, awaitPoolers } = this.#context;
    const [last, { leader }] = [lastSwitch(facts.view), facts.view];
    // A switch touches no folder, and may be waiting for the HA loop.
    for (const [step, { done }] of this.#driver.running) if (step !== 'switch') await done;
    try {
      if (last !== undefined && facts.step !== 'leaving' && facts.step !== 'installing') {
        const incoming = incomingFolder({ ...facts, folders: await folders.names() });
        await journalFile.write(await stopForReplacement(this.#daemon, last, incoming, onProgress));
      }
      if (journalFile.entry !== null) await replaceData(this.#daemon, journalFile.entry);
    } catch (error) {
      // A source that cannot install its data gives up the leader key, because holding it would prevent the rollback.
      if (leader?.name === name && leader.leaseId !== null && facts.runs !== 'primary')
        await store.dropLeaderKey({ leaseId: leader.leaseId, modRevision: leader.modRevision });
      throw error;
    }
    if (last?.source !== name) await awaitPoolers();
  }

  async #beside(step: keyof typeof STEPS, seen: MemberFacts, signal: AbortSignal): Promise<void> {
    const setSwitchesAtOnce = (id: string | null): void => {
      this.#switchesAtOnce = id;
    };
    try {
      // The cycle's view may be older than the last step's write (rule S3).
      const facts = { ...seen, view: await this.#context.store.read() };
      if (memberStep(facts) === step && facts.view.restore?.request?.id === this.#requestId)
        await STEPS[step]({ ...this.#daemon, signal, facts, setSwitchesAtOnce });
    } finally {
      this.#names = await this.#daemon.folders.names().catch(() => this.#names);
    }
  }
}

function dataOf({ interrupted, control, sql }: PostgresFacts): MemberFacts['data'] {
  const holds = (system: string, timeline: number): MemberFacts['data'] => ({
    known: true,
    value: { system, timeline },
  });
  if (interrupted !== null) return { known: true, value: null };
  if (control.known) return holds(control.value.systemIdentifier, recoveryTimeline(control.value));
  if (!sql.known || sql.value.timeline === null) return control;
  return holds(sql.value.systemIdentifier, sql.value.timeline);
}
