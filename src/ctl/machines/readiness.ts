/** The conditions that a command verifies before it reports success, and the report. */

import { messageOf } from '../../base/errors.ts';
import { fixedIn, hasBehavior } from '../../base/program-versions.ts';
import { sudo } from '../../base/system-commands.ts';
import { RESTRICT_CLIENTS } from '../../config/access.ts';
import { loadClientFile } from '../../config/client.ts';
import { waitsForDelay } from '../../core/model/delayed-standby.ts';
import type { Known } from '../../core/model/known.ts';
import { type Cluster, type Snapshot, withCluster } from '../../machines/cluster.ts';
import { nextEtcdChange } from '../../machines/etcd/membership.ts';
import { hostPort, httpsUrl, type Layout, localAddress } from '../../machines/layout.ts';
import { isStandby, remoteSql, type Sql } from '../../machines/postgres/sql.ts';
import { askStatus, type Status } from '../../machines/protocol.ts';
import { mayHavePrimary } from '../../machines/sites/record.ts';
import { findProgram, output } from '../../machines/system/programs.ts';
import { HttpMemberApi } from '../../peers/member-api.ts';
import { stateOf } from '../../peers/member-status.ts';
import { jobFailureOf } from '../../procedures/job-failures.ts';
import { type Awaited, type Step, waitFor } from '../../procedures/step-list.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { connectionSummary } from './connection/command.ts';
import { describeAwaited } from './removal-plan.ts';

export type Condition = (cluster: Cluster, snapshot: Snapshot) => Promise<Awaited> | Awaited;

/** What the first condition that does not hold waits for. */
export async function firstAwaited(
  cluster: Cluster,
  snapshot: Snapshot,
  conditions: readonly Condition[],
): Promise<Awaited> {
  for (const condition of conditions) {
    const awaited = await condition(cluster, snapshot);
    if (awaited !== null) return awaited;
  }
  return null;
}

interface Waiter {
  readonly terminal: Terminal;
  readonly layout: Layout;
  /** Seconds. */
  readonly timeout?: number | undefined;
}

/** Waits until all conditions hold for one snapshot. */
export function waitStep(
  { terminal, layout, timeout }: Waiter,
  title: string,
  ...conditions: readonly Condition[]
): Step {
  // Each attempt connects anew, because the certificate may be renewed during a long clone.
  const check = (): Promise<Awaited> =>
    withCluster(layout, async (cluster) => firstAwaited(cluster, await cluster.read(), conditions));
  return { title, run: () => waitFor(terminal, check, timeout) };
}

export const postgresRuns: Condition = async ({ machine: { name, layout } }, { view }) => {
  // The member key outlives a crash, and gives no cause.
  const config = loadClientFile(layout.tenure);
  const live = await stateOf(
    { members: new HttpMemberApi(config) },
    { name, apiUrl: config.apiUrl ?? null },
  );
  if (typeof live === 'string') return `the daemon of ${name} does not answer (${live})`;
  const member = view.members.find((one) => one.name === name);
  if (member?.state === 'running' && live.state === 'running') {
    if (view.leader?.name === name)
      return view.config.kind === 'valid' ? null : '/config is not set';
    if (member.replicationState === 'streaming' || waitsForDelay(member)) return null;
  }
  const { job, why } = live.tenure ?? {};
  // The daemon ends a job that makes no progress.
  if (job?.outcome === null)
    return { busy: `the ${job.kind} of ${name} is running (${job.phase})` };
  const awaited =
    live.state === 'running'
      ? `${name} does not stream yet`
      : `the state of ${name} is "${live.state}"`;
  return jobFailureOf(name, live) ?? (why ? `${awaited}: ${why}` : awaited);
};

/** Until then, the loss of the primary would not be followed by a takeover with this standby's vote. */
export const confirmsCommits: Condition = ({ machine: { name } }, { view }) => {
  const values = view.config.kind === 'valid' ? view.config.values : {};
  // With other settings or tags, some standbys are left out on purpose.
  const zones = JSON.stringify(values.tenure ?? {}).includes('synchronous_cross_zone');
  const tags = view.members.find((one) => one.name === name)?.tags;
  const expected =
    mayHavePrimary(view) &&
    values.synchronous_mode === 'quorum' &&
    !zones &&
    !tags?.nosync &&
    !tags?.nofailover;
  const listed = view.leader?.name === name || view.sync?.standbys.includes(name);
  return listed || !expected ? null : `${name} is not a synchronous standby yet`;
};

export const etcdRests: Condition = async (cluster, snapshot) => {
  if (!cluster.machine.cluster.own_etcd) return null;
  const state = await cluster.observeEtcd(snapshot);
  if (state.leaderId === null) return 'etcd has no leader';
  const change = nextEtcdChange(state);
  if (change === null) return null;
  const leader = state.members.find(({ id }) => id === state.leaderId)?.address ?? '';
  const status = await askStatus(cluster.machine, leader);
  const problems = status.known ? status.value.problems : ['it does not answer'];
  const why = problems.length > 0 ? ` (${problems.join('; ')})` : '';
  return `tenure-machine on ${leader} has yet to ${describeAwaited(change, state.removed)}${why}`;
};

