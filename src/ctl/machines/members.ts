/** `tenurectl member list` and `member remove`. */

import { messageOf } from '../../base/errors.ts';
import { isReachable } from '../../base/net/accepts.ts';
import { sudo } from '../../base/system-commands.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import { keeperWarning, switchProblem } from '../../core/model/in-progress.ts';
import { slotName } from '../../core/model/names.ts';
import { type Cluster, type Snapshot, withCluster } from '../../machines/cluster.ts';
import { isStandby, literal, remoteSql } from '../../machines/postgres/sql.ts';
import { askStatus } from '../../machines/protocol.ts';
import { type Entry, vacated, withoutMachine } from '../../machines/registry.ts';
import type { Machine } from '../../machines/settings.ts';
import type { ProcedureDefinition } from '../../procedures/procedure.ts';
import { runProcedure } from '../../procedures/runner.ts';
import { type Awaited, refuseProblems, stepFor } from '../../procedures/step-list.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { forgetMember } from '../forget-member.ts';
import { type Format, printRows } from '../formats.ts';
import type { ProcedureFlags } from './arguments.ts';
import * as ready from './readiness.ts';
import {
  awaitedLearners,
  credentialsNote,
  demotionNotes,
  removalProblems,
} from './removal-plan.ts';
import { withSession } from './session.ts';

export async function listMachines(
  terminal: Terminal,
  cluster: Cluster,
  format: Format,
): Promise<void> {
  const snapshot = await cluster.read();
  const { members, leaderId } = await cluster.observeEtcd(snapshot);
  const rows = snapshot.registry.machines.map(async ({ name, address, witness }) => {
    const member = members.find((one) => one.address === address);
    const seat = member?.id === leaderId ? 'leader' : member?.learner ? 'learner' : 'voter';
    const status = await askStatus(cluster.machine, address);
    return [
      name,
      address,
      witness ? 'witness' : 'database',
      member === undefined ? 'none' : `${seat}${member.healthy ? '' : ' (down)'}`,
      status.known ? status.value.problems.join('; ') || 'running' : 'no answer',
    ];
  });
  const columns = ['Member', 'Address', 'Kind', 'etcd', 'Service'].map((title) => ({ title }));
  printRows(
    terminal,
    format,
    columns,
    await Promise.all(rows),
    `Cluster: ${cluster.machine.scope}`,
  );
}

/** A member key says "streaming" for up to ttl after its machine has died, so each standby is asked. */
async function liveStandbys(machine: Machine, { view, registry }: Snapshot): Promise<string[]> {
  const asked = view.members.map(async ({ name, replicationState }) => {
    if (replicationState !== 'streaming') return [];
    const address = registry.machines.find((one) => one.name === name)?.address;
    if (address === undefined) return [name];
    const sql = await remoteSql(machine, address, machine.ports.postgres);
    return (await isStandby(sql).catch(() => false)) ? [name] : [];
  });
  return (await Promise.all(asked)).flat();
}

/** What the cluster lacks without this machine, although it may be removed. */
export async function removalWarnings(
  machine: Machine,
  snapshot: Snapshot,
  { name, witness }: Entry,
): Promise<string[]> {
  const isAlone = !witness && (await liveStandbys(machine, snapshot)).every((one) => one === name);
  const warnings = [
    keeperWarning(snapshot.view, name),
    isAlone
      ? 'no other standby streams, so the primary has the only current copy afterwards'
      : null,
  ];
  return warnings.flatMap((one) => (one === null ? [] : `Warning: ${one}.`));
}

