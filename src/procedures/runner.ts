/** Runs a maintenance procedure: observe, take the next step, record it in etcd, act. */

import { messageOf } from '../base/errors.ts';
import type { ClusterView } from '../core/model/model.ts';
import { procedureLine } from '../core/model/procedure.ts';
import { releaseRefusals } from '../core/model/release.ts';
import { Claim, readWhenIdle, Superseded } from './claim.ts';
import { CtlError } from './errors.ts';
import { causesOf, observeMembers } from './members.ts';
import type { ProcedureDefinition, ProcedureOptions, Step } from './procedure.ts';
import { awaitRoleChange } from './role-change.ts';
import type { Session } from './session.ts';
import { type Ending, followSteps } from './step-loop.ts';

type Content = Parameters<Claim['record']>[0];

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
  // The signal still terminates the process at once, because a procedure survives that at any step.
  const interrupted = (): void => {
    terminal.warn(`Interrupted. To continue, run: ${definition.command}`);
    process.kill(process.pid, 'SIGINT');
    // Process 1 of a container ignores the signal.
    process.exit(130);
  };
  process.once('SIGINT', interrupted);
  try {
    await new Run(session, definition, options, view, start).run();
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
  session: Session,
  definition: ProcedureDefinition<Facts, State, Action>,
  { dryRun, force, timeout }: ProcedureOptions,
  view: ClusterView,
): Promise<State> {
  const { terminal } = session;
  const [refusal] = releaseRefusals(view.members);
  if (refusal !== undefined) throw new CtlError(`${refusal}. Nothing was changed.`);
  const facts = await definition.observe(view);
  let plan = await definition.plan(facts);
  const changes = definition.roleChanges?.(facts) ?? [];
  if (plan.problems.length > 0 && changes.length > 0) {
    terminal.say(`Waiting: ${changes.join('; ')}`);
    await awaitRoleChange(session, timeout * 1000);
    plan = await definition.plan(await definition.observe(await session.store.read()));
  }
  const { state, lines, problems } = plan;
  if (problems.length > 1) for (const problem of problems) terminal.warn(`  - ${problem}`);
  if (problems.length > 0) {
    const cause = problems.length > 1 ? `${problems.length} problems found` : problems[0];
    throw new CtlError(`${cause}. Nothing was changed.`);
  }
  for (const line of lines) terminal.say(line);
  const { title, question, asksForName, keepsOtherRecord } = definition;
  if (view.procedure !== undefined && view.procedure.title !== title && !keepsOtherRecord)
    terminal.warn(`Warning: this replaces the record "${procedureLine(view.procedure)}"`);
  if (dryRun) terminal.say('Dry run, nothing was changed.');
  if (dryRun || force || question === null) return state;
  if (asksForName) await confirmName(session, question);
  else if (!(await terminal.confirm(question))) throw new CtlError('Aborted. Nothing was changed.');
  return state;
}

/** @throws CtlError the operator did not type the cluster's name */
export async function confirmName(
  { terminal, scope }: Pick<Session, 'terminal' | 'scope'>,
  question: string,
): Promise<void> {
  if ((await terminal.ask(`${question} Type the cluster's name to confirm`)).trim() !== scope)
    throw new CtlError(`Aborted: the cluster's name is ${scope}. Nothing was changed.`);
}

class Run<Facts, State, Action> {
  readonly #session: Session;
  readonly #definition: ProcedureDefinition<Facts, State, Action>;
  readonly #timeoutSeconds: number;
  readonly #claim: Claim;
  readonly #startedAt: string;
  /** The record of another, unfinished procedure, which this run leaves as it is. */
  readonly #kept: Content | null = null;
  #state: State;
  #members: Content['members'];
  #withoutReads: string | undefined;

  constructor(
    session: Session,
    definition: ProcedureDefinition<Facts, State, Action>,
    { timeout }: ProcedureOptions,
    view: ClusterView,
    { startedAt, state }: Start<State>,
  ) {
    this.#session = session;
    this.#definition = definition;
    this.#timeoutSeconds = timeout;
    this.#claim = new Claim(session, view);
    if (definition.keepsOtherRecord && view.procedure && view.procedure.kind !== definition.kind) {
      const { modRevision: _revision, heartbeat: _heartbeat, ...record } = view.procedure;
      this.#kept = { ...record, withoutReads: undefined };
    }
    this.#startedAt = startedAt;
    this.#state = state;
  }

  async run(): Promise<void> {
    await this.#claim.record(this.#content('starting'));
    const last = await this.#steps().catch(
      (error: unknown): Ending => ({
        kind: 'stop',
        why: messageOf(error),
        ...(error instanceof Superseded && { abandoned: true }),
      }),
    );
    if (last.kind === 'done') {
      await this.#claim.release(this.#kept);
      this.#session.terminal.say(`Success: ${last.why}`);
      return;
    }
    this.#withoutReads = undefined;
    const { why } = last;
    const ended = last.kind === 'stop' && last.abandoned === true;
    // The cause matters more than a failure to record it.
    await this.#claim.release(ended ? this.#kept : this.#content(why)).catch(() => undefined);
    throw new CtlError(ended ? why : `${why}. To continue, run: ${this.#definition.command}`);
  }

  async #steps(): Promise<Ending> {
    const { clock, store, terminal } = this.#session;
    const [definition, timeout] = [this.#definition, this.#timeoutSeconds];
    const ending = await followSteps<Facts, State, Action>(
      {
        observe: async () => {
          const view = await store.read();
          this.#claim.verify(view);
          return await definition.observe(view);
        },
        next: (facts) => {
          this.#members = definition.membersDone?.(facts, this.#state);
          return definition.next(facts, this.#state);
        },
        record: (step) => this.#record(step),
        act: (action) => definition.act(action),
      },
      { clock, timeout, show: (why) => terminal.say(why) },
    );
    if (ending.kind !== 'stalled') return ending;
    return { ...ending, why: `no progress for ${timeout} s: ${ending.why}${await this.#causes()}` };
  }

  async #causes(): Promise<string> {
    const session = this.#session;
    const causes = await session.store
      .read()
      .then((view) => observeMembers(session, view))
      .then(causesOf, () => []);
    return causes.length > 0 ? ` (${causes.join('; ')})` : '';
  }

  async #record(step: Exclude<Step<State, Action>, { kind: 'done' }>): Promise<void> {
    const state = step.state ?? this.#state;
    if (step.kind !== 'stop') {
      const content = { ...this.#content(step.why), state, withoutReads: step.withoutReads };
      await this.#claim.record(this.#kept ?? content, step.kind === 'act');
    }
    [this.#state, this.#withoutReads] = [state, step.withoutReads];
  }

  #content(progress: string): Content {
    if (this.#kept !== null) return this.#kept;
    const { kind, title, command } = this.#definition;
    const [startedAt, state, withoutReads] = [this.#startedAt, this.#state, this.#withoutReads];
    return {
      kind,
      title,
      command,
      startedAt,
      progress,
      members: this.#members,
      state,
      withoutReads,
    };
  }
}
