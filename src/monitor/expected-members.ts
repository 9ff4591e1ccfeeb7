/** Decides which members the cluster expects. Pure. */
import { bracketed } from '../core/model/address.ts';
import {
  type ExpectedMember,
  type ExpectedMembers,
  MAX_ABSENT_MEMBERS,
} from '../core/model/health-lists.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { upstreamOf } from '../core/situation.ts';

/** What `tenure/expected` should hold. A member with a key is always expected. */
export function nextExpected(
  view: ClusterView,
  isScaledAway: (name: string) => boolean = () => false,
): ExpectedMembers {
  // A key without a lease was written by hand, and no daemon stands behind it.
  const present = view.members.filter(({ leaseId }) => leaseId !== null).map(addressesOf);
  const isPresent = (name: string): boolean => present.some((one) => one.name === name);
  const known = view.expected?.members.length
    ? view.expected.members
    : registered(view, present[0]);
  const absent = known
    .filter(({ name }) => !isPresent(name))
    .filter(({ name }) => !view.removedMembers?.includes(name) && !isScaledAway(name))
    .slice(-MAX_ABSENT_MEMBERS);
  const all = new Map([...known, ...present].map((one) => [one.name, one]));
  return {
    members: [...all.values()].filter((one) => isPresent(one.name) || absent.includes(one)),
    removed: (view.expected?.removed ?? []).filter((name) => !isPresent(name)),
  };
}

export function addressesOf(key: Member): ExpectedMember {
  const { host = null, port = null } = upstreamOf(key) ?? {};
  return { name: key.name, host, port, apiUrl: key.apiUrl };
}

/**
 * The machines of `init` and `join` start the list, since one may have died before the list was kept. Later ones count
 * from their first member key, so that a join raises nothing. All machines use the same ports.
 */
function registered(view: ClusterView, example: ExpectedMember | undefined): ExpectedMember[] {
  return (view.databaseMachines ?? []).map(({ name, address: host }) => {
    const url = URL.parse(example?.apiUrl ?? '');
    if (url !== null) url.hostname = bracketed(host);
    return { name, host, port: example?.port ?? null, apiUrl: url?.href ?? null };
  });
}

/** Whether `name` is a pod of the same StatefulSet as `own`, beyond its number of replicas. */
export function exceedsReplicas(own: string, replicas: number, name: string): boolean {
  const [mine, other] = [own, name].map((one) => /^(.+)-(\d+)$/.exec(one));
  return mine?.[1] === other?.[1] && Number(other?.[2]) >= replicas;
}
