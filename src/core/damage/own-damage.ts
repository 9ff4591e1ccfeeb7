/** This member's damage, as the rules and the other members read it from its member key. */
import type { Damage } from '../model/damage.ts';
import type { ClusterView, Observation } from '../model/model.ts';
import { memberNamed } from '../situation.ts';

/** A key on another lease is from a previous run of the daemon, and may describe data that have been replaced since. */
export function ownDamage(
  { name, lease }: Pick<Observation, 'name' | 'lease'>,
  cluster: ClusterView,
): Damage | null {
  const own = memberNamed(cluster, name);
  return (own?.leaseId === lease.leaseId && own?.tenure?.damage) || null;
}

/** A command that is running plans with the present roles and copies. */
export function isProcedureRunning({ procedure }: ClusterView): boolean {
  return procedure !== undefined && procedure.heartbeat !== null;
}
