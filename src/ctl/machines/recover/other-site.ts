import { isAhead, type Position } from '../../../core/model/history.ts';
import { formatLsn } from '../../../core/model/lsn.ts';
import type { Data } from '../../../machines/recovery/report.ts';
import type { Machine } from '../../../machines/settings.ts';
import { stretchOn, whyUnheard } from '../../../machines/sites/link.ts';
import type { Site } from '../../../machines/sites/record.ts';
import type { RefusedSite, Side } from '../../../machines/sites/report.ts';
import { isSuperseded } from '../../../machines/sites/roles.ts';
import { askOtherSite, readSite } from '../../../machines/sites/trust.ts';
import type { Situation } from './plan.ts';

export interface SiteAnswer {
  readonly site: Site;
  /** As text, why it does not answer. */
  readonly other: Side | RefusedSite | string;
}

export interface SiteVerdict {
  /** `replaced`: it has been promoted in this site's place. */
  readonly kind: 'nothing-more' | 'has-more' | 'unknown' | 'replaced';
  readonly name: string;
  /** Continues the site's name. */
  readonly why: string;
}

/** Null: there is no other site. */
export async function askSite(
  machine: Machine,
  { registry }: Pick<Situation, 'registry'>,
): Promise<SiteAnswer | null> {
  // The daemon's files, which stand in for lost keys, have no registry.
  const site = registry.site === undefined ? await readSite(machine.layout) : registry.site;
  if (site === null) return null;
  const other = await askOtherSite(machine, site.other, {});
  return { site, other: other.known ? other.value : other.why };
}

export const isReplaced = ({ site, other }: SiteAnswer): boolean =>
  typeof other !== 'string' && isSuperseded({ ...site, leads: true }, other);

/**
 * For the recovery of a primary site. Pure.
 * @param replayEnd how far the survivor gets with the archive
 */
export function siteVerdict(
  answer: SiteAnswer,
  data: Data,
  replayEnd: Position | null,
): SiteVerdict {
  const { site, other } = answer;
  const is = (kind: SiteVerdict['kind'], why: string): SiteVerdict => ({
    kind,
    name: site.other.scope,
    why,
  });
  if (isReplaced(answer)) return is('replaced', 'has been promoted, and is the primary site');
  if (typeof other === 'string' || 'refusal' in other) return is('unknown', whyUnheard(other));
  const { server, following } = other;
  if (server === null) return is('unknown', 'has no running leader');
  if (server.system !== data.system)
    return is('unknown', 'has the data from the other side of a major upgrade');
  const own = replayEnd !== null && isAhead(replayEnd, data) ? replayEnd : data;
  // A site that does not follow may have a timeline of its own, whose WAL never was this site's.
  const received: Position = following
    ? server
    : { timeline: own.timeline, lsn: stretchOn(server, own.timeline)?.to ?? 0 };
  const position = `${formatLsn(received.lsn)} on timeline ${received.timeline}`;
  if (!isAhead(received, own))
    return is('nothing-more', `has no later WAL: it ends at ${position}`);
  const commit =
    following && server.lastCommitAt !== null
      ? `, with a last commit at ${new Date(server.lastCommitAt).toISOString()}`
      : '';
  return is('has-more', `has later WAL, to ${position}${commit}`);
}
