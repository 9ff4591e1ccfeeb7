/** The leader's part: keeps the state in line with the repository, and applies {@link plan}. */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../base/errors.ts';
import { RESTART_PENDING } from './archiver.ts';
import type { AttemptContext } from './attempt.ts';
import type { Inspection } from './local-work.ts';
import { PHASE_WAITING, type PlanFacts, plan } from './plan.ts';
import {
  afterUpgrade,
  initialState,
  KIND_NAMES,
  resultKey,
  type State,
  shortened,
} from './state.ts';

const INSPECT_MS = 10 * 60_000;
const INSPECT_AFTER_PROBLEM_MS = 15_000;
const INSPECT_AFTER_OUTPUT_MS = 5000;

export type LeaderFacts = Omit<PlanFacts, 'now' | 'silentMs' | 'id'>;

/** One for each term as the leader, and a new one after each reload. */
export class Coordinator {
  readonly #context: AttemptContext;
  readonly #signal: AbortSignal;
  readonly #leads: () => boolean;
  #inspectedAt = Number.NEGATIVE_INFINITY;
  #inspectedFor: string | undefined;
  #archiveOutputAt: number | undefined;
  #heard = { beat: '', at: 0 };

  constructor(context: AttemptContext, signal: AbortSignal, leads: () => boolean) {
    this.#context = context;
    this.#signal = signal;
    this.#leads = leads;
  }

  /** Makes at most one change. @param takeTurn false while the other repository's job must end first */
  async step(state: State | null, facts: LeaderFacts, takeTurn: () => boolean): Promise<void> {
    if (state === null || this.#shouldInspect(state) || (await this.#archiverComplained(state)))
      return await this.#inspect(state);
    const { clock, key, log } = this.#context;
    const attempt = state.job?.attempt;
    const beat = `${attempt?.id} ${attempt?.beat}`;
    if (beat !== this.#heard.beat) this.#heard = { beat, at: clock.now() };
    const silentMs = clock.now() - this.#heard.at;
    const next = plan(state, { ...facts, silentMs, now: clock.wall().getTime(), id: randomUUID() });
    if (next === state || (next.job?.attempt && !takeTurn())) return;
    const written = await key.update((current) =>
      isDeepStrictEqual(current, state) ? next : current,
    );
    if (written !== next || state.job === null || next.job !== null) return;
    const { kind, label } = state.job;
    log('error', `${KIND_NAMES[kind]} failed: ${next.results[resultKey(kind, label)]?.text}`, {
      event: 'backup.failed',
    });
  }

  #shouldInspect({ job, problem }: State): boolean {
    // An operator who has just repaired the repository must not be refused for the old problem.
    if (job !== null) return job.attempt === null && job.id !== this.#inspectedFor;
    const interval = problem === null ? INSPECT_MS : INSPECT_AFTER_PROBLEM_MS;
    return this.#context.clock.now() - this.#inspectedAt >= interval;
  }

  async #archiverComplained({ job, problem }: State): Promise<boolean> {
    const { clock, work } = this.#context;
    if (problem !== null || (job?.attempt && job.attempt.phase !== PHASE_WAITING)) return false;
    if (clock.now() - this.#inspectedAt < INSPECT_AFTER_OUTPUT_MS) return false;
    return (await work.archiveOutputAt?.()) !== this.#archiveOutputAt;
  }

  async #inspect(before: State | null): Promise<void> {
    const { clock, key, work, log } = this.#context;
    const warn = (text: string): void => log('warning', text);
    this.#archiveOutputAt = await work.archiveOutputAt?.();
    const {
      problem = null,
      upgradeId,
      ...facts
    } = await work
      .inspect({ clock, signal: this.#signal, progress: () => undefined, warn }, before)
      .catch((error: unknown): Inspection => ({ problem: messageOf(error) }));
    const found = { ...facts, problem: problem && shortened(problem) };
    // A primary that has begun to stop fails the inspection, which says nothing about the backups.
    if (this.#signal.aborted || (problem !== null && !this.#leads())) return;
    let isOutdated = false;
    await key.update((state) => {
      const next = { ...afterUpgrade(state, upgradeId, clock.wall().getTime()), ...found };
      // The state has the true time of a backup that a wrong clock has dated in the repository.
      for (const mark of ['newest', 'newestFull'] as const)
        if (next[mark]?.label === state[mark]?.label) next[mark] = state[mark];
      // A backup that was refused for a problem which is now solved must not delay the next one.
      if (found.problem === null && state.results.backup?.text === state.problem)
        next.results = { ...next.results, backup: undefined };
      // A backup that ended meanwhile may be missing from the listing.
      isOutdated = state.results.backup?.id !== before?.results.backup?.id;
      return isOutdated || isDeepStrictEqual(next, state) ? state : next;
    }, initialState(clock.wall().getTime()));
    const { retentionWarning } = found;
    if (retentionWarning && retentionWarning !== before?.retentionWarning) warn(retentionWarning);
    if (found.problem !== null && found.problem !== before?.problem) {
      if (found.problem === RESTART_PENDING)
        log('info', `backups will start later: ${found.problem}`);
      else log('error', `backups cannot run: ${found.problem}`, { event: 'backup.failed' });
    }
    if (isOutdated) return;
    this.#inspectedAt = clock.now();
    this.#inspectedFor = before?.job?.id;
  }
}
