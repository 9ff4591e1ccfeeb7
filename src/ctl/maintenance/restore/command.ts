/**
 * `tenurectl backup restore --in-place`. The preview and the switch are two procedures, so that the operator can take
 * any time between them. The record in etcd says what is to be continued.
 */
import { randomUUID } from 'node:crypto';
import { parseTarget, targetText } from '../../../backup/target.ts';
import type { ClusterView } from '../../../core/model/model.ts';
import {
  commandFor,
  isConfirmed,
  openSwitch,
  pendingRequest,
  RESTORE_COMMAND,
  type RestorePoint,
  type RestoreRequest,
  type RestoreSwitch,
} from '../../../core/model/restore.ts';
import { parseInstant } from '../../../core/model/schedule.ts';
import { readWhenIdle } from '../../../procedures/claim.ts';
import { CtlError } from '../../../procedures/errors.ts';
import { roleChanges } from '../../../procedures/role-change.ts';
import { cancelProcedure, runProcedure } from '../../../procedures/runner.ts';
import type { Session } from '../../../procedures/session.ts';
import {
  type RestoreCheck,
  type RestoreCheckRequest,
  restoreCheckSchema,
} from '../../../protocol/restore.ts';
import { askMembers, writeRecord } from '../member-checks.ts';
import { type Facts, observe } from '../upgrade/facts.ts';
import type { InPlaceOptions } from './arguments.ts';
import {
  cancelStep,
  finishStep,
  followSwitch,
  previewStep,
  type RestoreStep,
  switchStep,
  type Write,
} from './next-step.ts';
import {
  type Checks,
  clusterProblems,
  planFinish,
  planPreview,
  planRollback,
  planSwitch,
  type RestorePlan,
  refusal,
} from './plan.ts';

const KIND = 'restore';
/**
 * `--force` switches to an existing preview only if its relative time, or the end of the archive, has moved less than
 * this.
 */
const PREVIEW_DRIFT_MS = 3_600_000;

interface Call {
  readonly session: Session;
  readonly options: InPlaceOptions;
  /** The cluster as it was read at the start of the command. */
  readonly view: ClusterView;
}

interface Stage {
  readonly command: string;
  /** The operator confirms by typing the cluster's name. */
  readonly question?: string;
  plan(facts: Facts): RestorePlan | Promise<RestorePlan>;
  next(facts: Facts): RestoreStep;
}

export async function restoreInPlace(session: Session, options: InPlaceOptions): Promise<void> {
  // The target is parsed first, because a relative time counts from the moment at which the command was typed.
  const point = pointOf(options);
  const call = { session, options, view: await readWhenIdle(session) };
  if (options.cancel) await cancel(call);
  else if (options.rollback) await rollBack(call);
  else if (options.finish) await finish(call);
  else await restore(call, point);
}

function pointOf(options: InPlaceOptions): RestorePoint | null {
  const { time, lsn, end, backup, member } = options;
  if ((time ?? lsn ?? end ?? backup ?? member) === undefined) return null;
  const target = parseTarget(options);
  const given = JSON.stringify({ time, lsn, end, backup });
  return { target, backup, given, text: targetText(target) };
}

async function restore(call: Call, point: RestorePoint | null): Promise<void> {
  const { session, options, view } = call;
  const pending = pendingRequest(view.restore);
  const last = openSwitch(view.restore);
  // A command without a target continues whatever is open.
  const isSame = (other: RestoreRequest | RestoreSwitch): boolean =>
    point === null ||
    (other.point?.given === point.given && (options.member ?? other.source) === other.source);
  if (pending && isSame(pending) && isConfirmed(pending)) return await follow(call, pending);
  // If the same relative time now means a moment after the last switch, the operator wants a new restore.
  const isLater =
    point?.target.kind === 'time' && point.target.epochMs > Date.parse(last?.at ?? '');
  if (!pending && last && isSame(last) && (!isLater || view.procedure?.kind === KIND)) {
    // An interrupted command would have left its procedure's record. Without one, the restore has ended and this is a
    // repetition.
    if (point !== null && last.served && view.procedure === undefined)
      throw new CtlError(
        `the cluster was already restored to ${last.point?.text} at ${last.at}, and has what was committed since; to restore again, first run ${RESTORE_COMMAND} --finish. Nothing was changed.`,
      );
    return await follow(call, last);
  }
  const continued = pending && isSame(pending) ? pending : undefined;
  const id = continued?.id ?? randomUUID();
  if (continued === undefined) await startPreview(call, id, point);
  else {
    if (options.force) refuseOldPreview(continued, point, session.clock.wall().getTime());
    if (!options.dryRun) await follow(call, continued);
  }
  // The dry run of a new restore has shown the plan of the switch already, together with that of the preview.
  const endsHere = options.dryRun ? continued === undefined : options.preview;
  if (!endsHere) await switchTo(call, id);
}

