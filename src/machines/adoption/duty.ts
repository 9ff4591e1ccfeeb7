/** A machine's part in an adoption. Once the switch is recorded, the machines complete it without the command. */
import { clock } from '../../base/clock.ts';
import { createEmpty, removeIfThere } from '../../base/files.ts';
import { isReachable } from '../../base/net/accepts.ts';
import { pollUntil } from '../../base/wait.ts';
import type { Cluster, Snapshot } from '../cluster.ts';
import { loginOf } from '../daemon/config.ts';
import type { Duty, DutyContext } from '../duty.ts';
import type { Layout } from '../layout.ts';
import { createRoles } from '../postgres/role-passwords.ts';
import { isStandby, localSql, remoteSql, type Sql } from '../postgres/sql.ts';
import { editYaml, readPasswords, usesFormerRole } from '../settings.ts';
import { changeToFormer, changeToNew } from './change-daemon.ts';
import { adoptionFiles, type FormerRecord, readFormerRecord } from './files.ts';
import { type Daemon, daemonIn } from './record.ts';

/** The turn is awaited within a round, because the former leader must not see the standbys' keys expire. */
const TURN = { limitMs: 20_000, everyMs: 250 };

export function adoptionDuty(context: DutyContext): Duty {
  let waiting = false;
  return {
    name: 'follow the adoption',
    isWaiting: () => waiting,
    follow: async (snapshot) => {
      const { adoption } = snapshot.registry;
      const { layout, name } = context.cluster().machine;
      const record = adoption && (await readFormerRecord(layout));
      waiting = false;
      if (!adoption || !record) return;
      const { phase, order, done } = adoption;
      waiting = order.includes(name) && !done.includes(name);
      if (waiting) await takeTurn(context, record, daemonIn(phase));
      else if (phase === 'adopted') waiting = !(await useOwnRoles(context, snapshot));
      else if (phase === 'finished') await forgetFormer(layout);
    },
  };
}

async function forgetFormer(layout: Layout): Promise<void> {
  const { finished, record } = adoptionFiles(layout);
  await createEmpty(finished, 0o600);
  await removeIfThere(record);
}

async function takeTurn(
  { cluster, log }: DutyContext,
  record: FormerRecord,
  to: Daemon,
): Promise<void> {
  const { layout, name } = cluster().machine;
  const turn = await pollUntil(clock, TURN, () => turnOf(cluster(), to));
  if (turn === null || turn === 'reversed') return;
  await (to === 'new' ? changeToNew : changeToFormer)(layout, record, turn === 'late');
  // The new leader must find its synchronous standbys in its first HA cycle.
  if (to === 'new')
    await pollUntil(clock, TURN, async () =>
      (await cluster().read()).view.members.some((one) => one.name === name && one.tenure !== null),
    );
  await cluster().update(({ registry }) => {
    const { adoption } = registry;
    if (adoption === undefined || daemonIn(adoption.phase) !== to) return registry;
    return { ...registry, adoption: { ...adoption, done: [...new Set([...adoption.done, name])] } };
  });
  log(`${to === 'new' ? 'tenure@main' : record.unit} now manages PostgreSQL`);
}

/** Null: not yet. A machine that is off is passed over. One whose daemon fails to start keeps the primary as it is. */
async function turnOf(cluster: Cluster, to: Daemon): Promise<'now' | 'late' | 'reversed' | null> {
  const { name, ports } = cluster.machine;
  const { adoption, machines } = (await cluster.read()).registry;
  if (adoption === undefined || daemonIn(adoption.phase) !== to) return 'reversed';
  const { phase, order, done } = adoption;
  if (phase !== 'switching' && phase !== 'returning') return 'late';
  // Tenure's standbys go one by one, because each leaves /sync as its daemon exits.
  if (
    to === 'new' &&
    cluster.machine.cluster.former?.product === 'Patroni' &&
    name !== order.at(-1)
  )
    return 'now';
  const ahead = order.slice(0, order.indexOf(name)).filter((one) => !done.includes(one));
  const reached = machines
    .filter((one) => ahead.includes(one.name))
    .map(({ address }) => isReachable(address, ports.machine));
  return (await Promise.all(reached)).includes(true) ? null : 'now';
}

/**
 * A standby keeps the former replication role until the primary admits Tenure's.
 * @returns whether this machine has changed over
 */
async function useOwnRoles(context: DutyContext, { view, registry }: Snapshot): Promise<boolean> {
  const { machine } = context.cluster();
  const { layout, name, ports } = machine;
  if (!(await usesFormerRole(layout))) return true;
  const primary = registry.machines.find((one) => one.name === view.leader?.name);
  if (primary === undefined) return false;
  const local = await localSql(machine);
  const unconfirmed: Sql = (statement) => local(`SET synchronous_commit = local; ${statement}`);
  if (primary.name === name && !(await isStandby(local))) await createRoles(machine, unconfirmed);
  // A standby that lacked the roles would not create them after its promotion.
  for (const address of new Set([machine.address, primary.address])) {
    const sql = await remoteSql(machine, address, ports.postgres);
    await sql('SELECT 1');
  }
  const login = loginOf(machine, await readPasswords(layout), 'replication');
  await editYaml(layout.tenure, { 'postgresql.authentication.replication': login });
  context.requestReload();
  return true;
}
