import type { Member } from '../../core/model/model.ts';
import { SITE_SLOT, slotName } from '../../core/model/names.ts';
import { isHeldBack } from '../../core/model/replay-obstacle.ts';
import type { Snapshot } from '../cluster.ts';
import { localAddress } from '../layout.ts';
import { rolePasswords, rotationOfRoles, setRolePasswords } from '../postgres/role-passwords.ts';
import { isStandby, literal, localSql } from '../postgres/sql.ts';
import { isListening } from '../system/own-address.ts';
import type { FollowerContext } from './context.ts';

/** Whether a standby's replay is paused, delayed or fed from the archive, so that it gets new passwords late. */
function replaysLate(member: Member): boolean {
  return isHeldBack(member.tenure?.replay) || member.tags.nostream;
}

/**
 * Gives the leader's roles the rotation's passwords, and does so again if a failover, a restore or the rollback of an
 * upgrade has undone that. A password that the operator has set since is left alone.
 */
export function roleKeeper({
  machine,
  state,
  log,
}: FollowerContext): (snapshot: Snapshot) => Promise<void> {
  let checked = '';
  return async ({ view, registry }) => {
    const { used } = await state.read();
    const own = view.members.find(({ name }) => name === machine.name);
    if (used === 0 || view.leader?.name !== machine.name || own?.state !== 'running') {
      checked = '';
      return;
    }
    const data = JSON.stringify([used, own.role, own.timeline, view.initialize, view.upgrade]);
    if (data === checked) return;
    const sql = await localSql(machine);
    const found = (await isStandby(sql)) ? used : await rotationOfRoles(machine, sql);
    // A later rotation in the data is one that this machine has yet to follow, or another cluster's.
    if (found < used || (found > used && used === registry.rotation?.id)) {
      await setRolePasswords(machine, sql, used);
      log("set the passwords of Tenure's roles");
    }
    checked = data;
  };
}

/**
 * Ends the network sessions of Tenure's roles, which may have logged in with a previous password. Only the members'
 * replication, clones and rewinds continue.
 * @returns what must happen first, or null
 */
export async function endSessions(
  context: FollowerContext,
  snapshot: Snapshot,
): Promise<string | null> {
  const { machine, state } = context;
  const found = await passwordsInData(context);
  const late =
    snapshot.view.leader?.name !== machine.name &&
    snapshot.view.members.some((one) => one.name === machine.name && replaysLate(one));
  if (found === 'previous' && !late) return 'its PostgreSQL has not received the new passwords';
  if (found !== 'stopped') await terminate(context, snapshot);
  await state.update({ sessionsRemain: found !== 'new' || undefined });
  return null;
}

/** Ends the sessions once more when a server that was stopped or behind has the new passwords. */
export async function endRemainingSessions(
  context: FollowerContext,
  snapshot: Snapshot,
): Promise<void> {
  if (!(await context.state.read()).sessionsRemain) return;
  // A server that is starting refuses the query.
  if ((await passwordsInData(context).catch(() => 'stopped')) !== 'new') return;
  await terminate(context, snapshot);
  await context.state.update({ sessionsRemain: undefined });
}

async function passwordsInData({
  machine,
  state,
}: FollowerContext): Promise<'new' | 'previous' | 'stopped'> {
  if (!(await isListening(machine, machine.address, machine.ports.postgres))) return 'stopped';
  const found = await rotationOfRoles(machine, await localSql(machine));
  return found < (await state.read()).used ? 'previous' : 'new';
}

async function terminate({ machine, log }: FollowerContext, { registry }: Snapshot): Promise<void> {
  const sql = await localSql(machine);
  const list = (values: Iterable<string>): string => [...values].map(literal).join(', ');
  const machines = [...registry.machines, ...(registry.site?.other.machines ?? [])];
  const names = machines.map(({ name }) => name);
  const addresses = machines.map(({ address }) => address);
  const slots = [...names.map(slotName), ...(registry.site ? [SITE_SLOT] : [])];
  // Machines on loopback addresses all connect from this one.
  if (localAddress(machine.address) === machine.address) addresses.push('127.0.0.1');
  const ended = await sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity a
    WHERE client_addr IS NOT NULL AND usename IN (${list((await rolePasswords(machine)).keys())})
    AND NOT EXISTS (SELECT FROM pg_replication_slots
      WHERE active_pid = a.pid AND slot_name IN (${list(slots)}))
    AND NOT (client_addr IN (${list(addresses)}) AND usename <> ${literal(machine.cluster.roles.superuser)}
      AND (application_name IN (${list([...names, 'pg_basebackup', 'pg_rewind'])})
        OR application_name LIKE '%slotsync worker'))`);
  log(`ended ${ended.length} sessions of Tenure's roles`);
}
