/** The keys of `/config` that link a site to the other one: `standby_cluster`, the site's slot and the drill. Pure. */
import { isObject, type Tree } from '../../base/objects.ts';
import { withLeaf } from '../../config/leaves.ts';
import { SITE_SLOT } from '../../core/model/names.ts';
import { isDrill, SLOT_KEYS } from '../../core/model/settings.ts';
import { hostPort } from '../layout.ts';
import type { Description } from './record.ts';

/** A standby cluster with this section follows nobody, so its own commits stay readable and are not rewound. */
export const STOPPED_SECTION = { restore_command: 'exit 1' };

/** The `standby_cluster` section with which a site streams from whichever machine of `other` is the primary. */
export function followingSection(other: Description, port: number) {
  const leaders = other.machines.filter(({ readOnly }) => !readOnly);
  const host = leaders.map(({ address }) => hostPort(address, port)).join(',');
  return { host, primary_slot_name: SITE_SLOT };
}

export const isFollowing = ({ standby_cluster: section }: Tree): boolean =>
  isObject(section) && Boolean(section.host);

export const withDrill = (config: Tree, isOpen: boolean): Tree =>
  isOpen === isDrill(config) ? config : withLeaf(config, ['tenure', 'drill'], isOpen || undefined);

/** Adds or removes the slot that keeps WAL for the other site. It goes under the key that holds the other slots. */
export function withSiteSlot(config: Tree, wanted: boolean): Tree {
  const key = SLOT_KEYS.find((one) => Object.keys(config[one] ?? {}).length > 0) ?? 'slots';
  const slot = wanted ? { type: 'physical', cluster_type: 'primary' } : undefined;
  return withLeaf(config, [key, SITE_SLOT], slot);
}
