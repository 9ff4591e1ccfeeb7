/** The next step of a rolling restart. It follows from the facts, so the command may be killed at any point. Pure. */

import { sudo } from '../../../base/system-commands.ts';
import { canRestart, outdatedText } from '../../../core/model/binaries.ts';
import { isPaused } from '../../../core/model/cluster.ts';
import { upgradeProblem } from '../../../core/model/in-progress.ts';
import {
  type LiveCluster,
  type LiveMember,
  liveMember,
  replayedBy,
  whyUnready,
} from '../../../procedures/members.ts';
import type { Step } from '../../../procedures/procedure.ts';
import { othersServeReads, type ReadsWait, readsWait, transactionWait } from '../reads.ts';
import { awaitSteadyHealth } from '../steady-health.ts';
import { isSwitchingOver, switchoverCandidates } from '../switchover.ts';
import type { Action, Facts, Limits, State, Turn } from './model.ts';
import {
  dueFor,
  dueStandbys,
  isLeftOut,
  lagsOnPurpose,
  leaderLowers,
  participants,
  participatingStandbys,
  pendingOn,
  whyInPlace,
} from './order.ts';
import {
  affectedByRenewal,
  awaitedService,
  isRenewed,
  nextRenewal,
  outdatedServices,
  titleOf,
  uncheckedMachines,
} from './renewals.ts';

type Next = Step<State, Action>;

export const PAUSED =
  'the cluster is paused, so PostgreSQL would not be started again; run tenurectl resume';

const SERVICES_NEED_MACHINE = `the services are renewed only by ${sudo('tenurectl')} on one of the cluster's machines`;

export function nextStep(facts: Facts, state: State, limits: Limits): Next {
  const { cluster } = facts;
  const { view, leader } = cluster;
  const obstacle = isPaused(view) ? PAUSED : upgradeProblem(view);
  if (obstacle !== null) return { kind: 'stop', why: obstacle };
  if (leader === null || isSwitchingOver(view))
    return wait(cluster, 'Waiting for the change of leader to end');
  if (leader.name !== facts.firstLeader && leader.name !== state.candidate)
    return { kind: 'stop', why: `${leader.name} has become the leader unexpectedly` };
  if (facts.machines === undefined && state.renewals?.length)
    return { kind: 'stop', why: SERVICES_NEED_MACHINE };
  const awaited = awaitedService(facts, state);
  if (awaited !== null) return wait(cluster, `Waiting: ${awaited}`);
  const ending = state.turn && endOfTurn(facts, leader, state, state.turn);
  if (ending !== null) return ending;
  const unsettled = awaitMembers(cluster, state);
  if (unsettled !== null) return unsettled;
  const [unstartable] = whyUnstartable(cluster);
  if (unstartable !== undefined) return { kind: 'stop', why: unstartable };
  const postgres = chooseTurn(cluster, leader, state);
  if (postgres !== null && 'why' in postgres) return postgres;
  const turn = nextRenewal(facts, state, postgres) ?? postgres;
  if (turn === null) return finish(facts, state);
  const keys = ['kind', 'name', 'leader', 'service'] as const;
  if (state.turn !== null && keys.every((key) => state.turn?.[key] === turn[key]))
    return takeTurn(facts, state, { ...turn, withdraws: state.turn.withdraws }, limits);
  // After the restart of its daemon, a standby stays out of the load balancer for that of PostgreSQL.
  const staysOut =
    state.turn === null && turn === postgres && view.procedure?.withoutReads === turn.name;
  if (facts.returning !== null && !staysOut)
    return {
      kind: 'wait',
      why: `Giving reads back to ${facts.returning}`,
      state: { ...state, turn: null },
    };
  const who = turn.kind === 'switchover' ? leader.name : subjectOf(turn);
  return {
    kind: 'wait',
    why: `Next is ${who} (${turn.reasons.join('; ')})`,
    state: { ...state, turn: { ...turn, withdraws: turn.withdraws || staysOut } },
    ...(staysOut && { withoutReads: turn.name }),
  };
}

const subjectOf = ({ name, service }: Turn): string =>
  service ? titleOf({ name, service }) : name;

/** A standby that is out of the load balancer stays out. */
function wait({ view }: LiveCluster, why: string, advance = 0): Extract<Next, { kind: 'wait' }> {
  const withoutReads = view.procedure?.withoutReads;
  return { kind: 'wait', why, advance, ...(withoutReads !== undefined && { withoutReads }) };
}

