/** Runs a maintenance procedure: observe, take the next step, record it in etcd, act. */

import { messageOf } from '../../base/errors.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { procedureLine } from '../../core/model/procedure.ts';
import { JobFailures } from '../job-failures.ts';
import { CtlError, type Session } from '../session.ts';
import { Claim, readWhenIdle, Superseded } from './claim.ts';
import { causesOf, observeMembers } from './members.ts';
import type { ProcedureDefinition, ProcedureOptions, Step } from './procedure.ts';

const POLL_MS = 250;
/** How many recent steps are remembered, so that a return to one of them is not taken for progress. */
const REMEMBERED_STEPS = 8;

/** Starts the procedure, or continues it if it is recorded. @throws CtlError with the cause, and how to continue */
export async function runProcedure<Facts, State, Action>(
  session: Session,
  definition: ProcedureDefinition<Facts, State, Action>,
  options: ProcedureOptions,
): Promise<void> {
  const { terminal, clock } = session;
  const view = await readWhenIdle(session);
  const recorded = recordedRun(view, definition);
  if (recorded !== null && definition.warnings !== undefined)
    for (const line of await definition.observe(view).then(definition.warnings, () => []))
      terminal.say(line);
  if (recorded !== null && options.dryRun) {
    const step = definition.next(await definition.observe(view), recorded.state);
    terminal.say(`Dry run, nothing was changed. ${definition.title} continues with: ${step.why}`);
    return;
  }
  if (recorded !== null) terminal.say(`${definition.title}: continuing`);
  const start = recorded ?? {
    startedAt: clock.wall().toISOString(),
    state: await approve(session, definition, options, view),
  };
  if (options.dryRun) return;
  // The signal still ends the process at once, because a procedure survives that at any step.
  const interrupted = (): void => {
    terminal.warn(`Interrupted. To continue, run: ${definition.command}`);
    process.kill(process.pid, 'SIGINT');
    // Process 1 of a container ignores the signal.
    process.exit(130);
  };
  process.once('SIGINT', interrupted);
  try {
    await new Run(session, definition, options, new Claim(session, view), start).run();
  } finally {
    process.off('SIGINT', interrupted);
  }
}

/** Deletes the record of an unfinished procedure. @returns whether there was one of this kind */
export async function cancelProcedure(session: Session, kind: string): Promise<boolean> {
  const view = await readWhenIdle(session);
  if (view.procedure?.kind !== kind) return false;
  await new Claim(session, view).release(null);
  return true;
}

/** Deletes the record of a procedure also while it runs, which ends its command. @returns whether there was one */
export async function interruptProcedure({ store }: Session, title: string): Promise<boolean> {
  for (;;) {
    const { procedure } = await store.read();
    if (procedure?.title !== title) return false;
    const write = { modRevision: procedure.modRevision, record: null, running: false };
    if ((await store.writeProcedure(write)) !== null) return true;
  }
}

interface Start<State> {
  readonly startedAt: string;
  readonly state: State;
}

function recordedRun<Facts, State, Action>(
  { procedure }: ClusterView,
  { kind, title, stateSchema }: ProcedureDefinition<Facts, State, Action>,
): Start<State> | null {
  if (procedure?.kind !== kind || procedure.title !== title || stateSchema === null) return null;
  const parsed = stateSchema.safeParse(procedure.state);
  if (parsed.success) return { startedAt: procedure.startedAt, state: parsed.data };
  throw new CtlError(`${title} was begun by another release of tenurectl; continue it with that`);
}

/** Shows the plan and asks. @returns the first state */
async function approve<Facts, State, Action>(
  { terminal }: Session,
  definition: ProcedureDefinition<Facts, State, Action>,
  { dryRun, force }: ProcedureOptions,
  view: ClusterView,
): Promise<State> {
  const { state, lines, problems } = await definition.plan(await definition.observe(view));
  if (problems.length > 1) for (const problem of problems) terminal.warn(`  - ${problem}`);
  if (problems.length > 0) {
    const cause = problems.length > 1 ? `${problems.length} problems found` : problems[0];
    throw new CtlError(`${cause}. Nothing was changed.`);
  }
  for (const line of lines) terminal.say(line);
  if (view.procedure !== undefined && view.procedure.title !== definition.title)
    terminal.warn(`Warning: this replaces the record "${procedureLine(view.procedure)}"`);
  if (dryRun) terminal.say('Dry run, nothing was changed.');
  else if (!force && definition.question !== null && !(await terminal.confirm(definition.question)))
    throw new CtlError('Aborted. Nothing was changed.');
  return state;
}

