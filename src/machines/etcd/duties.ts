/** What tenure-machine does for the cluster's own etcd in each round, also while its machine is being removed. */
import { clock } from '../../base/clock.ts';
import { isDrained } from '../../core/model/drain.ts';
import type { Cluster, Snapshot } from '../cluster.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { httpsUrl } from '../layout.ts';
import { withEtcdFailed } from '../registry.ts';
import { describeChange, type EtcdChange, hasFinalMembers, nextEtcdChange } from './membership.ts';
import { removeFaultyMember, updateEtcdFile } from './own-member.ts';
import { writesQuickly } from './successor.ts';

/** A member that was too slow for etcd's leadership is tried again after this time. */
const SLOW_FOR_MS = 20_000;

export function etcdDuties(context: DutyContext): Duty[] {
  const { cluster, log } = context;
  const { machine } = cluster();
  let offered = false;
  // A machine whose learner did not start gets one more attempt for each start of this service.
  const offer = async (): Promise<void> => {
    if (offered) return;
    await cluster().update(({ registry }) => withEtcdFailed(registry, machine.address, false));
    offered = true;
  };
  return [
    { name: 'update etcd.yml', follow: (snapshot) => updateEtcdFile(machine, snapshot, log) },
    {
      name: "replace this machine's etcd member",
      follow: (snapshot) => removeFaultyMember(cluster(), snapshot, log),
    },
    { name: 'offer this machine to etcd', follow: offer },
    membershipDuty(context),
  ];
}

/** Only the machine of etcd's leader changes etcd, so that two never do so at once. */
function membershipDuty(context: DutyContext): Duty {
  let pending: { readonly text: string; readonly since: number } | null = null;
  /** When each address was last found slow. */
  const slowAt = new Map<string, number>();
  const follow = async (snapshot: Snapshot): Promise<void> => {
    const cluster = context.cluster();
    const { address, name } = cluster.machine;
    const { members, registry, view, voters } = snapshot;
    const mayChange =
      !hasFinalMembers(members, registry.machines) ||
      view.leader?.name === name ||
      isDrained(view, name);
    const own =
      mayChange && voters.includes(address)
        ? await cluster.etcd.status(cluster.etcdUrl(address))
        : null;
    const leads = own !== null && own.id === own.leaderId;
    const slow = [...slowAt].flatMap(([one, at]) => (clock.now() - at < SLOW_FOR_MS ? [one] : []));
    const change = leads
      ? nextEtcdChange({ ...(await cluster.observeEtcd(snapshot)), slow })
      : null;
    const text = change === null ? '' : describeChange(change);
    if (pending?.text !== text) pending = { text, since: clock.now() };
    if (change === null || clock.now() - pending.since < change.afterMs) return;
    // Where a slow member will do, the same change follows in the next round.
    const isUntried = change.action === 'lead' && !slow.includes(change.address);
    if (isUntried && !(await isQuick(cluster, change.address))) {
      if (!slowAt.has(change.address)) context.log(`etcd writes slowly on ${change.address}`);
      slowAt.set(change.address, clock.now());
      return;
    }
    slowAt.delete(change.address);
    await changeEtcd(cluster, change, snapshot);
    pending = null;
    context.log(`done: ${text}`);
  };
  return { name: "change etcd's members", follow, isWaiting: () => Boolean(pending?.text) };
}

function isQuick(cluster: Cluster, address: string): Promise<boolean> {
  const url = cluster.etcdUrl(address);
  return writesQuickly(clock, {
    ping: () => cluster.etcd.status(url),
    tryWrite: () => cluster.etcd.tryWrite(url, cluster.prefix),
  });
}

async function changeEtcd(
  cluster: Cluster,
  { action, address }: EtcdChange,
  { members }: Snapshot,
): Promise<void> {
  const url = cluster.etcdUrl(cluster.machine.address);
  const id = members.find((one) => one.address === address)?.id ?? '';
  if (action === 'abandon')
    await cluster.update(({ registry }) => withEtcdFailed(registry, address, true));
  if (action === 'add')
    await cluster.etcd.addLearner(url, httpsUrl(address, cluster.machine.ports.etcdPeer));
  else if (action === 'promote') await cluster.etcd.promote(url, id);
  else if (action === 'lead') await cluster.etcd.moveLeader(url, id);
  else await cluster.etcd.remove(url, id);
}
