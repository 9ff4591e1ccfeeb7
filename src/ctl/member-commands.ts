/** The commands sent to individual members: restart, reload, reinit and flush. */

import { messageOf } from '../base/errors.ts';
import { pollUntil } from '../base/wait.ts';
import { isPaused } from '../core/model/cluster.ts';
import { switchProblem } from '../core/model/in-progress.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { NOT_SATISFIED } from '../core/operations/restart-reinit.ts';
import { postAndWait } from '../peers/long-request.ts';
import type { Answer } from '../peers/member-api.ts';
import { ANSWER_MS } from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Done, Session } from '../procedures/session.ts';
import { confirmAction, leaderFirst, type Role, select } from './member-selection.ts';
import { type Reinitialized, stateBefore, untilReinitialized } from './reinit-wait.ts';
import { nextHour, parseWhen } from './scheduled-time.ts';

export interface MemberOptions {
  readonly role: Role;
  readonly force: boolean;
}

export interface RestartOptions extends MemberOptions {
  readonly any?: boolean;
  readonly scheduled?: string;
  readonly pgVersion?: string;
  readonly pending?: boolean;
  readonly timeout?: string;
}

/** How long a daemon may be unresponsive during a restart, or before a reinitialization. */
const UNRESPONSIVE_MS = 120_000;
/** How long to wait for the HA cycle in which a member publishes its new state. */
const PUBLISHED_MS = 15_000;
const POLL_MS = 1000;
const VERSION = /^\s*(?:\d+\.\d+|\d\.\d+\.\d+)\s*$/;

export async function restart(
  session: Session,
  names: readonly string[],
  options: RestartOptions,
): Promise<Done> {
  const { clock, store, terminal } = session;
  const { force } = options;
  const view = await store.read();
  const found = await select(session, view, { ...options, names, action: 'restart' });
  const question = `When should the restart take place (e.g. ${nextHour(clock.wall())}) `;
  const when = options.scheduled ?? (force ? 'now' : await terminal.ask(question, 'now'));
  const schedule = parseWhen(when);
  if (!force) await confirmAction(session, 'restart', found, schedule);
  const asked = 'Restart if the PostgreSQL version is less than provided (e.g. 9.5.2) ';
  const version = options.pgVersion ?? (force ? '' : await terminal.ask(asked, ''));
  if (version !== '' && !VERSION.test(version))
    throw new CtlError(`Invalid PostgreSQL version: found ${version}, allowed: X.Y or 9.X.Y`);
  if (schedule !== null && isPaused(view))
    throw new CtlError("Can't schedule restart in the paused state");
  const onlyReplicas = options.role === 'replica' || options.role === 'standby';
  const body = {
    // The member refuses if it has become the leader by the time of the restart.
    ...(onlyReplicas && { role: 'replica' }),
    ...(options.pending && { restart_pending: true }),
    ...(version !== '' && { postgres_version: version }),
    ...(schedule !== null && { schedule }),
    ...(options.timeout !== undefined && { timeout: options.timeout }),
  };
  let done = true;
  const ordered = inOrder(view, found, options.any === true);
  for (const [index, member] of ordered.entries()) {
    if (schedule === null && member.name === view.leader?.name) await untilRaised(session, found);
    const outcome = await restartOne(session, member, body, force);
    done = outcome === 'done' && done;
    if (outcome !== 'down') continue;
    const others = ordered.slice(index + 1).map(({ name }) => name);
    // A setting with which PostgreSQL cannot start would otherwise stop every member in turn.
    const hint = 'to restart them anyway, repeat the command with their names';
    if (others.length > 0)
      terminal.say(
        `Not restarted: ${others.join(', ')}, because ${member.name} may be down; ${hint}`,
      );
    return false;
  }
  return done;
}

/**
 * The leader comes last, because some settings must be raised on the standbys before the primary. With `any`, returns
 * one member at random.
 */
function inOrder(view: ClusterView, members: readonly Member[], any: boolean): readonly Member[] {
  if (any) return members.slice(Math.floor(Math.random() * members.length)).slice(0, 1);
  const leads = ({ name }: Member): boolean => name === view.leader?.name;
  return [...members.filter((member) => !leads(member)), ...members.filter(leads)];
}

