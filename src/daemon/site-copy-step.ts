/**
 * Decides a member's next step when `tenurectl rejoin-site` has ordered a clone of its whole standby site (rule S7).
 * Pure. The members wait with PostgreSQL stopped and their data in place. One of them clones the primary site and
 * becomes the leader, and the others then clone it, one at a time.
 */

import { type ClusterView, isPaused, type Member, type SiteCopy } from '../core/model/cluster.ts';
import type { Known } from '../core/model/known.ts';
import { isPeer } from '../core/model/release.ts';
import { asksForStandbyCluster } from '../core/model/settings.ts';

export interface SiteCopyFacts {
  readonly name: string;
  readonly view: ClusterView;
  readonly order: SiteCopy;
  readonly isExpired: boolean;
  /** This member has given up its data for this order. */
  readonly hasSwitched: boolean;
  /** The system identifier of the data directory. A known null: it holds no complete cluster. */
  readonly system: Known<string | null>;
  readonly isHalfRewound: boolean;
  /** The system identifier of the data that this member gave up. Null: it had none, or still has them in place. */
  readonly formerSystem: string | null;
  /** Those data lie beside the data directory. */
  readonly keeps: boolean;
  readonly streams: boolean;
  /** The members whose key vanished less than a ttl ago. One that gives up its data restarts its daemon. */
  readonly justLeft: readonly string[];
}

export type SiteCopyStep =
  /** The ordinary rules apply. */
  | { readonly do: 'nothing' | 'finish' | 'undo' }
  /** PostgreSQL stays stopped in these. */
  | { readonly do: 'wait' | 'adopt'; readonly why: string }
  | Replace;

/** It is this member's turn. `leader` has the new data; null: this member is the first. */
export interface Replace {
  readonly do: 'replace';
  readonly leader: Member | null;
  readonly hasOtherCopy: boolean;
}

const wait = (why: string): SiteCopyStep => ({ do: 'wait', why });
const is = (system: Known<string | null>, wanted: string | null): boolean =>
  system.known && system.value === wanted;
const isCloning = ({ state }: Member): boolean => state === 'creating replica';
const isEmpty = ({ role }: Member): boolean => role === 'uninitialized';
const isActive = (one: Member): boolean =>
  isCloning(one) || one.state === 'starting' || one.state === 'running';

/** Only a readable `/config` without the section ends a standby site. */
export function isPromoted({ config }: ClusterView): boolean {
  return config.kind === 'valid' && !asksForStandbyCluster(config.values.standby_cluster);
}

/** The order and `/initialize` are written in one transaction. */
function revisionOf({ initialize }: ClusterView): number {
  return initialize.kind === 'initialized' ? initialize.modRevision : Number.POSITIVE_INFINITY;
}

const hasElected = (view: ClusterView): boolean =>
  (view.elected?.modRevision ?? 0) > revisionOf(view);

/** Whether a member has given up its data, and the site still waits for its first new copy. */
export function awaitsFirstCopy(name: string, view: ClusterView, hasNoData: boolean): boolean {
  const isAnyEmpty = hasNoData || view.members.some((one) => one.name !== name && isEmpty(one));
  return view.leader === null && !hasElected(view) && isAnyEmpty;
}

/** The order removes `/status`, but the last leader may write it again. Its LSN could bar the new copy as lagging. */
export function hasFormerStatus(view: ClusterView): boolean {
  return view.leader === null && !hasElected(view) && view.status.optime !== null;
}

export const isAnyCloning = ({ members }: ClusterView): boolean => members.some(isCloning);

export function siteCopyStep(facts: SiteCopyFacts): SiteCopyStep {
  const { view, order, system, formerSystem, keeps } = facts;
  const { initialize } = view;
  const isOver = facts.isExpired || isPromoted(view);
  if (initialize.kind !== 'initialized')
    return facts.hasSwitched || isOver ? { do: 'nothing' } : wait('etcd has no /initialize');
  const isOrdered = initialize.systemIdentifier === order.system;
  const isGivenUp = isOrdered
    ? keeps && isOver && view.leader === null && !hasElected(view)
    : initialize.systemIdentifier === formerSystem;
  if (is(system, null) && isGivenUp) return { do: 'undo' };
  if (!facts.hasSwitched && isOrdered) return beforeSwitch(facts, isOver);
  const hasServed = is(system, initialize.systemIdentifier) && (!keeps || facts.streams);
  return { do: hasServed ? 'finish' : 'nothing' };
}