/** Null: the turn has had no effect yet. */
function endOfTurn(facts: Facts, leader: LiveMember, state: State, turn: Turn): Next | null {
  const { cluster } = facts;
  const { name, service } = turn;
  if (service !== undefined) {
    if (!isRenewed(facts, { name, service, instance: turn.startedAt })) return null;
    const why = `${service === 'haproxy-sessions' ? 'Ended' : 'Renewed'} ${subjectOf(turn)}`;
    return (
      awaitMembers(cluster, state) ?? { ...wait(cluster, why), state: { ...state, turn: null } }
    );
  }
  if (turn.kind === 'switchover')
    return leader.name === turn.leader
      ? null
      : { kind: 'wait', why: `${leader.name} is the leader`, state: { ...state, turn: null } };
  const startedAt = liveMember(cluster, name)?.live.postmaster_start_time;
  const restarted = startedAt !== undefined && startedAt !== turn.startedAt;
  // Even a drained member is waited for now, because its start shows that the others' will work.
  const unready = whyUnready(cluster, name);
  if (unready !== null) {
    const waiting = wait(cluster, `Waiting: ${unready}`, replayedBy(cluster, name));
    return restarted && turn.withdraws ? { ...waiting, withoutReads: name } : waiting;
  }
  if (!restarted) return null;
  const tried = [...state.tried, ...turn.reasons.map((reason) => ({ name, reason }))];
  const after = { ...state, tried, turn: null };
  if (!turn.lowers) return { kind: 'wait', why: `${name} is back`, state: after };
  return (
    awaitMembers(cluster, state) ?? {
      kind: 'wait',
      why: `${name} is back`,
      state: { ...after, ...afterLowering(cluster, leader) },
    }
  );
}

/** A standby reports no pending restart for a lowered limit, because Tenure keeps it at the primary's value. */
function afterLowering(cluster: LiveCluster, { live }: LiveMember): Partial<State> {
  return {
    postmasters: postmastersOf(participatingStandbys(cluster), 'a lowered limit'),
    loweredAt: live.xlog?.location ?? live.xlog?.replayed_location ?? 0,
  };
}

export function postmastersOf(
  members: readonly LiveMember[],
  reason: string,
): State['postmasters'] {
  return members.map(({ name, live }) => ({
    name,
    startedAt: live.postmaster_start_time ?? '',
    reason,
  }));
}

/** No restart begins unless every member is healthy, so at most one is out of service at a time. */
function awaitMembers(cluster: LiveCluster, state: State): Next | null {
  const [first] = unsettledMembers(cluster, state.members);
  return first ? wait(cluster, `Waiting: ${first.why}`, replayedBy(cluster, first.name)) : null;
}

/** The members that do not work, or whose pending changes are not known yet. The leader comes first. */
export function unsettledMembers(
  cluster: LiveCluster,
  expected: readonly string[],
): { readonly name: string; readonly why: string }[] {
  const { leader, members } = cluster;
  const names = new Set([
    ...(leader ? [leader.name] : []),
    ...members.map(({ name }) => name),
    ...expected,
  ]);
  return [...names].flatMap((name) => {
    if (
      isLeftOut(cluster, name) ||
      (cluster.view.removedMembers?.includes(name) && !liveMember(cluster, name))
    )
      return [];
    const why = whyUnready(cluster, name) ?? whyUninformed(cluster, name);
    return why === null ? [] : [{ name, why }];
  });
}

function whyUninformed(cluster: LiveCluster, name: string): string | null {
  const member = liveMember(cluster, name);
  if (!member?.tenure) return null;
  const { config } = cluster.view;
  const { config_revision: revision, binaries } = member.live.tenure ?? {};
  if (config.kind === 'valid' && revision !== config.modRevision)
    return `${name} has not applied the current configuration`;
  return binaries === undefined ? `${name} has not checked its installed version` : null;
}

export function whyUnstartable(cluster: LiveCluster): string[] {
  return participants(cluster).flatMap(({ name, live }) => {
    const binaries = live.tenure?.binaries;
    return binaries === undefined || canRestart(binaries)
      ? []
      : [`PostgreSQL would not start again on ${name}: ${outdatedText(binaries)}`];
  });
}

/** Returns a step if there is something to wait for, and null if no useful restart is left. */
function chooseTurn(cluster: LiveCluster, leader: LiveMember, state: State): Turn | Next | null {
  const turn = (kind: Turn['kind'], member: LiveMember): Turn => ({
    kind,
    name: member.name,
    leader: leader.name,
    startedAt: member.live.postmaster_start_time ?? '',
    reasons: dueFor(cluster, state, kind === 'switchover' ? leader : member),
    withdraws:
      member !== leader && !member.tags.noloadbalance && othersServeReads(cluster, member.name),
    lowers: member === leader && leaderLowers(cluster, state),
  });
  const [standby] = dueStandbys(cluster, state);
  if (standby !== undefined) return turn('restart', standby);
  const behind = participatingStandbys(cluster).find(
    (member) => !lagsOnPurpose(member) && replayedBy(cluster, member.name) < state.loweredAt,
  );
  if (behind !== undefined) {
    const why = `Waiting: ${behind.name} has not replayed the lowered limit`;
    return wait(cluster, why, replayedBy(cluster, behind.name));
  }
  if (dueFor(cluster, state, leader).length === 0) return null;
  if (whyInPlace(cluster, state) !== null) return turn('restart', leader);
  const names = switchoverCandidates(cluster);
  const name =
    names.find((one) => state.turn?.kind === 'switchover' && one === state.turn.name) ?? names[0];
  const candidate = name === undefined ? null : liveMember(cluster, name);
  return candidate
    ? turn('switchover', candidate)
    : wait(cluster, 'Waiting: no standby can take over yet');
}

