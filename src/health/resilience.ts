/** Whether writes would continue after the loss of any one machine. Machines are told apart by their addresses. Pure. */

import { sudo } from '../base/system-commands.ts';
import { parseTags } from '../core/model/tags.ts';
import {
  type ClusterStatus,
  hasSynchronousState,
  type MemberStatus,
  type VoterStatus,
} from '../protocol/cluster-status.ts';
import type { Finding, HealthSummary } from '../protocol/health.ts';
import { NO_REPORT_YET } from '../protocol/problem-texts.ts';
import { knowsCommitSettings, WEAK_COMMIT_IDS } from './checks/commits.ts';
import { kindOf } from './checks/index.ts';
import { failedLoginOf, refusedChecksOf } from './checks/refusals.ts';
import { diagnosticsOf, type Facts, hostIn, mayBePrimary, statusOf } from './facts.ts';
import { isIsolated } from './isolation.ts';
import { isLockedOut, lacksQuorum } from './quorum-loss.ts';
import { mayServe, SLOW } from './slow-members.ts';

type Resilience = Pick<HealthSummary, 'survivesMachineLoss' | 'resilience'>;

const no = (machine: string, why: string): Resilience => ({
  survivesMachineLoss: false,
  resilience: `The cluster would not survive the loss of ${machine}: ${why}.`,
});

const unknown = (why: string): Resilience => ({
  survivesMachineLoss: null,
  resilience: `Whether the cluster can survive the loss of a machine is unknown: ${why}.`,
});

/** The other machines may have a quorum behind a broken network, or every request may merely have timed out. */
const NO_QUORUM: Resilience = {
  survivesMachineLoss: null,
  resilience: `etcd has lost its quorum, or this machine is cut off from it. An overloaded machine can also look like this, so repeat the check on another one. Start or reconnect the voters that are down. Only if they are lost for good, run ${sudo('tenurectl recover')}.`,
};

export function resilienceOf(facts: Facts, findings: readonly Finding[]): Resilience {
  if (isLockedOut(facts)) return unknown('the CA was replaced without this machine');
  if (facts.status.known && isIsolated(facts))
    return unknown(`${facts.status.value.source} is isolated`);
  if (lacksQuorum(facts)) return NO_QUORUM;
  if (!facts.status.known) return unknown(facts.status.why);
  const status = facts.status.value;
  if (!status.etcd.reachable) return unknown(`${status.source} cannot read etcd`);
  const leader = status.members.find(({ name }) => name === status.leader?.name);
  if (leader?.stale === NO_REPORT_YET) return unknown(`${leader.name} has not reported yet`);
  if ((!leader?.server && !mayServe(status)) || leader?.resources?.failedLogin?.broken)
    return { survivesMachineLoss: false, resilience: 'The cluster has no working primary now.' };
  if (findings.some(({ id }) => id === SLOW)) return unknown('members answer too slowly');
  if (!leader?.server) return unknown(`${leader?.name} has its lease, but does not answer`);
  const obstacles = [withoutLeader(status, leader), ...withoutVoters(status)].filter(
    (one) => one !== null,
  );
  return (
    obstacles.find(({ survivesMachineLoss }) => survivesMachineLoss === false) ??
    obstacles[0] ??
    doubt(facts, status, findings) ?? {
      survivesMachineLoss: true,
      resilience: `The cluster would survive the loss of any one machine${lostCommits(facts, status, leader, findings)}.`,
    }
  );
}

function withoutLeader(status: ClusterStatus, leader: MemberStatus): Resilience | null {
  const { name, host } = leader;
  if (status.paused) return no(name, 'it is paused, so there is no automatic failover');
  const standbys = status.members.filter((one) => one !== leader);
  const candidates = standbys.filter(({ promotion, drained }) => promotion?.eligible && !drained);
  if (status.failoverCandidate === null || candidates.length === 0) {
    const unreported = standbys.find(({ stale }) => stale === NO_REPORT_YET);
    if (unreported) return unknown(`${unreported.name} has not reported yet`);
    return no(name, standbys.length === 0 ? 'there is no standby' : 'no standby could be promoted');
  }
  if (candidates.every(({ resources }) => resources?.reserve?.refuses))
    return no(name, 'every failover candidate has a full disk');
  if (candidates.every((one) => one.host === host))
    return no(name, 'every failover candidate runs on the same machine');
  // The election needs the answer of a standby that may be the only one with a commit.
  const beside = standbys.find((one) => one.host === host && hasSynchronousState(one));
  if (beside) return no(name, `the synchronous standby ${beside.name} runs on the same machine`);
  if (leader.role === 'standby_leader') return null;
  if (status.synchronousMode === 'off' && standbys.some(hasSynchronousState))
    return unknown('commits wait for synchronous_standby_names, which Tenure does not manage here');
  return status.synchronousModeStrict ? inStrictMode(status, leader, standbys) : null;
}

