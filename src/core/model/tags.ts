/** The meaning of a member's tags, whether they come from the local file, a member key or a REST answer. */
import type { Tags } from './settings.ts';

/** A boolean tag wins over its priority; without the boolean, a priority of 0 or less means never. */
export function parseTags(raw: Readonly<Record<string, unknown>>): Tags {
  const failoverPriority = priority(raw.nofailover, raw.failover_priority);
  const syncPriority = priority(raw.nosync, raw.sync_priority);
  const { replicatefrom } = raw;
  return {
    nofailover: failoverPriority === 0,
    failoverPriority,
    noloadbalance: flag(raw.noloadbalance) ?? false,
    clonefrom: flag(raw.clonefrom) ?? false,
    nostream: flag(raw.nostream) ?? false,
    nosync: syncPriority === 0,
    syncPriority,
    replicatefrom: typeof replicatefrom === 'string' && replicatefrom !== '' ? replicatefrom : null,
    raw,
  };
}

/**
 * Whether the member stays out of the leader race, so that other members must not wait for it. Patroni stays out for
 * any non-empty `nofailover`, even the text "false". Tenure publishes that tag as a boolean only.
 */
export function staysOutOfRace(tags: Tags): boolean {
  return tags.nofailover || tags.failoverPriority <= 0 || Boolean(tags.raw.nofailover);
}

/** The `zone` tag, in lower case so that two spellings do not pass for two zones. Null: unknown. */
export function zoneOf({ zone }: Tags['raw']): string | null {
  return typeof zone === 'string' || typeof zone === 'number' ? normalized(zone) || null : null;
}

function priority(never: unknown, value: unknown): number {
  const parsed = Number.parseInt(normalized(value), 10);
  const given = Number.isSafeInteger(parsed) ? parsed : 1;
  return (flag(never) ?? given <= 0) ? 0 : Math.max(1, given);
}

/** Null: absent, or neither yes nor no. */
function flag(value: unknown): boolean | null {
  if (['true', 'on', 'yes', '1'].includes(normalized(value))) return true;
  return ['false', 'off', 'no', '0'].includes(normalized(value)) ? false : null;
}

function normalized(value: unknown): string {
  return typeof value === 'object' ? '' : String(value).trim().toLowerCase();
}
