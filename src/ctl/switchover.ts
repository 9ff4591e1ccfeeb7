/**
 * `switchover` and `failover` (C-7), with patronictl's prompts. The request goes to the REST API, or to etcd if that
 * fails.
 */

import { messageOf } from '../base/errors.ts';
import { INVOKING_USER } from '../base/users/account.ts';
import { pollUntil } from '../base/wait.ts';
import { isPaused } from '../core/model/cluster.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { takesWrites } from '../core/operations/switchover-result.ts';
import { memberNamed } from '../core/situation.ts';
import { postAndWait } from '../peers/long-request.ts';
import type { Answer } from '../peers/member-api.ts';
import { ANSWER_MS } from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Done, Session } from '../procedures/session.ts';
import { collationWarning, lackWarning } from '../protocol/inventory.ts';
import { outcomeOfWrite } from '../store/unconfirmed-write.ts';
import { printMembers } from './member-table.ts';
import { isUnconfirmed } from './refusals.ts';
import { nextHour, parseWhen } from './scheduled-time.ts';
import { isStandby } from './sites/site.ts';
import { timestamp } from './status-commands.ts';
import { aboutLostSlots, awaitSlotCopies } from './switchover-slots.ts';
import { switchoverWarnings } from './switchover-warnings.ts';

export interface HandoverOptions {
  readonly action: 'switchover' | 'failover';
  readonly leader?: string;
  readonly candidate?: string;
  readonly scheduled?: string;
  readonly force: boolean;
}

interface Wish {
  readonly action: HandoverOptions['action'];
  readonly leader: string | null;
  readonly candidate: string | null;
  readonly scheduledAt: string | null;
}

/** `otherwise`: a member other than the candidate leads, or the outcome is still unknown. */
type Outcome = 'done' | 'otherwise' | 'refused';

/** The minimum time for which the daemon may be unresponsive. */
const LEAST_PATIENCE_MS = 60_000;

export async function handOver(session: Session, options: HandoverOptions): Promise<Done> {
  const { store, terminal } = session;
  const view = await store.read();
  terminal.say('Current cluster topology');
  printMembers(session, view);
  const wish = await wishOf(session, view, options);
  for (const line of await warningsOf(session, view, wish)) terminal.say(line);
  if (!options.force) await confirm(session, view, wish);
  if (wish.action === 'switchover' && wish.scheduledAt === null)
    await awaitSlotCopies(session, wish.candidate);
  const outcome = await carryOut(session, view, wish);
  if (outcome !== 'refused') await showAgain(session);
  return outcome === 'done';
}

/** A failover must not wait for any member, so its warning comes from the candidate's key. */
async function warningsOf(
  session: Session,
  view: ClusterView,
  { action, candidate }: Wish,
): Promise<readonly string[]> {
  if (action === 'switchover') return (await switchoverWarnings(session, view, candidate)).lines;
  const member = memberNamed(view, candidate ?? '');
  const warnings = [
    collationWarning(member) ?? [],
    lackWarning(member) ?? [],
    aboutLostSlots(view, member),
  ].flat();
  return warnings.map((warning) => `Warning: ${warning}.`);
}

/** The request has taken effect, so a failure to read etcd must not make a script repeat it. */
async function showAgain(session: Session): Promise<void> {
  try {
    printMembers(session, await session.store.read());
  } catch (error) {
    session.terminal.warn(`Could not read the cluster state from etcd: ${messageOf(error)}`);
  }
}

export async function wishOf(
  session: Session,
  view: ClusterView,
  { action, force, ...given }: HandoverOptions,
): Promise<Wish> {
  const { clock, terminal } = session;
  const switching = action === 'switchover';
  const leader = switching ? await confirmedLeader(session, view, force, given.leader) : null;
  const candidate = await candidateOf(session, view, { action, force, ...given });
  if (!switching) {
    // Ignoring the schedule would cause an immediate failover.
    if (parseWhen(given.scheduled ?? 'now') !== null)
      throw new CtlError("Failover can't be scheduled; add --leader to schedule a switchover");
    return { action, leader, candidate, scheduledAt: null };
  }
  const question = `When should the switchover take place (e.g. ${nextHour(clock.wall())} ) `;
  const when = given.scheduled ?? (force ? 'now' : await terminal.ask(question, 'now'));
  const scheduledAt = parseWhen(when);
  if (scheduledAt !== null && isPaused(view))
    throw new CtlError("Can't schedule switchover in the paused state");
  return { action, leader, candidate, scheduledAt };
}

