/** `reinit --wait`: waits until each member runs on a new copy. */

import { messageOf } from '../base/errors.ts';
import { pollUntil } from '../base/wait.ts';
import type { Member } from '../core/model/model.ts';
import { memberNamed } from '../core/situation.ts';
import { runningPhase, type State, stateOf } from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import { JobFailures, jobFailureOf } from '../procedures/job-failures.ts';
import type { Session } from '../procedures/session.ts';

const POLL_MS = 1000;
/** For the HA cycle in which a running member publishes its incarnation. */
const PUBLISHED_MS = 30_000;

/** A member as it was before the request. */
export interface Reinitialized {
  readonly member: Member;
  readonly before: State | string;
}

/** Reads the member key again, because another clone may have ended during the prompt. */
export async function stateBefore(session: Session, member: Member): Promise<Reinitialized> {
  const before = await stateOf(session, member);
  return { member: memberNamed(await session.store.read(), member.name) ?? member, before };
}

/** @throws CtlError after all have ended, with every member that failed */
export async function untilReinitialized(
  session: Session,
  members: readonly Reinitialized[],
): Promise<void> {
  const results = await Promise.allSettled(members.map((one) => untilCopied(session, one)));
  const failures = results.flatMap((one) =>
    one.status === 'rejected' ? messageOf(one.reason) : [],
  );
  if (failures.length > 0) throw new CtlError(failures.join('; '));
}

/** The start time of the member's postmaster, if it reports one. */
function startOf(report: State | string): string | undefined {
  return typeof report === 'string' ? undefined : report.postmaster_start_time;
}

/** Why the clone is not proceeding, or ''. */
function troubleOf(report: State | string): string {
  if (typeof report === 'string') return `no answer: ${report}`;
  const { kind, outcome } = report.tenure?.job ?? {};
  return outcome?.ok === false ? `the last ${kind} failed: ${outcome.why}` : '';
}

const WORKING_STATES = ['stopping', 'creating replica', 'starting'];
const REINIT_IDLE_MS = 300_000;

/** Patroni reports no jobs, so its state is used. */
function isWorking({ tenure, state }: State): boolean {
  return tenure ? tenure.job?.outcome === null : WORKING_STATES.includes(state ?? '');
}

/**
 * Waits for a new postmaster. A clone has no time limit.
 * @throws CtlError the clone has failed or keeps failing, or none is running
 */
async function untilCopied(session: Session, { member, before }: Reinitialized): Promise<void> {
  const { clock, terminal } = session;
  terminal.say(`Waiting for reinitialize to complete on: ${member.name}`);
  let lastTrouble = troubleOf(before);
  let lastPhase: string | undefined;
  const failures = new JobFailures();
  const whyNotDone = async (onProgress: () => void): Promise<string | null> => {
    const now = await stateOf(session, member);
    const live = typeof now === 'string' ? {} : now;
    const cloneError = live.tenure?.clone_error;
    if (live.state === 'running' && cloneError) throw onFormerData(member.name, cloneError);
    if (live.state === 'running' && !isWorking(live) && startOf(now) !== startOf(before))
      return null;
    const trouble = troubleOf(now);
    if (trouble !== '' && trouble !== lastTrouble) terminal.warn(`${member.name}: ${trouble}`);
    lastTrouble = trouble;
    const phase = runningPhase(now);
    // Any other phase is brief, or is a line of a custom method's output.
    if (phase?.includes('%') && phase !== lastPhase) terminal.say(`${member.name}: ${phase}`);
    lastPhase = phase;
    if (isWorking(live)) onProgress();
    const failing = failures.note(jobFailureOf(member.name, live), clock.now());
    if (failing !== null) throw new CtlError(`${failing}. Its daemon keeps trying`);
    return trouble || (live.tenure?.why ?? `its state is ${live.state}`);
  };
  const times = { everyMs: POLL_MS, limitMs: REINIT_IDLE_MS, waitFirst: true };
  const why = await pollUntil(clock, times, whyNotDone, (reason) => reason === null);
  if (why !== null) throw new CtlError(`${member.name} is not being copied: ${why}`);
  await requireNewData(session, member);
  terminal.say(`Reinitialize is completed on: ${member.name}`);
}

/**
 * After a failed clone, Tenure starts PostgreSQL on the former data. Only a new incarnation proves that they were
 * replaced. Patroni deletes them first.
 * @throws CtlError they were not, or that is unknown
 */
async function requireNewData({ clock, store }: Session, { name, tenure }: Member): Promise<void> {
  if (tenure === null) return;
  const isNew = (now: string | null | undefined): boolean =>
    Boolean(now) && now !== tenure.incarnation;
  const published = await pollUntil(
    clock,
    { everyMs: POLL_MS, limitMs: PUBLISHED_MS },
    () =>
      store.read().then(
        (view) => memberNamed(view, name)?.tenure?.incarnation,
        () => undefined,
      ),
    isNew,
  );
  if (published === undefined)
    throw new CtlError(
      `whether ${name} was reinitialized is unknown: its member key cannot be read from etcd`,
    );
  if (!isNew(published)) throw onFormerData(name, 'see its log');
}

function onFormerData(name: string, why: string): CtlError {
  return new CtlError(`${name} was not reinitialized, and runs on its former data: ${why}`);
}
