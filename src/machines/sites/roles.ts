/**
 * A site's role, and the table of all transitions between roles. Pure. tenure-machine and the commands change a role
 * only through this table, and test/machines/sites/roles.test.ts explores it for rules L1 to L5.
 */
import { isObject, type Tree } from '../../base/objects.ts';
import { asksForStandbyCluster, isDrill } from '../../core/model/settings.ts';
import { isFollowing, STOPPED_SECTION, withDrill } from './link-keys.ts';
import type { Site } from './record.ts';

/**
 * - `primary` accepts the applications' writes, and owns the stanza.
 * - `standby` follows the other site.
 * - `stopped` accepts no writes and follows nobody, so that its own commits stay readable.
 * - `drill` accepts writes for a rehearsal, and claims nothing from the other site.
 * - `unconfirmed` has lost `standby_cluster` by an edit or a move, and tenure-machine has not yet judged that.
 */
export const ROLES = ['primary', 'standby', 'stopped', 'drill', 'unconfirmed'] as const;
export type Role = (typeof ROLES)[number];

/** The two values in etcd that hold the role. A transition writes both in one transaction. */
export interface SiteState {
  readonly config: Tree;
  readonly site: Site;
}

/** What a site says about its role. */
export interface Claim {
  readonly leads: boolean;
  readonly term: number;
  readonly following: boolean;
  readonly role: Role;
  /** The highest timeline that it has used or reserved. */
  readonly timeline?: number | undefined;
  /** Present if its release is refused. It continues the site's name. */
  readonly refusal?: string;
}

/** What was observed of the two sites after the `SiteState` had been read. */
export interface Observed {
  readonly scope: string;
  /** Null: the other site's tenure-machine does not answer. */
  readonly other: Claim | null;
  /** A machine of the other site answers as a primary. */
  readonly otherWrites: boolean;
  /** A member of this site still runs as a primary. */
  readonly ownWrites: boolean;
  /** Epoch ms. */
  readonly now: number;
}

export function roleOf({ config, site }: SiteState): Role {
  if (asksForStandbyCluster(config.standby_cluster))
    return isFollowing(config) ? 'standby' : 'stopped';
  if (site.leads) return 'primary';
  return site.drill || isDrill(config) ? 'drill' : 'unconfirmed';
}

/**
 * Only a site in the role `primary` claims to lead. A site in any other role therefore never makes the other one stop.
 */
export function claimOf(state: SiteState): Claim {
  const role = roleOf(state);
  return { leads: role === 'primary', term: state.site.term, following: role === 'standby', role };
}

/** Whether a primary site has to stop for the other one. */
export function isSuperseded(own: Site, other: Pick<Claim, 'leads' | 'term' | 'refusal'>): boolean {
  if (!own.leads || !other.leads) return false;
  if (other.term !== own.term) return other.term > own.term;
  // The terms are equal, so the site whose name sorts first goes on. A refused release may not know that rule.
  return !own.isFirst || other.refusal !== undefined;
}

/** Secrets, passwords and settings go from the primary site to a site that follows it, and no other way. */
export const offersSecrets = (own: Role): boolean => own === 'primary';
export const takesOver = (own: Role, other: Claim): boolean => own === 'standby' && other.leads;

/** Records what the other site has said. This changes no role. */
export function withHeard(site: Site, { scope, other }: Pick<Observed, 'scope' | 'other'>): Site {
  const named = { ...site, isFirst: scope < site.other.scope };
  if (other === null) return named;
  return {
    ...named,
    otherTerm: Math.max(site.otherTerm, other.term),
    otherTimeline: Math.max(site.otherTimeline ?? 0, other.timeline ?? 0),
    ...(!other.leads && { contested: false }),
  };
}

export interface Transition {
  readonly from: readonly Role[];
  /** A further condition. Without one, the role alone decides. */
  readonly when?: (state: SiteState, seen: Observed) => boolean;
  readonly to: (state: SiteState, seen: Observed) => SiteState;
  /** The site gives up its own timelines, so etcd's keys about them are deleted too. */
  readonly abandonsTimelines?: true;
  /** The line that tenure-machine logs when it takes the transition. */
  readonly why?: string;
}

/**
 * The new term is at least the present time, so that the later of two promotions wins even if the sites never spoke.
 */
function asPrimary({ config, site }: SiteState, { other, now }: Observed): SiteState {
  const { standby_cluster: _section, ...promoted } = withDrill(config, false);
  const term = Math.max(now, site.term + 1, site.otherTerm + 1);
  const contested = other === null || other.leads;
  return {
    config: promoted,
    site: { ...site, leads: true, term, contested, drill: undefined, copy: undefined },
  };
}

function asStopped({ config, site }: SiteState): SiteState {
  return {
    config: { ...config, standby_cluster: STOPPED_SECTION },
    site: { ...site, leads: false },
  };
}

function asDrill({ config, site }: SiteState): SiteState {
  const { standby_cluster: _section, ...opened } = withDrill(config, true);
  return { config: opened, site: { ...site, leads: false, drill: true, copy: undefined } };
}

