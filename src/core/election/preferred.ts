/** Applies the ranking of candidates and the choice of a fast-forward source to the leader race. */
import { awaitOthersMs } from '../model/timing.ts';
import { memberNamed, upstreamOf } from '../situation.ts';
import { activeSync, electors, isSynchronous, syncEligibility } from '../sync/eligibility.ts';
import { includesName } from '../sync/quorum.ts';
import { answerOf, type Candidacy, type CandidateSituation, neverLeads } from './candidacy.ts';
import { isExcludedByFailsafe } from './failsafe-exclusion.ts';
import { supportsFastForward, type WalSource } from './fast-forward.ts';
import { isSuspect, wasRecentlyDeposed } from './last-choice.ts';
import { missingOn } from './missing-software.ts';
import { bestContenders, type Contender, whyPreferred } from './ranking.ts';
import { patroniSwitchoverCandidate } from './requested-candidate.ts';
import { slotCopiesOf } from './slot-copies.ts';

/** Null: this member is among the best candidates. */
export function betterCandidate(situation: CandidateSituation): string | null {
  if (
    situation.settings.standbyCluster ||
    patroniSwitchoverCandidate(situation.cluster) === situation.name
  )
    return null;
  const own: Contender = {
    name: situation.name,
    lsn: situation.position.lsn,
    replay: situation.replay,
    priority: situation.settings.tags.failoverPriority,
    listed: isListed(situation.name, situation),
    fastForwards: true,
    slotCopies: slotCopiesOf(situation.name, situation.cluster),
    missing: missingOn(situation.name, situation.cluster),
    suspect: isSuspect(situation.name, situation.cluster),
    deposed: wasRecentlyDeposed(situation.name, situation.cluster),
  };
  const best = bestContenders([
    own,
    ...situation.peers.flatMap(({ name }) => rival(name, situation)),
  ]);
  return best[0] === undefined || best.includes(own) ? null : whyPreferred(best[0], own);
}

/** The wait is bounded, because the better candidate may be unable to lead for a reason that only it knows. */
export function awaitBetterCandidate(situation: CandidateSituation): Candidacy | null {
  if (
    Math.min(situation.leaderlessMs, situation.memberMs) > awaitOthersMs(situation.settings.ttlMs)
  )
    return null;
  const why = betterCandidate(situation);
  return why === null ? null : { eligible: false, waiting: true, yields: true, why };
}

function isListed(name: string, situation: CandidateSituation): boolean {
  const sync = activeSync(situation);
  return sync === null || includesName(electors(sync), name);
}

function rival(name: string, situation: CandidateSituation): Contender[] {
  const { cluster, handover, position } = situation;
  const [answer, member] = [answerOf(name, situation), memberNamed(cluster, name)];
  if (answer === null || member === null || answer.timeline !== position.timeline) return [];
  if (
    !answer.inRecovery ||
    neverLeads(name, answer, situation) ||
    isExcludedByFailsafe(name, situation)
  )
    return [];
  // The member that released the leader key, or last led, is not waited for.
  if (name === handover?.leader || name === activeSync(situation)?.leader) return [];
  const fastForwards = supportsFastForward(name, cluster);
  if (syncEligibility(name, situation) === 'no' && !fastForwards) return [];
  const { position: lsn, replay, tags } = answer;
  const listed = activeSync(situation) === null || isSynchronous(name, cluster);
  const [slotCopies, missing] = [slotCopiesOf(name, cluster), missingOn(name, cluster)];
  return [
    {
      name,
      lsn,
      replay,
      priority: tags.failoverPriority,
      listed,
      fastForwards,
      slotCopies,
      missing,
      suspect: isSuspect(name, cluster),
      deposed: wasRecentlyDeposed(name, cluster),
    },
  ];
}

/** The standby on this member's timeline that is furthest ahead of it; null: none is ahead. */
export function furthestPeer({ peers, cluster, position }: CandidateSituation): WalSource | null {
  const sources = peers.flatMap(({ name, answer }): WalSource[] => {
    const member = memberNamed(cluster, name);
    const upstream = member && upstreamOf(member);
    if (upstream === null || !answer.known || !supportsFastForward(name, cluster)) return [];
    const { inRecovery, timeline, position: lsn, receiving } = answer.value;
    const ahead = inRecovery && timeline === position.timeline && lsn > position.lsn;
    return ahead ? [{ upstream, lsn, receiving }] : [];
  });
  return sources.toSorted((a, b) => b.lsn - a.lsn)[0] ?? null;
}