/** Commits need a standby, both after a failover and after the loss of a standby's machine. */
function inStrictMode(
  { failoverCandidate }: ClusterStatus,
  leader: MemberStatus,
  standbys: readonly MemberStatus[],
): Resilience | null {
  const why = 'with synchronous_mode_strict, no standby would be left to confirm commits';
  const able = standbys.filter(({ state, tags, drained }) => {
    const { nosync, syncPriority } = parseTags(tags);
    return state === 'streaming' && !drained && !nosync && syncPriority > 0;
  });
  if (!able.some(({ name, host }) => name !== failoverCandidate && host !== leader.host))
    return no(leader.name, why);
  const only = able.find(({ host }) => able.every((other) => other.host === host));
  return only ? no(only.name, why) : null;
}

function* withoutVoters({
  etcd,
  members,
  source,
  failsafeMode,
}: ClusterStatus): Generator<Resilience> {
  const { voters } = etcd;
  if (voters === undefined) return yield unknown(`${source} has not listed etcd's voters`);
  const quorum = Math.floor(voters.length / 2) + 1;
  // A drained machine may be switched off at any time.
  const usable = voters.filter(({ healthy, drained }) => healthy !== false && !drained);
  for (const { name, host } of voters.filter(({ healthy }) => healthy !== false)) {
    const left = usable.filter((other) => other.host !== host);
    if (left.filter(({ healthy }) => healthy).length >= quorum) continue;
    const member = members.find((one) => one.host === host);
    const machine = member?.name ?? `the machine of the etcd member ${name}`;
    if (left.length >= quorum) yield unknown(`${source} does not reach all of etcd's voters`);
    else if (failsafeMode && member === undefined)
      yield unknown(`without ${machine}, only failsafe_mode could keep the primary running`);
    else yield no(machine, whyNoQuorum(voters, left.length));
  }
}

function whyNoQuorum(voters: readonly VoterStatus[], left: number): string {
  if (voters.length === 1) return "it runs etcd's only voter";
  const causes = voters
    .filter(({ healthy, drained }) => healthy === false || drained)
    .map(({ name, drained }) => `${name} is ${drained ? 'drained' : 'down'}`);
  const because = causes.length > 0 ? ` (${causes.join(', ')})` : '';
  return `etcd would have no quorum, with ${left} of ${voters.length} voters${because}`;
}

/** The status is a few seconds older than what `doctor` finds, and knows nothing of the diagnostics. */
function doubt(
  facts: Facts,
  status: ClusterStatus,
  findings: readonly Finding[],
): Resilience | null {
  const found = findings.find((one) => endangersFailover(status, one));
  if (found) return unknown(`see ${found.id}${found.member === null ? '' : ` on ${found.member}`}`);
  const gone = facts.members.find(
    ({ name, unreachable }) => unreachable && statusOf(facts, name)?.server,
  );
  if (gone) return unknown(`the daemon of ${gone.name} has not answered`);
  const untried = status.members.flatMap((member) => whyUntried(facts, member) ?? []);
  return untried[0] === undefined ? null : unknown(untried[0]);
}

/** A check that a running server refuses or leaves unanswered has shown nothing, whatever the finding's severity. */
function whyUntried(facts: Facts, { name, server, drained }: MemberStatus): string | null {
  if (drained) return null;
  const diagnostics = diagnosticsOf(facts, name);
  const login = failedLoginOf(facts, name);
  if (login) return `a new login to ${name} fails (${login.error})`;
  const [refusal] = refusedChecksOf(facts, name);
  if (refusal) return `${name} refuses the check of ${refusal.what}`;
  if (server === null || diagnostics === undefined) return null;
  const { settings, logins, policy } = diagnostics;
  if (!settings.known) return `${name} has not answered the checks (${settings.why})`;
  const refused = (logins.known ? logins.value : []).find(
    ({ outcome, purpose, target }) =>
      outcome === 'unknown' &&
      (purpose === 'replication' || policy.usePgRewind) &&
      mayBePrimary(facts, target) &&
      statusOf(facts, target)?.server,
  );
  return refused ? `${refused.target} refuses a login of ${name} (${refused.error})` : null;
}

function endangersFailover({ etcd }: ClusterStatus, { id, severity, subject }: Finding): boolean {
  // The count of the voters already lacks one that is known to be away.
  if (id === 'etcd.unreachable' && severity === 'warning')
    return !etcd.voters?.some(
      ({ host, healthy, drained }) => (healthy === false || drained) && host === hostIn(subject),
    );
  return (
    severity === 'error' &&
    (kindOf(id).endangersFailover ?? /^(failover|etcd|timing|rewind)\./.test(id))
  );
}

function lostCommits(
  facts: Facts,
  status: ClusterStatus,
  leader: MemberStatus,
  findings: readonly Finding[],
): string {
  if (leader.role === 'standby_leader') return ', as a standby cluster';
  const loses = (why: string): string => `, but could lose the latest commits: ${why}`;
  if (status.synchronousMode === 'off') return loses('replication is asynchronous');
  if (!status.members.some(hasSynchronousState)) return loses('no standby is synchronous');
  const weak = findings.find(({ id }) => WEAK_COMMIT_IDS.includes(id));
  if (weak) return loses(weak.problem.replace(/\.$/, ''));
  if (!knowsCommitSettings(facts)) return ', but synchronous_commit has not been checked yet';
  // A session may still turn synchronous_commit off.
  return ', and lose no synchronous commit';
}