export async function problemsOf(
  cluster: Cluster,
  snapshot: Snapshot,
  entry: Entry,
): Promise<string[]> {
  const { machine } = cluster;
  const { view } = snapshot;
  const upgrading = entry.witness ? null : switchProblem(view);
  if (upgrading !== null) return [upgrading];
  const { members, primary } = await cluster.observeEtcd(snapshot);
  const values = view.config.kind === 'valid' ? view.config.values : {};
  const sql =
    primary === null || entry.witness
      ? null
      : await remoteSql(machine, primary, machine.ports.postgres);
  const standbys = entry.witness ? [] : await liveStandbys(machine, snapshot);
  return removalProblems({
    ...entry,
    leader: view.leader?.name ?? null,
    primaryRuns: sql !== null && !(await isStandby(sql).catch(() => true)),
    standbys,
    asynchronous: view.members.flatMap(({ name, tags }) =>
      tags.nosync || tags.nofailover ? name : [],
    ),
    paused: parseBoolean(values.pause) === true,
    requiredStandbys: Number(parseBoolean(values.synchronous_mode_strict) === true),
    etcd: members,
  });
}

export async function removeMachine(
  terminal: Terminal,
  cluster: Cluster,
  name: string,
  options: ProcedureFlags,
): Promise<void> {
  const { layout, scope, witness, name: own } = cluster.machine;
  if (witness || name === own)
    throw new Error(
      `run this on a database machine${witness ? '' : ` other than ${name}`}${name === own ? `, or run ${sudo('tenurectl leave')} here` : ''}`,
    );
  const snapshot = await cluster.read();
  const { machines } = snapshot.registry;
  const entry = machines.find((one) => one.name === name);
  // A machine that is already marked as removed is left from an interrupted run.
  if (entry === undefined && !vacated(snapshot.registry, 'name').includes(name)) {
    if (snapshot.view.expected?.members.some((one) => one.name === name))
      return await withSession(cluster.machine, terminal, (one) =>
        forgetMember(one, name, options),
      );
    throw new Error(
      `cluster ${scope} has no machine ${name}, only ${machines.map((one) => one.name).join(', ')}`,
    );
  }
  await withSession(cluster.machine, terminal, (session) =>
    runProcedure(session, removal(terminal, cluster.machine, name, entry), options),
  );
  if (options.dryRun) return;
  const summary = await withCluster(layout, (current) => summaryAfter(current, entry)).catch(
    (error: unknown) => [`Warning: the remaining machines were not checked: ${messageOf(error)}`],
  );
  terminal.say(['', ...summary].join('\n'));
  terminal.say(credentialsNote(snapshot.registry, name, cluster.machine.cluster.own_etcd));
  terminal.say(`Removed ${name} from cluster ${scope}.`);
}

async function summaryAfter(cluster: Cluster, removed: Entry | undefined): Promise<string[]> {
  const { machine } = cluster;
  const after = await cluster.read();
  const runsOn =
    removed !== undefined &&
    !removed.witness &&
    vacated(after.registry, 'address').includes(removed.address) &&
    (await isReachable(removed.address, machine.ports.postgres));
  const lines = [
    ready.etcdSummary(after),
    runsOn &&
      `Warning: PostgreSQL still runs on ${removed.name}, and may serve old data. Run there: ${sudo('tenurectl leave')}`,
    (await liveStandbys(machine, after)).length === 0 && 'The primary now has no standby.',
  ];
  return lines.filter((one) => one !== false);
}

/** The machines whose HAProxy runs while their tenure-machine, which would change it, does not answer. */
async function unattendedProxies(machine: Machine, { registry }: Snapshot): Promise<string[]> {
  const asked = registry.machines.map(async ({ name, address, witness }) =>
    !witness &&
    (await isReachable(address, machine.ports.primary)) &&
    !(await askStatus(machine, address)).known
      ? [name]
      : [],
  );
  return (await Promise.all(asked)).flat();
}

interface RemovalFacts {
  readonly marked: boolean;
  readonly awaited: Awaited;
  readonly unattended?: readonly string[];
}