/** The leader cannot apply a raised setting until its standbys have published that they run with it. */
async function untilRaised({ clock, store }: Session, found: readonly Member[]): Promise<void> {
  const wasRestarted = ({ name }: Member): boolean => found.some((one) => one.name === name);
  await pollUntil(
    clock,
    { everyMs: POLL_MS, limitMs: PUBLISHED_MS },
    () => store.read(),
    ({ leader, members }) =>
      members
        .filter(wasRestarted)
        .every(({ name, pendingRestart }) => name === leader?.name || !pendingRestart),
  );
}

/** `down`: PostgreSQL was stopped, and may not have come up again. */
type Restarted = 'done' | 'refused' | 'down';

/** Responses with status 503 which mean that the restart has not begun. */
export const REFUSED =
  /^(?:restart conditions are not satisfied|postgres is still starting|.* already in progress)/;

/** @param instead replace a restart that is already scheduled */
async function restartOne(
  session: Session,
  member: Member,
  body: Readonly<Record<string, unknown>>,
  instead: boolean,
): Promise<Restarted> {
  const { terminal } = session;
  // A short request detects a frozen daemon, which would otherwise delay the other members' restarts.
  const alive = await answerOf(session, member, 'GET', 'patroni', ANSWER_MS);
  const ask = (): Promise<Answer> =>
    answerOf(session, member, 'POST', 'restart', UNRESPONSIVE_MS, body);
  let answer = alive.status < 500 ? await ask() : alive;
  // The old schedule is deleted only after a conflict, so that it survives if the new time is invalid.
  if (answer.status === 409 && instead) {
    await sendAndPrint(session, member, 'flush scheduled restart', 'DELETE', 'restart', ANSWER_MS);
    answer = await ask();
  }
  const { status, text } = answer;
  // These options ask for a restart only where it is needed. A refusal for another reason has a longer text.
  if (text === NOT_SATISFIED && (body.restart_pending || body.postgres_version)) {
    terminal.say(`Not needed: restart on member ${member.name}: ${answer.why || text}`);
    return 'done';
  }
  if (status === 200) terminal.say(`Success: restart on member ${member.name}`);
  else if (status === 202) terminal.say(`Success: restart scheduled on member ${member.name}`);
  else if (status === 409)
    terminal.say(`Failed: another restart is already scheduled on member ${member.name}`);
  else terminal.say(failure('restart', member, answer));
  if (status === 200 || status === 202) return 'done';
  return answer !== alive && status === 503 && !REFUSED.test(text) ? 'down' : 'refused';
}

export async function reload(
  session: Session,
  names: readonly string[],
  options: MemberOptions,
): Promise<Done> {
  const { store, terminal } = session;
  const view = await store.read();
  const members = await select(session, view, { ...options, names, action: 'reload' });
  if (!options.force) await confirmAction(session, 'reload', members);
  const loopWait = view.config.kind === 'valid' ? (view.config.values.loop_wait ?? 10) : 10;
  let done = true;
  for (const member of members) {
    const answer = await answerOf(session, member, 'POST', 'reload', ANSWER_MS);
    if (answer.status === 200) terminal.say(`No changes to apply on member ${member.name}`);
    else if (answer.status === 202)
      terminal.say(
        `Reload request received for member ${member.name} and will be processed within ${loopWait} seconds`,
      );
    else terminal.say(failure('reload', member, answer));
    done = done && (answer.status === 200 || answer.status === 202);
  }
  return done;
}

export interface ReinitOptions {
  readonly force: boolean;
  readonly fromLeader?: boolean;
  readonly wait?: boolean;
}

export async function reinit(
  session: Session,
  names: readonly string[],
  options: ReinitOptions,
): Promise<Done> {
  const view = await session.store.read();
  const { force } = options;
  const wish = { names, role: 'replica', force, action: 'reinitialize', named: true } as const;
  const members = await select(session, view, wish);
  const upgrading = switchProblem(view);
  if (upgrading !== null) throw new CtlError(upgrading);
  if (!force) await confirmAction(session, 'reinitialize', members);
  let done = true;
  const begun: Reinitialized[] = [];
  for (const member of members) {
    const before = options.wait ? await stateBefore(session, member) : null;
    if (!(await reinitOne(session, member, options))) done = false;
    else if (before !== null) begun.push(before);
  }
  await untilReinitialized(session, begun);
  return done;
}