async function switchTo(call: Call, id: string): Promise<void> {
  const { session, options } = call;
  await runRequest(call, {
    command: RESTORE_COMMAND,
    question: 'Switch to the restored data, and lose these transactions?',
    plan: async (facts) => {
      const request = pendingRequest(facts.view.restore);
      if (request?.id !== id) return refusal('another command has changed the restore');
      const checks = await check(session, facts, { copy: request.phase === 'preview' });
      // Each confirmation has its own id, so that one that the daemons withdraw is never written again.
      return planSwitch(facts, checks, { ...request, id: randomUUID() }, options.clone);
    },
    next: (facts, planned, found) => switchStep(facts, planned, found.restore),
  });
}

/**
 * With `--force`, nobody reads the plan before the switch. The preview may be left from an earlier incident, and would
 * then lose far more than the operator means to.
 */
function refuseOldPreview(
  { phase, source, point, lastTransaction = '' }: RestoreRequest,
  wanted: RestorePoint | null,
  now: number,
): void {
  if (phase !== 'preview' || point === null || wanted === null) return;
  const refuse = (what: string): never => {
    throw new CtlError(
      `${source} has a preview of ${what}; switch to that preview with ${RESTORE_COMMAND}, or delete it with --cancel`,
    );
  };
  const old = point.target;
  const { target } = wanted;
  const end = parseInstant(lastTransaction);
  if (
    old.kind === 'time' &&
    target.kind === 'time' &&
    target.epochMs - old.epochMs > PREVIEW_DRIFT_MS
  )
    refuse(`${point.text}, but this --time now means ${wanted.text}`);
  if (target.kind === 'end' && end.kind === 'instant' && now - end.epochMs > PREVIEW_DRIFT_MS)
    refuse(`${lastTransaction}, but the archive may have grown since`);
}

async function startPreview(call: Call, id: string, point: RestorePoint | null): Promise<void> {
  const { session, options, view } = call;
  if (point === null) {
    const error = view.restore?.request?.error;
    const state = error ? `the last restore failed (${error})` : 'there is no restore to continue';
    throw new CtlError(`${state}; give --time, --lsn or --end`);
  }
  await runRequest(call, {
    command: RESTORE_COMMAND,
    plan: async (facts) => {
      const problems = [...clusterProblems(facts)];
      if (problems.length > 0) return refusal(...problems);
      session.terminal.say('Checking the members and the repository');
      const checks = await check(session, facts, { target: point.target, backup: point.backup });
      const { member, dryRun, clone } = options;
      return planPreview(facts, checks, { id, point, member, dryRun, clone });
    },
    next: (facts, planned, found) =>
      previewStep(facts, planned, found.restore?.request?.id, options),
  });
}

async function rollBack(call: Call): Promise<void> {
  const { session, view } = call;
  const [pending, last] = [pendingRequest(view.restore), openSwitch(view.restore)];
  if (last === undefined)
    throw new CtlError(
      pending
        ? `the cluster has not switched to the restored data; to stop the restore, run ${RESTORE_COMMAND} --cancel`
        : 'there is no restore to roll back; after --finish, restore to a time just before the switch',
    );
  if (pending !== undefined || last.point === null) return await follow(call, pending ?? last);
  await runRequest(call, {
    command: commandFor({ point: null }),
    question: 'Roll back, and lose these transactions?',
    plan: async (facts) => {
      const checks = await check(session, facts, { keptBefore: last.timeline });
      return planRollback(facts, checks, last, randomUUID());
    },
    next: (facts, planned) => switchStep(facts, planned, view.restore),
  });
}

