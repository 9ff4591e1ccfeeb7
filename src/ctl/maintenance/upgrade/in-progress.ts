/** Keeps other procedures away from a major upgrade, which the daemons continue when its command has ended. Pure. */
import type { ClusterView } from '../../../core/model/model.ts';
import { isOpen } from '../../../core/model/upgrade.ts';

/** Null also between the last clone and `--finish`, which may be days. */
export function upgradeProblem({ upgrade, members }: ClusterView): string | null {
  if (!isOpen(upgrade)) return null;
  const { phase, rollback, source, ready, standbys, keeper, keeperWaits, target } = upgrade;
  const cloned = standbys.filter(
    (name) => members.some((one) => one.name === name) && !(keeperWaits && name === keeper),
  );
  if (phase === 'switched' && [source, ...cloned].every((name) => ready.includes(name)))
    return null;
  return rollback
    ? 'a rollback is in progress; follow it with tenurectl upgrade --rollback'
    : `a major upgrade is in progress; follow it with tenurectl upgrade --to ${target.version}`;
}
