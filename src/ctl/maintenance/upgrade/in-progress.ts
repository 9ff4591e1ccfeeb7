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

/** Until the new primary has served, every member's data may be needed. After that a failing standby can be repaired. */
export function switchProblem(view: ClusterView): string | null {
  const { upgrade } = view;
  return upgrade?.phase === 'switched' && upgrade.ready.includes(upgrade.source)
    ? null
    : upgradeProblem(view);
}

/** What the cluster lacks without this member. Null: it keeps no data of an open upgrade. */
export function keeperWarning({ upgrade }: ClusterView, name: string): string | null {
  if (!isOpen(upgrade) || upgrade.keeper !== name) return null;
  const loss = upgrade.rollback
    ? 'they hold the transactions that the rollback of the upgrade has undone'
    : 'no rollback of the upgrade is possible without it';
  return `${name} keeps the data of PostgreSQL ${upgrade.former.version}, and ${loss}`;
}