async function finish(call: Call): Promise<void> {
  const { restore: record, procedure } = call.view;
  const last = record?.last;
  const isOver = last?.finished && last.keepers.length === 0 && procedure?.kind !== KIND;
  if (last === undefined || isOver) throw new CtlError('there is no restore to finish');
  await run(call, {
    command: `${RESTORE_COMMAND} --finish`,
    ...(!last.finished && { question: 'Delete the abandoned data?' }),
    plan: (facts) => (last.finished ? saying('Continuing the finish') : planFinish(facts, last)),
    next: (facts) => finishStep(facts, last.id),
  });
}

async function cancel(call: Call): Promise<void> {
  const request = call.view.restore?.request;
  if (request === undefined) {
    if (!call.options.dryRun && !openSwitch(call.view.restore))
      await cancelProcedure(call.session, KIND);
    const remedy = openSwitch(call.view.restore) ? '; use --rollback or --finish' : '';
    throw new CtlError(`no restore is waiting for its switch${remedy}`);
  }
  await run(call, {
    command: `${RESTORE_COMMAND} --cancel`,
    plan: () => saying(`This cancels ${nameOf(request)}.`),
    next: (facts) => cancelStep(facts, request),
  });
}

/** Follows what an earlier command has requested. */
function follow(call: Call, change: RestoreRequest | RestoreSwitch): Promise<void> {
  return run(call, {
    command: commandFor(change),
    plan: () => saying(`Continuing ${nameOf(change)}`),
    next: (facts) => {
      if (!('phase' in change)) return followSwitch(facts, change);
      return isConfirmed(change)
        ? switchStep(facts, change, call.view.restore)
        : previewStep(facts, change, change.id, call.options);
    },
  });
}

const saying = (line: string): RestorePlan => ({ lines: [line], problems: [] });

const nameOf = ({ point }: Pick<RestoreRequest, 'point'>): string =>
  point === null ? 'the rollback' : `the restore to ${point.text}`;

/** The leader is asked first, because it archives the WAL that the others look for. */
async function check(session: Session, facts: Facts, body: RestoreCheckRequest): Promise<Checks> {
  const ask = (leads: boolean): Promise<Checks> =>
    askMembers<RestoreCheck>(
      session,
      facts.members.filter((one) => one.error === null && (one === facts.leader) === leads),
      {
        path: 'api/db/restore/check',
        body,
        schema: restoreCheckSchema(),
        remedy: 'change it to Tenure first',
        failed: (problem) => ({ problems: [problem] }),
      },
    );
  return new Map([...(await ask(true)), ...(await ask(false))]);
}

interface RequestStage extends Omit<Stage, 'next'> {
  /** @param found the view from which `planned` was made */
  next(facts: Facts, planned: RestoreRequest, found: ClusterView): RestoreStep;
}

/** Runs a stage whose plan makes a request. */
function runRequest(call: Call, stage: RequestStage): Promise<void> {
  let next: Stage['next'] = () => ({ kind: 'stop', why: 'there is no plan', abandoned: true });
  const plan = async (found: Facts): Promise<RestorePlan> => {
    const { request, ...shown } = await stage.plan(found);
    if (request !== undefined) next = (facts) => stage.next(facts, request, found.view);
    return shown;
  };
  return run(call, { ...stage, plan, next: (facts) => next(facts) });
}

function run({ session, options }: Call, { command, question, plan, next }: Stage): Promise<void> {
  return runProcedure<Facts, null, Write>(
    session,
    {
      kind: KIND,
      title: 'Restoring in place',
      command,
      question: question ?? null,
      asksForName: true,
      keepsOtherRecord: true,
      stateSchema: null,
      observe: (view) => observe(session, view),
      plan: async (facts) => ({ ...(await plan(facts)), state: null }),
      roleChanges,
      next,
      act: (write) => writeRecord(session, 'restore', write),
    },
    options,
  );
}