export const ownEtcdRuns: Condition = async (cluster, { members, voters, registry }) => {
  const { address, ports, cluster: settings } = cluster.machine;
  if (!settings.own_etcd) return null;
  const hint = `check that the machines reach each other on port ${ports.etcdPeer}`;
  if (registry.machines.some((one) => one.address === address && one.etcdFailed))
    return `the etcd member of this machine did not start; ${hint}`;
  if (!members.some((one) => one.address === address)) {
    if (voters.length >= 3) return null;
    const why = 'this machine has no etcd member yet';
    const learner = members.find((one) => one.learner)?.address;
    return learner === undefined
      ? why
      : { why, advice: `check tenure-etcd on ${learner}, whose learner must become a voter first` };
  }
  const status = await cluster.etcd.status(cluster.etcdUrl(address)).catch(() => null);
  return status?.leaderId
    ? null
    : { why: 'the etcd member of this machine does not answer yet', advice: hint };
};

/** A machine that is down catches up when it returns. */
export const machinesAgree: Condition = async ({ machine }, { registry, membership }) => {
  if (!registry.machines.some(({ name }) => name === machine.name))
    return 'tenure-machine has not registered this machine';
  const behind = registry.machines.map(async ({ name, address }) => {
    const status = await askStatus(machine, address);
    if (!status.known) return name === machine.name ? 'tenure-machine does not answer' : null;
    if (status.value.applied === membership) return null;
    return [`${name} has not updated its files yet`, ...status.value.problems].join('; ');
  });
  return (await Promise.all(behind)).find((reason) => reason !== null) ?? null;
};

const problemsIn = (status: Known<Status>): readonly string[] =>
  status.known ? status.value.problems : [];

function whyNotPrimary(proxy: string, sql: Sql): Promise<string | null> {
  const problem = `${proxy} does not lead to the primary`;
  return isStandby(sql).then(
    (standby) => (standby ? problem : null),
    (error: unknown) => `${problem} (${messageOf(error)})`,
  );
}

export const proxyReachesPrimary: Condition = async ({ machine }, { view }) => {
  // A new machine's proxies admit no client until tenure-machine has applied the list.
  const status = await askStatus(machine, machine.address);
  if (status.known && status.value.configRevision === 0)
    return 'tenure-machine has not applied /config yet';
  const problem = problemsIn(status).find((one) => one.includes(RESTRICT_CLIENTS));
  if (problem !== undefined) return problem;
  if (mayHavePrimary(view) === false) return null;
  const sql = await remoteSql(machine, localAddress(machine.address), machine.ports.primary);
  return await whyNotPrimary('HAProxy', sql);
};

export const poolerReachesPrimary: Condition = async ({ machine }, { view }) => {
  if (!machine.cluster.pgbouncer || mayHavePrimary(view) === false) return null;
  const sql = await remoteSql(machine, machine.address, machine.ports.pgbouncer);
  const why = await whyNotPrimary('PgBouncer', sql);
  return why && [why, ...problemsIn(await askStatus(machine, machine.address))].join('; ');
};

export function etcdSummary({ members, voters, registry }: Snapshot): string {
  const nameAt = (address: string): string =>
    registry.machines.find((one) => one.address === address)?.name ?? address;
  const names = voters.map(nameAt).join(', ');
  if (voters.length === 0) return 'etcd: external.';
  if (voters.length > 1) return `etcd: ${voters.length} voters (${names}).`;
  const learner = members.find((one) => one.learner);
  const also = learner ? ` and a learner (${nameAt(learner.address)})` : '';
  return `etcd: one voter (${names})${also}. Until the cluster has three machines, it stops if ${names} is lost.`;
}

export async function report(terminal: Terminal, cluster: Cluster): Promise<void> {
  const { name, scope, address, witness, layout, ports, cluster: settings } = cluster.machine;
  const snapshot = await cluster.read();
  const leads = snapshot.view.leader?.name === name;
  const standby = cluster.machine.read_only ? 'a read-only standby' : 'a streaming standby';
  const leader = mayHavePrimary(snapshot.view) === false ? 'the standby leader' : 'the primary';
  const role = witness ? 'a witness' : leads ? leader : standby;
  terminal.say(`\n${name} is ${role} of cluster ${scope}.\n${etcdSummary(snapshot)}`);
  if (snapshot.registry.adoption?.phase === 'joining')
    terminal.say(`If all members have joined, run on one of them: ${sudo('tenurectl adopt')}`);
  if (witness) return;
  terminal.say(`\n${connectionSummary(cluster.machine, snapshot)}`);
  if (cluster.machine.read_only)
    terminal.say(`  Reports:    ${hostPort(address, ports.postgres)}  (this standby only)`);
  terminal.say(`  Dashboard:  ${httpsUrl(address, ports.rest)}/ui  (user admin)`);
  terminal.say(`  Passwords:  ${layout.passwords}`);
  terminal.say(`  Alerts:     ${sudo('tenurectl secret set notify-webhook')}  (asks for the URL)`);
  if (settings.pgbouncer) await warnOfOldPgBouncer(terminal);
  if (settings.adopted !== undefined && settings.former === undefined)
    terminal.say(`
The adopted server's pg_hba rules apply, and clients of these ports arrive from the machines' addresses.
Allow those with: tenurectl edit-config --append postgresql.pg_hba='RULE'`);
}

async function warnOfOldPgBouncer(terminal: Terminal): Promise<void> {
  const version = await output(findProgram('pgbouncer') ?? 'pgbouncer', '--version').catch(
    () => '',
  );
  if (hasBehavior('lacksPreparedStatements', version))
    terminal.warn(
      `\nWarning: PgBouncer ${/\d+\.\d+/.exec(version)?.[0]} does not support prepared statements, which psycopg and asyncpg use by default. Turn them off in the driver, or install ${fixedIn('lacksPreparedStatements')} or later.`,
    );
}
