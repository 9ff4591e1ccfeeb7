/** Finds the pg_hba rules that do not hold behind HAProxy and PgBouncer, where PostgreSQL sees a machine's address. Pure. */
import { ALL_NETWORKS, covers, networkOf } from '../base/net/networks.ts';
import type { HbaRule } from '../protocol/diagnostics.ts';

export interface VoidRule {
  readonly rule: HbaRule;
  /** Whether it matches the clients of a machine's proxies, wherever they are. Null: only PostgreSQL can tell. */
  readonly matchesProxied: boolean | null;
}

const isEverywhere = (address: string): boolean => address === 'all' || address.endsWith('/0');

/** HAProxy connects to a machine's own address, so these rules mean what they say. */
const isLocal = ({ type, address }: HbaRule): boolean =>
  type === 'local' || ['localhost', '127.0.0.1/32', '127.0.0.0/8', '::1/128'].includes(address);

/** Whether `earlier` rejects, from `machine`, every login that `rule` is about. */
function bars(earlier: HbaRule, rule: HbaRule, machine: string): boolean {
  const { method, type, databases, users, address } = earlier;
  return (
    method === 'reject' &&
    (type === 'host' || type === rule.type) &&
    rule.databases.every(
      (one) => databases.includes(one) || (one !== 'replication' && databases.includes('all')),
    ) &&
    rule.users.every((one) => users.includes(one) || users.includes('all')) &&
    covers([address], machine)
  );
}

/** @param clients `tenure.client_networks` */
export function voidRules(
  rules: readonly HbaRule[],
  machines: readonly string[],
  clients: readonly string[] | null,
): VoidRule[] {
  return rules.flatMap((rule, index): VoidRule[] => {
    const { address, method, type } = rule;
    if (type === 'unparsed' || isLocal(rule) || isEverywhere(address)) return [];
    const matched = machines.filter((machine) => covers([address], machine));
    // Such logins must take the direct route. The rejections that say so may name one machine each.
    const barring = method === 'reject' && matched.length > 0 ? rules : rules.slice(0, index);
    if (machines.every((machine) => barring.some((one) => bars(one, rule, machine)))) return [];
    if ([...machines, ...(clients ?? ALL_NETWORKS)].every((one) => covers([address], one)))
      return [];
    const isOwn = address === 'samehost' || address === 'samenet';
    return [
      { rule, matchesProxied: isOwn || (networkOf(address) === null ? null : matched.length > 0) },
    ];
  });
}
