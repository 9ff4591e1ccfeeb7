/** Decides whether a machine may be removed, and what etcd must still do afterwards. */
import type { EtcdState } from './etcd-plan.ts';

export interface Removal {
  readonly name: string;
  readonly address: string;
  readonly witness: boolean;
  /** The holder of the leader key. */
  readonly leader: string | null;
  /** The leader's PostgreSQL was just seen running as a primary. */
  readonly primaryRuns: boolean;
  /** The standbys that stream. */
  readonly standbys: readonly string[];
  readonly paused: boolean;
  /** How many standbys commits wait for even when they are gone: 1 in strict mode, otherwise 0. */
  readonly requiredStandbys: number;
  /** Empty with an external etcd. */
  readonly etcd: EtcdState['members'];
}

/** The reasons not to remove the machine. */
export function removalProblems(removal: Removal): string[] {
  return [...(removal.witness ? [] : dataProblems(removal)), ...quorumProblems(removal)];
}

function dataProblems(removal: Removal): string[] {
  const { name, leader, standbys } = removal;
  const others = standbys.filter((one) => one !== name);
  const problems: string[] = [];
  if (leader === name && others.length === 0)
    problems.push(`${name} is the leader and no standby streams, so it has the only current copy`);
  else if (leader === name)
    problems.push(`${name} is the leader; run tenurectl switchover, or wait for the failover`);
  else if (leader === null || !removal.primaryRuns)
    problems.push(`no other member runs as the primary, so ${name} may have the only current copy`);
  else if (others.length < removal.requiredStandbys)
    problems.push(`with synchronous_mode_strict, commits would wait for ever without ${name}`);
  if (removal.paused)
    problems.push('the cluster is paused, and would keep the slots; run tenurectl resume');
  return problems;
}

function quorumProblems({ name, address, etcd }: Removal): string[] {
  if (!etcd.some((one) => one.address === address && !one.learner)) return [];
  const others = etcd.filter((one) => one.address !== address);
  const voters = others.filter(({ learner }) => !learner);
  // The only voter hands over to the learner.
  const remaining = voters.length > 0 ? voters : others;
  const down = remaining.filter(({ healthy }) => !healthy).map((one) => one.address);
  if (remaining.length === 0) return [`${name} has the only member of etcd`];
  if (2 * down.length < remaining.length) return [];
  return [`etcd would lose its quorum, because its member on ${down.join(', ')} is down`];
}

/** The addresses of the machines on which an etcd learner is yet to start. */
export function awaitedLearners(
  members: readonly { address: string; learner: boolean; name: string }[],
  machines: readonly { address: string; etcdFailed?: boolean | undefined }[],
): string[] {
  const learner = members.find((one) => one.learner);
  if (learner !== undefined) return learner.name === '' ? [learner.address] : [];
  if (members.length >= 3) return [];
  // A removed voter's etcd exits, and its machine gets a learner only after the unit has restarted.
  return machines
    .filter((one) => !one.etcdFailed && !members.some(({ address }) => address === one.address))
    .map(({ address }) => address);
}
