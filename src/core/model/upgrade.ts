/** A major upgrade in place, as `tenure/upgrade` stores it. The daemons carry it out; no HA rule reads it. */

/** See the table of states in upgrade/member-step.ts. */
export const UPGRADE_PHASES = [
  'requested',
  'converting',
  'failed',
  'stopping',
  'switched',
  'finished',
] as const;

export interface Release {
  /** The major version. */
  readonly version: number;
  /** The system identifier. Empty for an upgrade's target until the phase `converting`. */
  readonly system: string;
}

/** What was done for the collations and functions that have changed. */
export interface Reindexing {
  /** The number of indexes. */
  readonly rebuilt: number;
  /** What the operator has to run. */
  readonly left: readonly string[];
  /** The partition bounds and constraints that use them. */
  readonly unverified: readonly string[];
  /** The columns and materialized views that hold results of such functions. */
  readonly outdated?: readonly string[] | undefined;
}

export interface UpgradeRecord {
  readonly id: string;
  readonly phase: (typeof UPGRADE_PHASES)[number];
  /** A rollback swaps `former` and `target`. */
  readonly rollback: boolean;
  readonly former: Release;
  readonly target: Release;
  /** Where every member has the programs of the upgrade's target. Absent: each one searches. */
  readonly binDir?: string | undefined;
  /** pg_upgrade carries the logical slots over, and fails if one has changes left. Absent: they are abandoned. */
  readonly keepsSlots?: boolean | undefined;
  /** The member that has the target's data first, and becomes the primary. */
  readonly source: string;
  /** The member that keeps its former data until the phase `finished`. Null once it has deleted them. */
  readonly keeper: string | null;
  /** The keeper cannot be cloned beside those data. */
  readonly keeperWaits?: boolean | undefined;
  /** The other members, in the order in which they get the target's data. */
  readonly standbys: readonly string[];
  /** Those that link their own files instead of being cloned. */
  readonly links?: readonly string[] | undefined;
  /** Why a member has left `links`. */
  readonly notLinked?: Readonly<Record<string, string>> | undefined;
  /** The members that have run on the target. */
  readonly ready: readonly string[];
  /** The timeline at the upgrade. */
  readonly timeline?: number | undefined;
  /** When the phase `switched` began, ISO 8601. */
  readonly switchedAt?: string | undefined;
  /** `rebuilt`, or why the statistics were not. Absent: not finished. */
  readonly statistics?: string | undefined;
  /** Set together with `statistics`. */
  readonly reindexing?: Reindexing | undefined;
  /** Why the upgrade failed. */
  readonly error?: string | undefined;
}

export interface Upgrade extends UpgradeRecord {
  readonly modRevision: number;
}

export const STATISTICS_REBUILT = 'rebuilt';

export function isOpen(upgrade: UpgradeRecord | undefined): upgrade is UpgradeRecord {
  return upgrade !== undefined && upgrade.phase !== 'failed' && upgrade.phase !== 'finished';
}

/** Why the member has no data directory until the upgrade is finished. Null: that is not so. */
export function whyEmpty(upgrade: UpgradeRecord | undefined, name: string): string | null {
  if (upgrade?.phase !== 'switched' || upgrade.keeper !== name || !upgrade.keeperWaits) return null;
  return `${name} keeps the data of PostgreSQL ${upgrade.former.version}, and is cloned after tenurectl upgrade --finish`;
}

/** One line for `tenurectl list` and the cluster status. Null: there is nothing to show. */
export function upgradeLine(upgrade: UpgradeRecord | undefined): string | null {
  if (!isOpen(upgrade)) return null;
  const { phase, rollback, former, target, keeper } = upgrade;
  if (phase !== 'switched')
    return `${rollback ? 'Rollback' : 'Upgrade'} to PostgreSQL ${target.version} in progress`;
  const empty = upgrade.keeperWaits ? ' and is not cloned yet' : '';
  const kept = keeper === null ? '' : `; ${keeper} keeps the data of ${former.version}${empty}`;
  return `${rollback ? 'Rolled back' : 'Upgraded'} to PostgreSQL ${target.version}${kept}; end with: tenurectl upgrade --finish`;
}
