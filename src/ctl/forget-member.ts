/** `member remove` for a member that `init` and `join` did not set up: the cluster stops expecting it. */

import { sudo } from '../base/system-commands.ts';
import { pollUntil } from '../base/wait.ts';
import { MAX_ABSENT_MEMBERS } from '../core/model/health-lists.ts';
import { keeperWarning, switchProblem } from '../core/model/in-progress.ts';
import type { ClusterView } from '../core/model/model.ts';
import { slotName } from '../core/model/names.ts';
import { stateOf } from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import type { ProcedureOptions } from '../procedures/procedure.ts';
import type { Session } from '../procedures/session.ts';
import { memberNames, readCluster, updateList } from './health-lists.ts';

const POLL_MS = 1000;

export async function forgetMember(
  session: Session,
  name: string,
  { force, dryRun, timeout }: ProcedureOptions,
): Promise<void> {
  const { scope, store, terminal } = session;
  const view = await awaitKeyExpiry(session, name, timeout);
  refuseObstacles(scope, view, name);
  terminal.say(
    `Cluster ${scope} stops expecting ${name} and drops its replication slots. It is expected again if its daemon starts.`,
  );
  const warning = keeperWarning(view, name);
  if (warning !== null) terminal.warn(`Warning: ${warning}.`);
  if (dryRun) return;
  if (!force && !(await terminal.confirm(`Remove ${name} from cluster ${scope}?`)))
    throw new CtlError(`${name} was not removed`);
  await updateList(session, 'expected', (current) => {
    refuseObstacles(scope, current, name);
    const { members = [], removed = [] } = current.expected ?? {};
    return {
      members: members.filter((one) => one.name !== name),
      removed: [...removed.filter((one) => one !== name), name].slice(-MAX_ABSENT_MEMBERS),
    };
  });
  if (view.drained?.some((one) => one.name === name)) await store.writeDrained(name, null);
  terminal.say(`Removed ${name} from cluster ${scope}.`);
}

/** A member key outlives its daemon by up to ttl. */
async function awaitKeyExpiry(
  session: Session,
  name: string,
  timeoutSeconds: number,
): Promise<ClusterView> {
  const { clock, terminal } = session;
  const deadline = clock.now() + 1000 * timeoutSeconds;
  const view = await readCluster(session);
  const key = view.members.find((one) => one.name === name);
  if (key === undefined || typeof (await stateOf(session, key)) !== 'string') return view;
  terminal.say(`Waiting for the member key of ${name} to expire`);
  return await pollUntil(
    clock,
    { everyMs: POLL_MS, limitMs: deadline - clock.now(), waitFirst: true },
    () => readCluster(session),
    ({ members }) => !members.some((one) => one.name === name),
  );
}

function refuseObstacles(scope: string, view: ClusterView, name: string): void {
  const names = memberNames(view);
  // The REST API shows that there are machines, but not their names.
  if (view.databaseMachines?.some((one) => one.name === name) ?? view.machineAddresses)
    throw new CtlError(
      `init set up cluster ${scope}; on one of its database machines, run: ${sudo('tenurectl member remove')} ${name}`,
    );
  if (view.leader?.name === name)
    throw new CtlError(`${name} is the leader; run tenurectl switchover, or wait for the failover`);
  if (view.members.some((one) => one.name === name))
    throw new CtlError(`${name} still has its member key; stop its daemon first`);
  // Only the slot is left of a member that died before the list was first written.
  const slot = slotName(name);
  const hasSlot = view.status.retainSlots.includes(slot) && !names.map(slotName).includes(slot);
  if (!names.includes(name) && !view.removedMembers?.includes(name) && !hasSlot)
    throw new CtlError(`cluster ${scope} has no member ${name}, only ${names.join(', ')}`);
  const switching = switchProblem(view);
  if (switching !== null) throw new CtlError(switching);
}
