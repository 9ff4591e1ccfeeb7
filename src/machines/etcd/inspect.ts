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
  const statuses = addresses.map((one) =>
    cluster.etcd.status(cluster.etcdUrl(one)).catch(() => null),
  );
  const running = Promise.all(statuses).then((all) => addresses.filter((_one, at) => all[at]));
  const comparing = compareTwice(cluster, addresses, running);
  const machines = addresses.map(async (address, index) => {
    const [{ compared, differing }, service, etcd] = await Promise.all([
      comparing,
      askStatus(machine, address),
      statuses[index],
    ]);
    const told = service.known
      ? service.value
      : { etcdFault: null, problems: ['it does not answer'] };
    const local = address === machine.address;
    return {
      name: [machine, ...entries].find((one) => one.address === address)?.name ?? address,
      voter: (snapshot?.voters ?? knownVoters(machine)).includes(address),
      learner: snapshot?.members.some((one) => one.address === address && one.learner) ?? false,
      compared: compared.includes(address),
      fault: local ? await describeFault(machine.layout) : (told.etcdFault ?? null),
      differs: differing.includes(address),
      unsafeVersion: etcd && revokesLiveLeases(etcd.version) ? etcd.version : null,
      problems: told.problems,
    };
  });
  return { quorum: snapshot !== null, machines: await Promise.all(machines) };
}

interface Comparison {
  readonly compared: readonly string[];
  readonly differing: readonly string[];
}

/**
 * Compares the members again if they differ, because one comparison can overlap a change of membership. It also does if a
 * running member was too slow, as it can be while the daemons collect their diagnostics.
 */
async function compareTwice(
  cluster: Cluster,
  addresses: readonly string[],
  running: Promise<readonly string[]>,
): Promise<Comparison> {
  const compare = async (): Promise<Comparison> => {
    const all = await sampleMembers(cluster, addresses);
    return {
      compared: all.map(({ address }) => address),
      differing: differing(all),
    };
  };
  const first = await compare();
  const isComplete = (await running).every((address) => first.compared.includes(address));
  return isComplete && first.differing.length === 0 ? first : await compare();
}
