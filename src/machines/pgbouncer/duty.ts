/** Turns this machine's PgBouncer on and off. bin/tenure-pgbouncer starts it, and its files stay while it is off. */
import { clock, within } from '../../base/clock.ts';
import { createEmpty, exists, removeIfThere, writeAtomically } from '../../base/files.ts';
import { valueAt } from '../../base/objects.ts';
import { installAdvice } from '../../base/packages.ts';
import { allProcesses, processArguments } from '../../base/proc.ts';
import { disableAdvice, logCommand } from '../../base/system-commands.ts';
import { pollUntil } from '../../base/wait.ts';
import { UPDATE_SERVICES } from '../../protocol/machine-services.ts';
import { keysOfMachine, type Snapshot } from '../cluster.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { hostPort } from '../layout.ts';
import { remoteSql } from '../postgres/sql.ts';
import { editYaml, type Machine, readDocument, readMachine, readPasswords } from '../settings.ts';
import { isListening } from '../system/own-address.ts';
import { processesOf, reload } from '../system/processes.ts';
import { findProgram } from '../system/programs.ts';
import { PGBOUNCER_ROLE, poolerUrls } from './config.ts';
import { pgbouncerPassword } from './connection.ts';
import { installedVersion, newPgBouncerConfig } from './new-config.ts';
import { stopPgBouncer, tellPgBouncer } from './restart.ts';
import { pgbouncerSetting, poolerEdits, withPgBouncerRule } from './setting.ts';

const RECHECK_MS = 5000;
const START_MS = 15_000;
const POLL_MS = 500;

export function pgbouncerDuty(context: DutyContext): Duty {
  let last = { input: '', at: 0, outcome: Promise.resolve() };
  return {
    name: 'apply tenure.pgbouncer',
    follow(snapshot) {
      const { config } = snapshot.view;
      const input = `${config.kind === 'valid' && config.modRevision} ${snapshot.membership}`;
      if (input !== last.input || clock.now() - last.at >= RECHECK_MS)
        last = { input, at: clock.now(), outcome: apply(context, snapshot) };
      return last.outcome;
    },
  };
}

async function apply(context: DutyContext, snapshot: Snapshot): Promise<void> {
  const machine = await readMachine(context.cluster().machine.layout);
  const { layout, cluster, witness } = machine;
  const setting = pgbouncerSetting(snapshot.view);
  const on = setting ?? cluster.pgbouncer;
  if (on !== cluster.pgbouncer) await editYaml(layout.machine, { 'cluster.pgbouncer': on });
  if (witness || (!on && setting === undefined)) return;
  if (!on) return await turnOff(context, machine);
  const created = await createFiles(machine);
  const starts = (await removeIfThere(layout.pgbouncerOff)) || created;
  if (starts) context.log('turned PgBouncer on');
  const addresses = snapshot.registry.machines.flatMap((one) => (one.witness ? [] : one.address));
  await listPoolers(context, machine, addresses);
  if (setting) await admitRole(context, machine, snapshot);
  if (await exists(layout.portsClosed)) return;
  if (starts && findProgram('pgbouncer') !== null) await awaitLogin(machine);
  if (processesOf(layout, 'pgbouncer').length === 0) throw new Error(await whyNotRunning(machine));
}

async function turnOff(context: DutyContext, machine: Machine): Promise<void> {
  const { layout } = machine;
  if (!(await exists(layout.pgbouncer)) && !(await exists(layout.pgbouncerUsers))) return;
  if (!(await exists(layout.pgbouncerOff))) {
    await createEmpty(layout.pgbouncerOff, 0o600);
    context.log('turned PgBouncer off');
  }
  await listPoolers(context, machine, []);
  await tellPgBouncer(machine, 'PAUSE');
  await stopPgBouncer(layout);
}

/** pgbouncer.ini comes last, because the launcher waits for it. @returns whether it is new */
async function createFiles(machine: Machine): Promise<boolean> {
  const { layout } = machine;
  if (await exists(layout.pgbouncer)) return false;
  const { pgbouncer: password } = await readPasswords(layout);
  if (!(await exists(layout.pgbouncerUsers)))
    await writeAtomically(layout.pgbouncerUsers, `"${PGBOUNCER_ROLE}" "${password}"\n`, 0o600);
  // The safe settings depend on the version, and a later correction would need a restart.
  if ((await installedVersion()) === '') return false;
  await writeAtomically(layout.pgbouncer, await newPgBouncerConfig(machine), 0o600);
  return true;
}

async function listPoolers(
  context: DutyContext,
  machine: Machine,
  addresses: readonly string[],
): Promise<void> {
  const { layout } = machine;
  const section: unknown = (await readDocument(layout.tenure))?.toJS().tenure;
  const edits = poolerEdits(
    section,
    poolerUrls(machine, addresses),
    await pgbouncerPassword(layout),
  );
  if (await editYaml(layout.tenure, edits)) context.requestReload();
}

/** The rules of an adopted server admit only its own users. The leader's machine changes those in /config. */
async function admitRole(
  context: DutyContext,
  { layout, name }: Machine,
  { view: { config, leader } }: Snapshot,
): Promise<void> {
  const path = ['postgresql', 'pg_hba'];
  const own = withPgBouncerRule(valueAt((await readDocument(layout.tenure))?.toJS(), path));
  if (own !== null) {
    await editYaml(layout.tenure, { 'postgresql.pg_hba': own });
    context.log(`added "${own[0]}" to ${layout.tenure}`);
    await reload(layout).catch(() => context.requestReload());
  }
  if (config.kind !== 'valid' || leader?.name !== name) return;
  const shared = withPgBouncerRule(valueAt(config.values, path));
  if (shared === null) return;
  const key = keysOfMachine(context.cluster().machine).config;
  const postgresql = { ...(config.values.postgresql as object), pg_hba: shared };
  const value = JSON.stringify({ ...config.values, postgresql });
  if (await context.cluster().etcd.replace(key, config.modRevision, { [key]: value }))
    context.log(`added "${shared[0]}" to the dynamic configuration`);
}

/** Holds back `edit-config` until clients can log in. logins.ts reports why they cannot. */
async function awaitLogin(machine: Machine): Promise<void> {
  const sql = await remoteSql(machine, machine.address, machine.ports.pgbouncer);
  await pollUntil(clock, { limitMs: START_MS, everyMs: POLL_MS }, () =>
    within(clock, RECHECK_MS, 'PgBouncer', sql('SELECT 1')).catch(() => null),
  );
}

async function whyNotRunning(machine: Machine): Promise<string> {
  const { layout, address, ports } = machine;
  if (findProgram('pgbouncer') === null)
    return `pgbouncer is not installed: ${installAdvice('pgbouncer')}`;
  if ((await installedVersion()) === '') return 'pgbouncer --version fails';
  if (await isListening(machine, address, ports.pgbouncer))
    return `${hostPort(address, ports.pgbouncer)} is in use; if the system's own PgBouncer has it, ${disableAdvice('pgbouncer')}`;
  if (allProcesses().some(({ pid }) => processArguments(pid).includes(layout.pgbouncer)))
    return 'PgBouncer is starting';
  return `PgBouncer does not run; see ${logCommand('tenure-pgbouncer')}, or run ${UPDATE_SERVICES} if that unit is missing or stopped`;
}