function takeTurn(facts: Facts, before: State, turn: Turn, limits: Limits): Next {
  const { name, leader } = turn;
  const unsteady = awaitSteadyHealth(facts.unsteady, [leader, name], limits.timeoutMs);
  if (turn.kind === 'switchover' && unsteady !== null) return unsteady;
  const clients = awaitClients(facts, turn, limits);
  if (clients !== null) return clients;
  const withoutReads = turn.withdraws && { withoutReads: name };
  if (turn.kind === 'switchover')
    return {
      kind: 'act',
      why: `Switching over from ${leader} to ${name}`,
      action: { do: 'switchover', leader, candidate: name },
      state: { ...before, turn, candidate: name },
      ...withoutReads,
    };
  if (turn.service !== undefined) {
    const { service, startedAt: instance } = turn;
    const address = facts.machines?.find((one) => one.name === name)?.address ?? '';
    return {
      kind: 'act',
      why: `${service === 'haproxy-sessions' ? 'Ending' : 'Renewing'} ${subjectOf(turn)}`,
      action: { do: 'renew', name, address, service, instance },
      state: { ...before, turn },
      ...withoutReads,
    };
  }
  // The member refuses if its role has changed by then.
  const role = liveMember(facts.cluster, name)?.live.role ?? '';
  return {
    kind: 'act',
    why: `Restarting ${name}`,
    action: { do: 'restart', name, role },
    state: { ...before, turn },
    ...withoutReads,
  };
}

/** The members whose sessions the turn ends. A load balancer closes the reads of a standby that is promoted. */
export function affectedBy(cluster: LiveCluster, turn: Turn): string[] {
  const { kind, name, leader } = turn;
  if (kind === 'renew') return affectedByRenewal({ cluster }, turn);
  return kind === 'switchover' ? [leader, name] : [name];
}

function awaitClients({ cluster, reads, backup }: Facts, turn: Turn, limits: Limits): Next | null {
  const affected = affectedBy(cluster, turn);
  const isProxy = turn.service !== undefined && turn.service !== 'daemon';
  // A backup from a standby needs the primary too.
  if (
    backup !== null &&
    !limits.terminate &&
    !isProxy &&
    [backup.member, turn.leader].some((name) => affected.includes(name))
  )
    return {
      kind: 'wait',
      why: `Waiting for the backup on ${backup.member}`,
      advance: backup.progress,
    };
  // The primary's sessions outlast its daemon.
  if (turn.service === 'daemon' && turn.name === turn.leader) return null;
  for (const name of affected) {
    const found = reads.find((one) => one.name === name);
    if (found === undefined) return wait(cluster, `Checking the sessions on ${name}`);
    const { clients, watchedMs } = found;
    const seen =
      limits.terminate && clients !== 'unsupported'
        ? { ...found, clients: { count: 0, oldest: null } }
        : found;
    // A busy primary always has a transaction, so only those that were already running are waited for.
    const waiting: ReadsWait | null =
      name === turn.leader || isProxy
        ? transactionWait(seen, watchedMs)
        : readsWait(seen, turn.withdraws);
    if (waiting === null) continue;
    const { transaction, ...step } = waiting;
    if (transaction === undefined || watchedMs < limits.timeoutMs) return { kind: 'wait', ...step };
    return {
      kind: 'stop',
      why: `a transaction is still running on ${name} (${transaction}); let it end, or add --terminate`,
    };
  }
  return null;
}

function finish(facts: Facts, state: State): Next {
  const { cluster, machines } = facts;
  const { skipped = [] } = state;
  const members = participants(cluster);
  const left = members.flatMap((member) => {
    const reasons = pendingOn(state, member);
    if (reasons.length === 0) return [];
    const late = member !== cluster.leader && replayedBy(cluster, member.name) < state.loweredAt;
    const cause = late ? ', once it has replayed the WAL up to now' : ', although it was restarted';
    return [`${member.name} needs a restart (${reasons.join('; ')})${cause}`];
  });
  left.push(...outdatedServices(facts));
  if (left.length > 0)
    return { kind: 'stop', why: [...left, ...skipped].join('; '), abandoned: true };
  const versions = members.map(({ name, live }) => {
    const version = live.tenure?.binaries?.running;
    return version ? `${name} runs ${version}` : `${name} does not report its installed version`;
  });
  const drained = (cluster.view.drained ?? []).filter(({ name }) => isLeftOut(cluster, name));
  const notes = [
    versions.join(', '),
    ...drained.map(({ name }) => `${name} is drained and was left out`),
    ...skipped,
    ...uncheckedMachines(machines ?? []),
    // Only a cluster that init made has this key.
    ...(machines === undefined && cluster.view.machineAddresses ? [SERVICES_NEED_MACHINE] : []),
  ];
  return { kind: 'done', why: `no restart is pending; ${notes.join('; ')}` };
}
