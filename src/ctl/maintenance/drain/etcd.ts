/** What switching off the drained machine means for etcd. Pure. */

import { preferredEtcdLeader } from '../../../core/model/etcd-leader.ts';
import { upstreamOf } from '../../../core/situation.ts';
import type { EtcdVoter } from '../../../protocol/etcd-voters.ts';
import type { DrainFacts } from './facts.ts';

const named = ({ name }: EtcdVoter): string => `the etcd member "${name}"`;

const unknownQuorum = (why: string): string =>
  `it is unknown whether etcd keeps its quorum (${why}); --skip-etcd-check leaves that to you`;

function votersOf({ etcd }: DrainFacts): readonly EtcdVoter[] {
  return etcd?.known ? etcd.value : [];
}

export function localVoters(facts: DrainFacts): readonly EtcdVoter[] {
  return votersOf(facts).filter(({ local }) => local);
}

/** The other drained member on whose machine the voter runs. That machine may be switched off at any time. */
function drainedWith({ view, name }: DrainFacts, { id }: EtcdVoter): string | undefined {
  return view.drained?.find((one) => one.name !== name && one.etcd?.includes(id))?.name;
}

function remainingVoters(facts: DrainFacts): readonly EtcdVoter[] {
  return votersOf(facts).filter((one) => one.healthy && !one.local && !drainedWith(facts, one));
}

/** Null: etcd keeps its quorum without the machine. */
export function quorumProblem(facts: DrainFacts): string | null {
  const { etcd, name, view } = facts;
  if (etcd === null) return null;
  if (!etcd.known) return unknownQuorum(etcd.why);
  const [local, remaining] = [localVoters(facts), remainingVoters(facts)];
  if (local.length === 0) return null;
  const needed = Math.floor(etcd.value.length / 2) + 1;
  if (remaining.length >= needed) {
    const unchecked = view.drained?.find((one) => one.name !== name && one.etcd === null);
    return unchecked ? unknownQuorum(`${unchecked.name} was drained without that check`) : null;
  }
  const others = etcd.value
    .filter((one) => !one.local && !remaining.includes(one))
    .map((one) => {
      const drained = drainedWith(facts, one);
      return `${named(one)} is ${drained ? `on the drained ${drained}` : 'down'}`;
    });
  const causes = [`the machine of ${name} runs ${local.map(named).join(' and ')}`, ...others];
  return `etcd would lose its quorum, ${needed} of ${etcd.value.length}: ${causes.join('; ')}. If the machine stays on, add --skip-etcd-check`;
}

/** The voter that is to lead etcd; null if the present leader may stay. */
export function etcdSuccessor(facts: DrainFacts): EtcdVoter | null {
  if (!localVoters(facts).some(({ leader }) => leader)) return null;
  const primary = (facts.leader && upstreamOf(facts.leader)?.host) ?? '';
  const remaining = remainingVoters(facts);
  const preferred = preferredEtcdLeader(remaining, ({ hosts }) => ({
    hasPrimary: hosts.includes(primary),
  }));
  return preferred ?? remaining[0] ?? null;
}