async function confirmedLeader(
  { scope, terminal }: Session,
  view: ClusterView,
  force: boolean,
  leader: string | undefined,
): Promise<string> {
  const current = view.leader?.name;
  if (!current) throw new CtlError('This cluster has no leader');
  const prompt = isStandby(view) ? 'Standby Leader' : 'Primary';
  const chosen = leader ?? (force ? current : await terminal.ask(prompt, current));
  if (chosen !== current)
    throw new CtlError(`Member ${chosen} is not the leader of cluster ${scope}, ${current} is`);
  return chosen;
}

/** Null: the cluster chooses the best candidate. */
async function candidateOf(
  { scope, terminal }: Session,
  view: ClusterView,
  { action, candidate, force }: HandoverOptions,
): Promise<string | null> {
  const current = view.leader?.name;
  const names = view.members
    .filter(({ name, tags }) => name !== current && !tags.nofailover)
    .map(({ name }) => name);
  const drained = view.drained?.find(({ name }) =>
    candidate === undefined ? names.length === 0 : name === candidate,
  );
  if (drained !== undefined && drained.name !== current)
    throw new CtlError(`Member ${drained.name} is drained; run tenurectl undrain first`);
  if (names.length === 0) throw new CtlError(`No candidates found to ${action} to`);
  const list = `[${names.map((name) => `'${name}'`).join(', ')}]`;
  const chosen = candidate ?? (force ? '' : await terminal.ask(`Candidate ${list}`, ''));
  if (chosen === '' && action === 'failover')
    throw new CtlError('Failover could be performed only to a specific candidate');
  if (chosen !== '' && chosen === current)
    throw new CtlError(`Member ${chosen} is already the leader of cluster ${scope}`);
  if (chosen !== '' && !names.includes(chosen)) {
    const why = 'does not exist in cluster';
    throw new CtlError(`Member ${chosen} ${why} ${scope} or is tagged as nofailover: ${list}`);
  }
  return chosen === '' ? null : chosen;
}

async function confirm({ scope, terminal }: Session, view: ClusterView, wish: Wish): Promise<void> {
  const { action, candidate, scheduledAt } = wish;
  const loses = view.leader?.name ? `, demoting current leader ${view.leader.name}` : '';
  const question =
    scheduledAt === null
      ? `Are you sure you want to ${action} cluster ${scope}${loses}?`
      : `Are you sure you want to schedule ${action} of cluster ${scope} at ${scheduledAt}${loses}?`;
  if (action === 'failover' && isAsynchronous(view, candidate)) {
    const warning = `Are you sure you want to failover to the asynchronous node ${candidate}?`;
    if (!(await terminal.confirm(warning))) throw new CtlError(`Aborting ${action}`);
  }
  if (await terminal.confirm(question)) return;
  throw new CtlError(`Aborting ${scheduledAt === null ? '' : 'scheduled '}${action}`);
}

/** An asynchronous candidate may lack acknowledged commits. */
function isAsynchronous({ sync }: ClusterView, candidate: string | null): boolean {
  if (sync === null || sync.leader === null || candidate === null) return false;
  return ![sync.leader, ...sync.standbys].some(
    (name) => name.toLowerCase() === candidate.toLowerCase(),
  );
}

async function carryOut(session: Session, view: ClusterView, wish: Wish): Promise<Outcome> {
  const { clock, members, terminal } = session;
  const { action, leader, candidate, scheduledAt } = wish;
  // The leader key may exist with an empty name.
  const asked = view.leader?.name || candidate;
  const member = view.members.find(({ name }) => name === asked);
  const body = { leader, candidate, scheduled_at: scheduledAt };
  const whom = member ?? nobody(asked);
  let answer: Answer;
  try {
    // A short request detects a frozen daemon, for which the command would otherwise wait a minute.
    await members.send(whom, 'GET', 'patroni', ANSWER_MS);
    answer = await postAndWait(session, whom, action, patienceMs(view), body);
  } catch (error) {
    return await throughStore(session, view, wish, messageOf(error));
  }
  const { status, text, why } = answer;
  if (isUnconfirmed(answer)) {
    const look = async (): Promise<true | undefined> => {
      const now = await session.store.read();
      const leads = now.leader?.name;
      return hasArrived(wish, view, now) || (leads && leads !== view.leader?.name) || undefined;
    };
    await outcomeOfWrite(clock, why, look, 'tenurectl list');
    return await throughStore(session, view, wish, why);
  }
  const reason = why === '' ? '' : `: ${why}`;
  if (status === 200 || status === 202) {
    terminal.say(`${timestamp(clock.wall())} ${text}${reason}`);
    return text.includes(' instead of ') ? 'otherwise' : 'done';
  }
  terminal.say(`${titled(action)} failed, details: ${status}, ${text}${reason}`);
  return text.includes(' status unknown') ? 'otherwise' : 'refused';
}