/** The refusals of a member whose leader is missing, cannot be reached, is not promoted or has other data. */
const LACKS_SOURCE =
  /(has no leader|cannot be reached: .*|not a primary yet|not the cluster's), can not reinitialize$/s;
const NO_SOURCE_ADVICE =
  'A clone needs a primary to copy, so the data were kept. tenurectl why shows what is missing. tenurectl failover promotes another member, and gives up the commits which that member lacks.';

async function reinitOne(
  session: Session,
  member: Member,
  { force, fromLeader }: ReinitOptions,
): Promise<Done> {
  const { terminal } = session;
  const body = { force, ...(fromLeader && { from_leader: true }) };
  const send = [session, member, 'reinitialize', 'POST', 'reinitialize', UNRESPONSIVE_MS] as const;
  const { status, text } = await sendAndPrint(...send, body);
  if (status < 400) return true;
  if (LACKS_SOURCE.test(text)) terminal.say(NO_SOURCE_ADVICE);
  if (force || !text.endsWith(' already in progress')) return false;
  if (!(await terminal.confirm('Do you want to cancel it and reinitialize anyway?'))) return false;
  return (await sendAndPrint(...send, { ...body, force: true })).status < 400;
}

export async function flush(
  session: Session,
  names: readonly string[],
  target: 'restart' | 'switchover',
  options: MemberOptions,
): Promise<Done> {
  const view = await session.store.read();
  if (target === 'switchover') return flushSwitchover(session, view);
  const members = await select(session, view, { ...options, names, action: 'flush' });
  if (!options.force) await confirmAction(session, 'flush', members);
  let done = true;
  for (const member of members) {
    if (member.scheduledRestart === null) {
      session.terminal.say(`No scheduled restart for member ${member.name}`);
      continue;
    }
    const what = 'flush scheduled restart';
    const { status } = await sendAndPrint(session, member, what, 'DELETE', 'restart', ANSWER_MS);
    done = done && status < 400;
  }
  return done;
}

async function flushSwitchover(session: Session, view: ClusterView): Promise<Done> {
  const { members, scope, store, terminal } = session;
  if (!view.failover?.scheduledAt) {
    terminal.say('No pending scheduled switchover');
    return true;
  }
  for (const member of leaderFirst(view)) {
    const answer = await members
      .send(member, 'DELETE', 'switchover', ANSWER_MS)
      .catch((error: Error) => error);
    if (answer instanceof Error) {
      terminal.warn(`Member ${member.name} is not accessible: ${answer.message}`);
      continue;
    }
    if (answer.status !== 200 && answer.status !== 404) {
      const { status, text } = answer;
      terminal.say(`Failed: member=${member.name}, status_code=${status}, (${text})`);
      continue;
    }
    terminal.say(`${answer.status === 200 ? 'Success' : 'Failed'}: ${answer.text}`);
    return answer.status === 200;
  }
  terminal.say(`Could not find any accessible member of cluster ${scope}, falling back to DCS`);
  if (await store.deleteFailover(view.failover.modRevision)) return true;
  throw new CtlError(
    'the scheduled switchover was changed concurrently; check tenurectl list and try again',
  );
}

type Method = 'GET' | 'POST' | 'DELETE';

/** Sends the request, and prints its outcome. */
async function sendAndPrint(
  session: Session,
  member: Member,
  action: string,
  method: Method,
  path: string,
  timeoutMs: number,
  body?: Readonly<Record<string, unknown>>,
): Promise<Answer> {
  const answer = await answerOf(session, member, method, path, timeoutMs, body);
  const report = `Success: ${action} for member ${member.name}`;
  session.terminal.say(answer.status < 400 ? report : failure(action, member, answer));
  return answer;
}

/** A failed request becomes a 503, so that the command continues with the other members. */
async function answerOf(
  session: Session,
  member: Member,
  method: Method,
  path: string,
  timeoutMs: number,
  body?: Readonly<Record<string, unknown>>,
): Promise<Answer> {
  try {
    // Requests with a body start work on PostgreSQL.
    if (body !== undefined) return await postAndWait(session, member, path, timeoutMs, body);
    return await session.members.send(member, method, path, timeoutMs);
  } catch (error) {
    return { status: 503, text: messageOf(error), why: '' };
  }
}

function failure(action: string, { name }: Member, { status, text, why }: Answer): string {
  const reason = why === '' ? '' : `: ${why}`;
  return `Failed: ${action} for member ${name}, status code=${status}, (${text})${reason}`;
}
