/** Whether the cluster would survive the loss of the leader's zone, where `synchronous_cross_zone` asks for that. */
import { zoneOf } from '../../core/model/tags.ts';
import type { MemberStatus } from '../../protocol/cluster-status.ts';
import { hasSynchronousState } from '../../protocol/cluster-status.ts';
import { diagnosticsOf, type Facts, leaderOf, mayBePrimary, type Results, step } from '../facts.ts';
import { askWhy, editConfig, editLocalFile } from '../remedies.ts';

const MAY_LOSE = "The loss of the leader's zone can lose acknowledged commits.";

export function* checkZones(facts: Facts, members: readonly MemberStatus[]): Results {
  const applies = ({ name }: MemberStatus): boolean =>
    diagnosticsOf(facts, name)?.policy.synchronousCrossZone === true;
  if (!members.some(applies)) return;
  if (facts.status.known && facts.status.value.synchronousMode === 'off') {
    yield {
      id: 'failover.zone-asynchronous',
      severity: 'warning',
      member: null,
      problem: 'tenure.synchronous_cross_zone has no effect without synchronous replication.',
      impact: MAY_LOSE,
      remedy: [step('Enable a synchronous mode', editConfig(facts, 'synchronous_mode=quorum'))],
    };
    return;
  }
  for (const { name, tags, server } of members)
    if (server !== null && zoneOf(tags) === null)
      yield {
        id: 'failover.zone-missing',
        severity: name === leaderOf(facts) ? 'error' : 'warning',
        member: name,
        problem: `${name} has no zone name in its tags.`,
        impact: 'It never counts as being in another zone, and as the leader it ignores zones.',
        remedy: [editLocalFile(facts, name, 'set tags.zone')],
      };
  yield* checkStandbys(facts, members);
}

function* checkStandbys(facts: Facts, members: readonly MemberStatus[]): Results {
  const leader = members.find(({ name }) => name === leaderOf(facts));
  const zone = leader?.server ? zoneOf(leader.tags) : null;
  if (zone === null) return;
  const remote = members
    .filter(({ tags }) => ![null, zone].includes(zoneOf(tags)))
    .filter(hasSynchronousState);
  const [first] = remote;
  if (first === undefined)
    yield {
      id: 'failover.zone-unprotected',
      severity: 'error',
      member: null,
      problem: `No standby outside zone ${zone} confirms commits.`,
      impact: MAY_LOSE,
      remedy: [
        step('Run a standby in another zone, without the tags nosync, nostream and replicatefrom.'),
        askWhy(facts),
      ],
    };
  else if (!remote.some(({ name }) => mayBePrimary(facts, name)))
    yield {
      id: 'failover.zone-no-candidate',
      severity: 'warning',
      member: null,
      problem: `No synchronous standby outside zone ${zone} may be promoted.`,
      impact: 'The commits survive the loss of that zone, but there is no automatic failover.',
      remedy: [
        editLocalFile(facts, first.name, 'remove the tags nofailover and failover_priority'),
      ],
    };
}