function nobody(name: string | null): Pick<Member, 'name' | 'apiUrl'> {
  return { name: name ?? 'the leader', apiUrl: null };
}

function patienceMs({ config }: ClusterView): number {
  const loopWait = config.kind === 'valid' ? Number(config.values.loop_wait) : 0;
  return Math.max(LEAST_PATIENCE_MS, 3000 * (loopWait || 0));
}

function titled(action: string): string {
  return action === 'failover' ? 'Failover' : 'Switchover';
}

/**
 * Writes the failover key directly, for the leader's next HA cycle. It is not written if the leader has changed or the
 * request is already there: only the reply may have been lost, and a second switchover would follow the first.
 */
async function throughStore(
  session: Session,
  before: ClusterView,
  wish: Wish,
  why: string,
): Promise<Outcome> {
  const { clock, store, terminal } = session;
  const { action, leader, candidate, scheduledAt } = wish;
  const now = await store.read();
  const leads = now.leader?.name;
  if (leads && leads !== before.leader?.name) {
    terminal.say(
      `${timestamp(clock.wall())} ${leads} is now the leader, although the request got no response: ${why}`,
    );
    if (scheduledAt === null) return await untilCarriedOut(session, before, wish);
    terminal.say(
      `${titled(action)} failed, details: not scheduled, because the leader has changed`,
    );
    return 'refused';
  }
  if (hasArrived(wish, before, now)) {
    const state = scheduledAt === null ? 'in progress' : 'scheduled';
    terminal.say(
      `${timestamp(clock.wall())} ${titled(action)} is ${state}, although the request got no response: ${why}`,
    );
    return scheduledAt === null ? await untilCarriedOut(session, before, wish) : 'done';
  }
  terminal.warn(`No answer from the REST API: ${why}`);
  const text = `Could not ${action} using Patroni api, falling back to DCS`;
  terminal.say(`${timestamp(clock.wall())} ${text}`);
  const requestedBy = `${INVOKING_USER} (tenurectl, through etcd)`;
  if (await store.writeFailover({ leader, candidate, scheduledAt, requestedBy }))
    return scheduledAt === null ? await untilCarriedOut(session, before, wish) : 'done';
  terminal.say(
    `${titled(action)} failed, details: another switchover or failover is already in progress`,
  );
  return 'refused';
}

/** No daemon will answer, so the outcome is read from etcd. A script that got 1 for a success would switch over twice. */
async function untilCarriedOut(
  { clock, store, terminal }: Session,
  before: ClusterView,
  { action, candidate }: Wish,
): Promise<Outcome> {
  const successor = async (): Promise<string | undefined> => {
    const now = await store.read().catch(() => before);
    const leads = now.leader?.name;
    return leads &&
      leads !== before.leader?.name &&
      takesWrites(memberNamed(now, leads) ?? undefined)
      ? leads
      : undefined;
  };
  const leads = await pollUntil(clock, { everyMs: 250, limitMs: patienceMs(before) }, successor);
  if (leads === undefined) {
    terminal.say(
      `${titled(action)} status unknown: no new leader is promoted yet; check with tenurectl list`,
    );
    return 'otherwise';
  }
  const isWanted = candidate === null || candidate === leads;
  const instead = isWanted ? '' : ` instead of ${candidate}`;
  terminal.say(`${timestamp(clock.wall())} ${leads} is promoted${instead}`);
  return isWanted ? 'done' : 'otherwise';
}

/** Whether this request has appeared in etcd since it was sent. */
function hasArrived(wish: Wish, before: ClusterView, { failover }: ClusterView): boolean {
  if (failover === null || failover.modRevision === before.failover?.modRevision) return false;
  const { leader, candidate, scheduledAt } = failover;
  return leader === wish.leader && candidate === wish.candidate && scheduledAt === wish.scheduledAt;
}