/** A member that was off may still have WAL of the drill. `after_drill` keeps that out of the archive. */
function asStandby({ config, site }: SiteState, section: Tree): SiteState {
  const afterDrill = site.drill || isDrill(config) || sectionOf(config).after_drill === true;
  return {
    config: {
      ...withDrill(config, false),
      standby_cluster: { ...section, ...(afterDrill && { after_drill: true }) },
    },
    site: { ...site, leads: false, drill: undefined },
  };
}

const sectionOf = ({ standby_cluster: section }: Tree): Tree => (isObject(section) ? section : {});
const otherIs = (role: Role, { other }: Observed): boolean => other?.role === role;

/** tenure-machine takes the first of these that applies, each time it has asked the other site. */
export const AUTOMATIC = {
  yield: {
    from: ['primary'],
    when: ({ site }, { other }) => other !== null && isSuperseded(site, other),
    to: asStopped,
    why: 'the other site was promoted later, so this one stops; run tenurectl doctor',
  },
  // An edit may be a mistake, and must not stop a site that is known to serve the applications.
  'undo-edit': {
    from: ['unconfirmed'],
    when: (_state, seen) => otherIs('primary', seen) || (seen.other === null && seen.otherWrites),
    to: asStopped,
    why: 'an edit has promoted this site beside the primary site, so it stops again; run tenurectl doctor',
  },
  // This is the end of a move, or the way in which Patroni's users promote a site after a disaster.
  'confirm-promotion': {
    from: ['unconfirmed'],
    to: asPrimary,
    why: 'this is now the primary site',
  },
  // A move, an edit or the other site's promote-cluster has added `standby_cluster`, and the record has to follow.
  'confirm-demotion': {
    from: ['standby', 'stopped'],
    when: ({ site }) => site.leads,
    to: ({ config, site }) => ({ config, site: { ...site, leads: false } }),
  },
  // The record and /config both mark a drill. If one mark is lost, it is restored instead of the site being promoted.
  'keep-drill': {
    from: ['drill'],
    when: ({ config, site }) => !site.drill || !isDrill(config),
    to: asDrill,
    why: 'this site is still in a drill; to end it, run tenurectl rejoin-site',
  },
  // An edit has made the site follow the other one again. The drill's settings stay until its primary has shut down,
  // because that primary would otherwise archive the drill's WAL.
  'end-drill': {
    from: ['standby'],
    when: ({ config, site }, { ownWrites }) => (site.drill || isDrill(config)) && !ownWrites,
    to: (state) => asStandby(state, sectionOf(state.config)),
    abandonsTimelines: true,
    why: 'the drill has ended',
  },
} as const satisfies Record<string, Transition>;

/** A command shows its plan first, and observes again before it takes its transition. */
export const COMMANDS = {
  /** `promote-cluster`. The other site yields once it hears of the higher term. */
  promote: {
    from: ['standby', 'stopped'],
    when: (_state, seen) => !seen.otherWrites || otherIs('drill', seen),
    to: asPrimary,
  },
  /**
   * `promote-cluster --drill`. The other site must be the primary site, because a standby site would follow the drill.
   */
  'begin-drill': {
    from: ['standby'],
    when: (_state, seen) => otherIs('primary', seen),
    to: asDrill,
  },
  /** `demote-cluster`, and `rejoin-site` in a drill. */
  stop: { from: ['primary', 'unconfirmed', 'drill', 'standby'], to: asStopped },
} as const satisfies Record<string, Transition>;

/** `rejoin-site`. @param section names the other site's machines */
export const rejoin = (section: Tree): Transition => ({
  from: ['stopped'],
  when: (_state, seen) => otherIs('primary', seen) && !seen.ownWrites,
  to: (state) => asStandby(state, section),
  abandonsTimelines: true,
});

export interface Taken {
  readonly state: SiteState;
  /** Null: no transition applies, and `state` differs only by what the other site has said. */
  readonly transition: Transition | null;
}

/** Takes the first of `transitions` that applies. */
export function take(transitions: readonly Transition[], before: SiteState, seen: Observed): Taken {
  const state = { ...before, site: withHeard(before.site, seen) };
  const transition = transitions.find(
    ({ from, when }) => from.includes(roleOf(state)) && (when?.(state, seen) ?? true),
  );
  return { state: transition?.to(state, seen) ?? state, transition: transition ?? null };
}

/** Two sites that follow each other are in the middle of a move. `switchover-site` can end it in either direction. */
export function isMoveUnfinished(own: Claim, other: Claim): boolean {
  return own.role === 'standby' && other.role === 'standby';
}

/**
 * Whether `remove-site` leaves the shared stanza to this site. A site that was promoted without the other one's
 * knowledge gives the stanza up, because the other site may still archive into it.
 * @param isNamedAfterOther the stanza has the other site's name. It decides if the record lacks `contested`.
 */
export function keepsStanza(state: SiteState, isNamedAfterOther: boolean): boolean {
  return roleOf(state) === 'primary' && !(state.site.contested ?? isNamedAfterOther);
}