/**
 * An order that is over no longer touches data that the cluster can use. Those of another system are useless once the
 * site has a leader with the new ones, and a member without data loses nothing, so both still follow that leader.
 */
function beforeSwitch(facts: SiteCopyFacts, isOver: boolean): SiteCopyStep {
  const { name, view, order, system } = facts;
  if (isOver && is(system, order.system)) return { do: 'finish' };
  if (isOver && (!system.known || facts.isHalfRewound)) return { do: 'nothing' };
  if (view.config.kind !== 'valid') return wait('/config is missing or unreadable');
  if (isPaused(view)) return wait('the cluster is paused; run tenurectl resume');
  const others = view.members.filter((one) => one.name !== name);
  const { leader } = view;
  if (leader !== null && leader.createRevision > revisionOf(view) && leader.name !== name)
    return afterLeader(facts, others, isOver);
  if (isOver) return is(system, null) ? { do: 'nothing' } : withoutSuccessor(view, others);
  if (leader !== null) return wait(`${leader.name} still leads with the former data`);
  return asFirst(facts, others);
}

/** The data are of the system from before an upgrade or a rollback, which `/initialize` no longer names. */
function withoutSuccessor(view: ClusterView, others: readonly Member[]): SiteCopyStep {
  if (!isPromoted(view))
    return wait(
      'the order has expired; run tenurectl rejoin-site again, or tenurectl promote-cluster to go on with these older data',
    );
  if (view.leader === null && !hasElected(view) && !others.some(isActive))
    return { do: 'adopt', why: 'the site was promoted before it had a new copy' };
  return wait(
    'another member has newer data; start it. To give those up, see docs/recovery/own-data.md',
  );
}

function asFirst(facts: SiteCopyFacts, others: readonly Member[]): SiteCopyStep {
  const { name, view, order, justLeft } = facts;
  const [left] = justLeft;
  if (left !== undefined) return wait(`the daemon of ${left} may be restarting`);
  const candidates = order.members.flatMap(
    (one) => view.members.find((member) => member.name === one && !member.tags.nofailover) ?? [],
  );
  // A member without data has nothing to lose, so it goes first unless it cannot stream.
  const first = candidates.find((one) => isEmpty(one) && !one.tags.nostream) ?? candidates[0];
  if (first === undefined) return wait('every running member has the tag nofailover');
  if (first.name !== name) return wait(`${first.name} is cloned first`);
  const active = candidates.find((one) => one.name !== name && isActive(one));
  if (active !== undefined) return wait(`${active.name} has not stopped`);
  // A key from before the order proves nothing, and a daemon of a refused release may delete its data without a word.
  const holds = (one: Member): boolean =>
    isPeer(one) && one.state === 'stopped' && !isEmpty(one) && one.modRevision > revisionOf(view);
  return { do: 'replace', leader: null, hasOtherCopy: others.some(holds) };
}

function afterLeader(
  { name, view, order, system, justLeft }: SiteCopyFacts,
  others: readonly Member[],
  isOver: boolean,
): SiteCopyStep {
  const leader = others.find((one) => one.name === view.leader?.name);
  // It only has to change to the leader's version.
  if (isOver && is(system, null) && leader) return { do: 'replace', leader, hasOtherCopy: true };
  const serves = isPromoted(view)
    ? leader?.role === 'primary'
    : leader?.replicationState === 'streaming';
  if (leader?.state !== 'running' || !serves)
    return wait(`the leader ${view.leader?.name} neither streams nor accepts writes`);
  // A member that never comes up delays the others only until the order expires.
  const earlier = isOver ? [] : order.members.slice(0, order.members.indexOf(name));
  const busy =
    others.find((one) => isCloning(one) || (earlier.includes(one.name) && one.state !== 'running'))
      ?.name ?? justLeft.find((one) => earlier.includes(one));
  if (busy !== undefined) return wait(`${busy} is cloned first`);
  return { do: 'replace', leader, hasOtherCopy: true };
}
