/** `switchover --dry-run`. It sends only a GET, so a daemon that lacks dry runs cannot take it for a switchover. */

import { messageOf } from '../base/errors.ts';
import { memberNamed } from '../core/situation.ts';
import { fieldsOf, type MemberAddress, type State } from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Session } from '../procedures/session.ts';
import type { SwitchoverPlan } from '../protocol/switchover-plan.ts';
import { printRows } from './formats.ts';
import { type HandoverOptions, wishOf } from './switchover.ts';
import { switchoverWarnings } from './switchover-warnings.ts';

/** The daemon reads etcd and asks every member first. */
const PLAN_MS = 15_000;

const COLUMNS = [
  { title: 'Member' },
  { title: 'Eligible' },
  { title: 'Lag in bytes', right: true },
  { title: 'Reason' },
];

/** @throws CtlError the switchover would be refused, or the leader cannot tell */
export async function dryRun(session: Session, options: HandoverOptions): Promise<void> {
  const view = await session.store.read();
  const { leader, candidate } = await wishOf(session, view, { ...options, force: true });
  const member = memberNamed(view, leader ?? '');
  if (member === null) throw new CtlError(`the leader ${leader} has no member key in etcd`);
  const { lines } = await switchoverWarnings(session, view, candidate);
  const plan = await planOf(session, member, candidate);
  const rows = plan.members.map(({ name, eligible, lagBytes, reason }) => [
    name,
    eligible ? 'yes' : 'no',
    lagBytes ?? 'unknown',
    reason,
  ]);
  printRows(session.terminal, 'pretty', COLUMNS, rows);
  if (!plan.possible) throw new CtlError(`the switchover would be refused: ${plan.reason}`);
  for (const line of lines) session.terminal.say(line);
  session.terminal.say(`Dry run: ${plan.reason}. Nothing was changed.`);
}

async function planOf(
  { members }: Session,
  leader: MemberAddress,
  candidate: string | null,
): Promise<SwitchoverPlan> {
  const failure = (cause: string): CtlError =>
    new CtlError(`the leader ${leader.name} ${cause}; nothing was changed`);
  const query = new URLSearchParams({ leader: leader.name, ...(candidate && { candidate }) });
  const { status, text } = await members
    .send(leader, 'GET', `api/db/switchover/plan?${query}`, PLAN_MS)
    .catch((error: unknown) => {
      throw failure(`does not answer: ${messageOf(error)}`);
    });
  const body = fieldsOf<SwitchoverPlan & State & { readonly message: string }>(text);
  if (typeof body.possible === 'boolean' && Array.isArray(body.members))
    return body as SwitchoverPlan;
  if (body.patroni === undefined)
    throw failure(`answered ${status}: ${body.message ?? text.slice(0, 200)}`);
  throw failure('runs Patroni, which does not support --dry-run');
}
