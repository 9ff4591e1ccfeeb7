/** Applies the ranking of candidates and the choice of a fast-forward source to the leader race. */
import { awaitOthersMs } from '../model/timing.ts';
import { memberNamed, upstreamOf } from '../situation.ts';
import { activeSync, electors, isSynchronous, vouched } from '../sync/eligibility.ts';
import { includesName } from '../sync/quorum.ts';
import { answerOf, type Candidacy, type CandidateSituation, neverLeads } from './candidacy.ts';
import { isLeftOut } from './failsafe-exclusion.ts';
import { supportsFastForward, type WalSource } from './fast-forward.ts';
import { bestContenders, type Contender, whyPreferred } from './ranking.ts';
import { successor } from './requested-candidate.ts';

/** Null: this member is among the best candidates. */
export function betterCandidate(s: CandidateSituation): string | null {
  if (s.settings.standbyCluster || successor(s.cluster) === s.name) return null;
  const own: Contender = {
    name: s.name,
    lsn: s.position.lsn,
    replay: s.replay,
    priority: s.settings.tags.failoverPriority,
    listed: isListed(s.name, s),
    fastForwards: true,
  };
  const best = bestContenders([own, ...s.peers.flatMap(({ name }) => rival(name, s))]);
  return best[0] === undefined || best.includes(own) ? null : whyPreferred(best[0], own);
}

/** The wait is bounded, because the better candidate may be unable to lead for a reason that only it knows. */
export function awaitBetterCandidate(s: CandidateSituation): Candidacy | null {
  if (Math.min(s.leaderlessMs, s.memberMs) > awaitOthersMs(s.settings.ttlMs)) return null;
  const why = betterCandidate(s);
  return why === null ? null : { eligible: false, waiting: true, yields: true, why };
}

function isListed(name: string, s: CandidateSituation): boolean {
  const sync = activeSync(s);
  return sync === null || includesName(electors(sync), name);
}

function rival(name: string, s: CandidateSituation): Contender[] {
  const { cluster, handover, position } = s;
  const [answer, member] = [answerOf(name, s), memberNamed(cluster, name)];
  if (answer === null || member === null || answer.timeline !== position.timeline) return [];
  if (!answer.inRecovery || neverLeads(name, answer, s) || isLeftOut(name, s)) return [];
  // The member that released the leader key, or last led, is not waited for.
  if (name === handover?.leader || name === activeSync(s)?.leader) return [];
  const fastForwards = supportsFastForward(name, cluster);
  if (vouched(name, s) === 'no' && !fastForwards) return [];
  const { position: lsn, replay, tags } = answer;
  const listed = activeSync(s) === null || isSynchronous(name, cluster);
  return [{ name, lsn, replay, priority: tags.failoverPriority, listed, fastForwards }];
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
