/**
 * The floor of a planned hand-over outlives a winner that gives the key back unpromoted: its own marker takes the place
 * of the former leader's, and passes that one's end on (rule F4; simulator, test-725870). This only ever makes members
 * wait. Nobody may lead by it.
 */
import { type Candidacy, type CandidateSituation, mayLead, wait } from './candidacy.ts';
import type { Position } from './history.ts';
import { validHandover } from './last-leader.ts';
import { formatLsn } from './lsn.ts';
import type { Decision, Handover, Memory, Observation, PassedFloor } from './model.ts';
import { activeSync } from './vouching.ts';

/** What this node would pass on if it gave the key back now, or won it and then did; null: nothing. */
export function rememberFloor(
  before: PassedFloor | null,
  lastLeader: Memory['lastLeader'],
  { name, cluster, postgres: { sql } }: Pick<Observation, 'name' | 'cluster' | 'postgres'>,
): PassedFloor | null {
  if (sql.known && !sql.value.inRecovery) return null;
  if (!cluster.known) return before;
  const { leader } = cluster.value;
  if (leader !== null) return leader.name === name ? before : null;
  const floor = floorOf(
    validHandover({ seen: { memory: { lastLeader } }, cluster: cluster.value }),
  );
  // Each member once: one that tries again and again would keep the others waiting for ever.
  if (floor === null || !sql.known || [floor.leader, ...floor.through].includes(name)) return null;
  const { timeline, receiveLsn, replayLsn } = sql.value;
  const own = { timeline: timeline ?? 0, lsn: Math.max(receiveLsn ?? 0, replayLsn ?? 0) };
  // Who wins without it has waited for it already.
  return isBelow(own, floor) ? null : { ...floor, through: [...floor.through, name] };
}

function floorOf(marker: Handover | null): PassedFloor | null {
  if (marker === null) return null;
  const { leader, floorLsn, timeline, passed = null } = marker;
  return floorLsn === null || timeline === null
    ? passed
    : { leader, floorLsn, timeline, through: [] };
}

/** Whichever rule gives the key back, and for whatever reason. */
export function passFloor(decided: Decision, { memory }: Observation): Decision {
  const passed = memory.floorToPass;
  if (passed === null) return decided;
  const steps = decided.steps.map((step) =>
    step.do === 'resign' && step.floorLsn === null ? { ...step, passed } : step,
  );
  return { ...decided, steps };
}

/** The former leader gets a ttl to come back, as if it had kept its key. Whom `/sync` lets lead lacks nothing that was acknowledged. */
export function belowPassedFloor(situation: CandidateSituation): Candidacy | null {
  const { handover, position, name, cluster, leaderlessMs, settings } = situation;
  const floor = handover?.passed;
  if (floor === undefined || floor.leader === name || !isBelow(position, floor)) return null;
  if (leaderlessMs > settings.ttlMs || activeSync(situation) !== null) return null;
  const former = cluster.members.find((member) => member.name === floor.leader);
  if (former !== undefined && !mayLead(former)) return null;
  return wait(
    `at ${formatLsn(position.lsn)}, below the end ${formatLsn(floor.floorLsn)} of the hand-over by ${floor.leader}; ${floor.through.join(', ')} could not be promoted, and ${floor.leader} has a ttl to come back`,
  );
}

function isBelow({ timeline, lsn }: Position, floor: PassedFloor): boolean {
  return timeline === floor.timeline ? lsn < floor.floorLsn : timeline < floor.timeline;
}