class Run<Facts, State, Action> {
  readonly #session: Session;
  readonly #definition: ProcedureDefinition<Facts, State, Action>;
  readonly #timeoutSeconds: number;
  readonly #claim: Claim;
  readonly #startedAt: string;
  #state: State;
  #withoutReads: string | undefined;

  constructor(
    session: Session,
    definition: ProcedureDefinition<Facts, State, Action>,
    { timeout }: ProcedureOptions,
    claim: Claim,
    { startedAt, state }: Start<State>,
  ) {
    this.#session = session;
    this.#definition = definition;
    this.#timeoutSeconds = timeout;
    this.#claim = claim;
    this.#startedAt = startedAt;
    this.#state = state;
  }

  async run(): Promise<void> {
    await this.#claim.record(this.#content('starting'));
    const last = await this.#steps().catch(
      (error: unknown): Step<State, Action> => ({
        kind: 'stop',
        why: messageOf(error),
        ...(error instanceof Superseded && { abandoned: true }),
      }),
    );
    if (last.kind === 'done') {
      await this.#claim.release(null);
      this.#session.terminal.say(`Success: ${last.why}`);
      return;
    }
    this.#withoutReads = undefined;
    const { why } = last;
    const ended = last.kind === 'stop' && last.abandoned === true;
    // The cause matters more than a failure to record it.
    await this.#claim.release(ended ? null : this.#content(why)).catch(() => undefined);
    throw new CtlError(ended ? why : `${why}. To continue, run: ${this.#definition.command}`);
  }

  /** @returns the step that ends the procedure */
  async #steps(): Promise<Step<State, Action>> {
    const { clock, terminal } = this.#session;
    let [shown, since] = ['', clock.now()];
    let recent: string[] = [];
    const failures = new JobFailures();
    for (;;) {
      const step = await this.#next();
      if (step.kind === 'done' || step.kind === 'stop') return step;
      if (step.why !== shown) terminal.say(step.why);
      shown = step.why;
      const position = JSON.stringify([step.why, step.kind === 'wait' && step.advance]);
      const repeated = position === recent.at(-1);
      // A wait begins anew after each new action.
      if (step.kind === 'act' && !repeated) recent = [];
      if (!recent.includes(position)) {
        recent = [...recent, position].slice(-REMEMBERED_STEPS);
        since = clock.now();
      } else if (clock.now() - since >= this.#timeoutSeconds * 1000)
        return {
          kind: 'stop',
          why: `no progress for ${this.#timeoutSeconds} s: ${step.why}${await this.#causes()}`,
        };
      const failing = step.kind === 'wait' ? failures.note(step.failure, clock.now()) : null;
      if (failing !== null) return { kind: 'stop', why: failing };
      if (step.kind === 'act') await this.#definition.act(step.action);
      // The next step follows an action at once, unless that action has had no effect yet.
      if (step.kind === 'wait' || repeated) await clock.wait(POLL_MS);
    }
  }

  async #causes(): Promise<string> {
    const session = this.#session;
    const causes = await session.store
      .read()
      .then((view) => observeMembers(session, view))
      .then(causesOf, () => []);
    return causes.length > 0 ? ` (${causes.join('; ')})` : '';
  }

  /** Decides and records the next step. While etcd or the members do not answer, that is a wait. */
  async #next(): Promise<Step<State, Action>> {
    try {
      const view = await this.#session.store.read();
      this.#claim.verify(view);
      const step = this.#definition.next(await this.#definition.observe(view), this.#state);
      if (step.kind === 'done') return step;
      const state = step.state ?? this.#state;
      if (step.kind !== 'stop') {
        const content = { ...this.#content(step.why), state, withoutReads: step.withoutReads };
        await this.#claim.record(content, step.kind === 'act');
      }
      [this.#state, this.#withoutReads] = [state, step.withoutReads];
      return step;
    } catch (error) {
      if (error instanceof Superseded) throw error;
      return { kind: 'wait', why: `Waiting for the cluster to answer: ${messageOf(error)}` };
    }
  }

  #content(progress: string): Parameters<Claim['record']>[0] {
    const { kind, title, command } = this.#definition;
    const [startedAt, state, withoutReads] = [this.#startedAt, this.#state, this.#withoutReads];
    return { kind, title, command, startedAt, progress, state, withoutReads };
  }
}
