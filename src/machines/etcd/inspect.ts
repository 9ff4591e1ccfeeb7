/** Collects the facts of `tenurectl doctor` about an etcd that `init` set up. */
import type { OwnEtcdFacts } from '../../health/facts.ts';
import { Cluster } from '../cluster.ts';
import { askStatus } from '../protocol.ts';
import { knownVoters, type Machine } from '../settings.ts';
import { differing } from './comparison.ts';
import { describeFault } from './data-directory.ts';
import { sampleMembers } from './samples.ts';
import { revokesLiveLeases } from './versions.ts';

/** Asks every machine about its etcd member. Null: there is no machine, or its etcd is external. */
export async function inspectOwnEtcd(machine: Machine | null): Promise<OwnEtcdFacts | null> {
  if (!machine?.cluster.own_etcd) return null;
  const cluster = new Cluster(machine);
  return await inspect(cluster).finally(() => cluster.close());
}

async function inspect(cluster: Cluster): Promise<OwnEtcdFacts> {
  const { machine } = cluster;
  const snapshot = await cluster.read().catch(() => null);
  const entries = snapshot?.registry.machines ?? [];
  const addresses = [
    ...new Set([machine.address, ...machine.peers, ...entries.map(({ address }) => address)]),
  ];
  const asking = Promise.all(addresses.map((one) => askStatus(machine, one)));
  const running = asking.then((all) => addresses.filter((_one, at) => all[at]?.known));
  const [samples, services] = await Promise.all([
    compareTwice(cluster, addresses, running),
    asking,
  ]);
  const different = differing(samples);
  const machines = addresses.map(async (address, index) => {
    const service = services[index];
    const sample = samples.find((one) => one.address === address);
    const told = service?.known
      ? service.value
      : { etcdFault: null, problems: ['it does not answer'] };
    const local = address === machine.address;
    return {
      name: [machine, ...entries].find((one) => one.address === address)?.name ?? address,
      voter: (snapshot?.voters ?? knownVoters(machine)).includes(address),
      learner: snapshot?.members.some((one) => one.address === address && one.learner) ?? false,
      compared: sample !== undefined,
      fault: local ? await describeFault(machine.layout) : (told.etcdFault ?? null),
      differs: different.includes(address),
      unsafeVersion: sample && revokesLiveLeases(sample.version) ? sample.version : null,
      problems: told.problems,
    };
  });
  return { quorum: snapshot !== null, machines: await Promise.all(machines) };
}

/**
 * Samples the members again if they differ, because one comparison can overlap a change of membership. It also does if the
 * member of a running machine was too slow, as even its first connection can be while the daemons collect their diagnostics.
 */
async function compareTwice(
  cluster: Cluster,
  addresses: readonly string[],
  running: Promise<readonly string[]>,
): ReturnType<typeof sampleMembers> {
  const first = await sampleMembers(cluster, addresses);
  const isComplete = (await running).every((one) => first.some(({ address }) => address === one));
  const agree = differing(first).length === 0;
  return isComplete && agree ? first : await sampleMembers(cluster, addresses);
}