/** @param entry undefined: an earlier run has marked the machine as removed */
function removal(
  terminal: Terminal,
  { layout, scope, cluster: settings }: Machine,
  name: string,
  entry: Entry | undefined,
): ProcedureDefinition<RemovalFacts, null, 'mark'> {
  const conditions = [
    hasLeft(name),
    ...(settings.own_etcd ? [ready.etcdRests, learnerRuns] : []),
    slotsAreDropped(name),
    ready.machinesAgree,
  ];
  // A replacement may join under the same name before this run ends.
  let marked = entry === undefined;
  return {
    kind: 'member-remove',
    title: `Removing ${name}`,
    command: `tenurectl member remove ${name}`,
    question: entry ? `Remove ${name} (${entry.address}) from cluster ${scope}?` : null,
    keepsOtherRecord: true,
    stateSchema: null,
    observe: () =>
      withCluster(layout, async (cluster) => {
        const snapshot = await cluster.read();
        const isListed = snapshot.registry.machines.some((one) => one.name === name);
        if (isListed) return { marked, awaited: null };
        const awaited = await ready.firstAwaited(cluster, snapshot, conditions).catch(messageOf);
        if (awaited !== null) return { marked, awaited };
        return { marked, awaited, unattended: await unattendedProxies(cluster.machine, snapshot) };
      }),
    plan: () =>
      withCluster(layout, async (cluster) => {
        const snapshot = await cluster.read();
        const lines = [
          `${name} leaves etcd, the synchronous standbys, the replication slots and every HAProxy. If it runs, it stops its services. It keeps its data.`,
          ...demotionNotes(snapshot.registry, snapshot.voters, name),
          ...(entry ? await removalWarnings(cluster.machine, snapshot, entry) : []),
        ];
        const problems = entry ? await problemsOf(cluster, snapshot, entry) : [];
        return { state: null, lines, problems };
      }),
    next: (facts) => {
      if (!facts.marked) return { kind: 'act', action: 'mark', why: `Marking ${name} as removed` };
      const { unattended = [] } = facts;
      const but =
        unattended.length === 0
          ? ''
          : `, except that HAProxy on ${unattended.join(', ')} keeps it until tenure-machine runs there again`;
      if (facts.awaited === null)
        return { kind: 'done', why: `no running machine uses ${name}${but}` };
      const step = stepFor(facts.awaited);
      return { ...step, why: `Waiting: ${step.why}` };
    },
    act: async () => {
      await withCluster(layout, (cluster) => markRemoved(terminal, cluster, name));
      marked = true;
    },
  };
}

export async function markRemoved(
  terminal: Terminal,
  cluster: Cluster,
  name: string,
): Promise<void> {
  await cluster.update(async (snapshot) => {
    const { registry, members } = snapshot;
    const entry = registry.machines.find((one) => one.name === name);
    if (entry === undefined) return registry;
    // The cluster may have changed while the operator was asked.
    const pending = members.some((one) => vacated(registry, 'address').includes(one.address));
    refuseProblems(terminal, [
      ...(pending ? ['the removal of another machine has not finished'] : []),
      ...(await problemsOf(cluster, snapshot, entry)),
    ]);
    return withoutMachine(registry, entry);
  });
}

const hasLeft =
  (name: string): ready.Condition =>
  (_cluster, { view }) => {
    if (view.members.some((one) => one.name === name))
      return `${name} still has its member key, which lasts for ttl after its daemon has stopped`;
    return view.sync?.standbys.includes(name) ? `${name} is still a synchronous standby` : null;
  };

/** Holds once a voter that was turned into a learner has started again, unless its machine is down. */
const learnerRuns: ready.Condition = async ({ machine }, { members, registry }) => {
  for (const address of awaitedLearners(members, registry.machines))
    if ((await askStatus(machine, address)).known)
      return `the etcd learner on ${address} has not started`;
  return null;
};

const slotsAreDropped =
  (name: string): ready.Condition =>
  async ({ machine }, { view, registry }) => {
    const slot = slotName(name);
    if (view.status.retainSlots.includes(slot)) return `the leader still retains the slot ${slot}`;
    for (const { name: holder, address } of registry.machines) {
      if (!view.members.some((one) => one.name === holder && one.state === 'running')) continue;
      const sql = await remoteSql(machine, address, machine.ports.postgres);
      const found = await sql(
        `SELECT 1 FROM pg_replication_slots WHERE slot_name = ${literal(slot)}`,
      );
      if (found.length > 0) return `${holder} still has the slot ${slot}`;
    }
    return null;
  };
