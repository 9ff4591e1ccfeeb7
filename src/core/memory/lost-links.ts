/** Counts how often the probes have lost a member that kept running, to name a flapping link. */
import type { LostLink, Memory } from '../model/memory.ts';
import type { Observation } from '../model/model.ts';
import { isLinkFault, type Unreachable } from '../model/takeover.ts';
import { memberNamed } from '../situation.ts';

const WINDOW_MS = 120_000;
/** A link flaps if it was lost this often within the window. */
const LOSSES = 3;
/** After this long without a loss, it no longer does. */
const STEADY_MS = 60_000;

export function rememberLostLinks(observation: Observation): Memory['lostLinks'] {
  const { cluster, memory, unreachable, unreachableStandbys, now } = observation;
  if (!cluster.known) return memory.lostLinks;
  const leaseOf = (name: string) => memberNamed(cluster.value, name)?.leaseId;
  // A member with another lease has restarted, so the link was not the cause.
  const kept = (memory.lostLinks ?? []).filter(
    ({ name, leaseId, at }) => now - at < WINDOW_MS && (leaseOf(name) ?? leaseId) === leaseId,
  );
  const toLeader = unreachable && { [cluster.value.leader?.name ?? '']: unreachable };
  const added = Object.entries({ ...unreachableStandbys, ...toLeader }).flatMap(
    ([name, { how, detectedAt: at }]): LostLink[] => {
      const leaseId = leaseOf(name);
      const isNew = now - at < WINDOW_MS && !kept.some((one) => one.name === name && one.at === at);
      return leaseId && isNew && isOfLink(how) ? [{ name, leaseId, at }] : [];
    },
  );
  return kept.length + added.length === 0 ? undefined : [...kept, ...added];
}

function isOfLink(how: Unreachable['how'] = 'silent'): boolean {
  return how === 'silent' || isLinkFault(how);
}

/** The members to which this one has a flapping link. */
export function flappingLinks({ lostLinks = [] }: Memory, now: number): readonly string[] {
  return [...new Set(lostLinks.map(({ name }) => name))].sort().filter((name) => {
    const losses = lostLinks.filter((one) => one.name === name);
    return losses.length >= LOSSES && losses.some(({ at }) => now - at < STEADY_MS);
  });
}
