/**
 * Tenure's version, and the one check of whether two releases may work together.
 *
 * A cluster is updated from one release to the next, so each release works with the one before it and the one after it.
 * A release cannot know what its successors will be called. Each therefore states the oldest version that it works
 * with, and both sides apply both limits. A daemon states that in its member key, a joining machine in its application,
 * and a site in its report.
 */
import { isAtLeast } from './program-versions.ts';

/** Keep it equal to that of package.json. */
export const TENURE_VERSION = '0.7.0';

/** The Patroni release whose protocol Tenure speaks. Patroni's members and tools read it as `version`. */
export const PATRONI_PROTOCOL_VERSION = '4.1.4';

export interface TenureRelease {
  readonly version: string;
  /** The oldest version that it works with. Absent: it states no limit, and works with this release. */
  readonly oldestPeer?: string | undefined;
}

export const THIS_RELEASE = { version: TENURE_VERSION, oldestPeer: '0.6.0' } as const;

/** The oldest peer reads these flags instead of a version. Without them it would withhold features, or refuse this release. */
export const FLAGS_FOR_OLDEST_PEER = {
  member: { fast_forward: true, maintenance: true, failover_slots: true, site_roles: true },
  machine: { followsConfig: true, knowsSites: true, waits: true, takesCertificate: true },
  upgradeCheck: { stopsSubscriptions: true },
} as const;

/** Why `own` does not work with `peer`, as a clause that follows the peer's name. Null: they work together. */
export function releaseRefusal(
  { version, oldestPeer }: TenureRelease,
  own: Readonly<Record<keyof TenureRelease, string>> = THIS_RELEASE,
): string | null {
  if (!isAtLeast(version, own.oldestPeer))
    return `runs Tenure ${version}, but this release works only with ${own.oldestPeer} and later`;
  if (oldestPeer !== undefined && !isAtLeast(own.version, oldestPeer))
    return `runs Tenure ${version}, which works only with ${oldestPeer} and later, but this is ${own.version}`;
  return null;
}
