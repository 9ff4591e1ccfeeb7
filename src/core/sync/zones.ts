/**
 * The arithmetic of `tenure.synchronous_cross_zone`. If a commit needs `count` standbys and at most `count - 1` of
 * the listed ones may share the leader's zone, every commit reaches another zone. The same bound leaves `quorum + 1`
 * voters outside that zone, which is what an election needs after its loss.
 */
import type { Member } from '../model/model.ts';
import { namesOf } from '../model/names.ts';
import type { Settings } from '../model/settings.ts';
import { staysOutOfRace, zoneOf } from '../model/tags.ts';
import { includesName, type Requirement, type SyncGuarantee, union, without } from './quorum.ts';

/** Whether this member, as the leader, has to select standbys by zone. */
export function selectsByZone({ synchronousCrossZone, tags }: Settings): boolean {
  return synchronousCrossZone === true && zoneOf(tags.raw) !== null;
}

/** A member without a zone may be anywhere, so it is never known to be in another one. */
export function inOtherZone(one: Pick<Member, 'tags'>, other: Pick<Member, 'tags'>): boolean {
  const zones = [zoneOf(one.tags.raw), zoneOf(other.tags.raw)];
  return !zones.includes(null) && zones[0] !== zones[1];
}

/**
 * The content of `/sync` that survives the leader's zone; null: no standby is outside it.
 * @param able standbys that can confirm commits now, best first
 * @param absent members of `/sync` that may reconnect soon
 * @param isReserve the standby is selected only when no other one will do
 */
export function selectAcrossZones(
  settings: Settings,
  able: readonly Member[],
  absent: readonly Member[],
  isReserve: (member: Member) => boolean,
): SyncGuarantee | null {
  const remote = able.filter((member) => inOtherZone(member, settings));
  if (remote.length === 0) return null;
  const mayLead = ({ tags }: Member): boolean => !staysOutOfRace(tags);
  const promotable = remote.filter(mayLead);
  const preferred = promotable.filter((member) => !isReserve(member));
  const candidates = preferred.length > 0 ? preferred : promotable.slice(0, 1);
  // A nofailover standby alone in /sync would prevent every failover.
  const least = candidates.length === 0 && able.some(mayLead) ? 2 : 1;
  const count = Math.min(Math.max(settings.synchronousNodeCount, least), able.length);
  const outside =
    settings.synchronousMode === 'quorum' && candidates.length > 0
      ? [...candidates, ...absent.filter((one) => inOtherZone(one, settings) && mayLead(one))]
      : [...candidates, ...remote].slice(0, 1);
  const others = without(namesOf(able), namesOf(outside)).slice(0, count - 1);
  const voters = union(namesOf(outside), others);
  return { voters, quorum: voters.length - count };
}

/** Whether members that may share the leader's zone are enough to confirm a commit. */
export function confirmsLocally(
  { count, names }: Requirement,
  settings: Settings,
  members: readonly Member[],
): boolean {
  const local = members.filter(
    (one) => includesName(names, one.name) && !inOtherZone(one, settings),
  );
  return local.length >= count;
}

/** Tightens `required` so that no commit is confirmed without one of `remote`. */
export function requireOneOf(remote: readonly string[], required: Requirement): Requirement {
  if (remote.length === 0) return required;
  const { count, names } = required;
  const local = without(names, remote);
  if (local.length < names.length) return { count, names: without(names, local.slice(count - 1)) };
  const all = union(names, remote);
  return { count: all.length, names: all };
}
