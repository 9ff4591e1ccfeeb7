/** Decides a member's next part in a restore in place or its rollback. Pure. */
import { isPaused } from '../core/model/cluster.ts';
import type { Known } from '../core/model/known.ts';
import type { ClusterView } from '../core/model/model.ts';
import {
  isConfirmed,
  pendingRequest,
  type RestoreRequest,
  type RestoreSwitch,
  whyWaiting,
} from '../core/model/restore.ts';
import { asksForStandbyCluster } from '../core/model/settings.ts';
import type { CommonFacts } from '../replacement/driver.ts';
import type { Journal } from './journal.ts';

/** The names of the folders in `<data_dir>.restore`. */
export const RESTORED = 'restored';
export const abandonedName = (timeline: number): string => `before-timeline-${timeline}`;
const ABANDONED = /^before-timeline-(\d+)(?:\.\d+)?$/;
export const isAbandonedName = (folder: string): boolean => ABANDONED.test(folder);

export interface MemberFacts extends CommonFacts {
  readonly step: Journal['step'] | null;
  /** A known null: a clone or a rewind has left the data directory incomplete. */
  readonly data: Known<{ readonly system: string; readonly timeline: number } | null>;
  readonly holdsLeaderKey: boolean;
  readonly folders: readonly string[];
  /** The folder that the clone is to rewind. */
  readonly rewinding?: string | undefined;
  /** False once this member has waited long enough for the others' rewinds, which may hang. */
  readonly defersToRewinds?: boolean;
}

export type MemberStep =
  /** Moves the data directory aside. The source also moves the new data into place. No HA cycle runs meanwhile. */
  | 'replace-data'
  | 'restore'
  | 'preview'
  | 'prepare'
  | 'switch'
  | 'switch-without-leader'
  | 'withdraw'
  /** Lets the clone begin, after deleting unneeded folders if there is no room for it. */
  | 'allow-clone'
  /** Ends a keeper's wait for the finish, if its disk has room by now. */
  | 'check-room'
  | 'report-served'
  | 'report-cloned'
  | 'discard'
  | 'report-discarded';

export function memberStep(facts: MemberFacts): MemberStep | null {
  const { view, step } = facts;
  if (step === 'leaving' || step === 'installing') return 'replace-data';
  const [request, last] = [pendingRequest(view.restore), lastSwitch(view)];
  if (last !== undefined && (hasAbandonedData(facts, last) || incomingFolder(facts) !== undefined))
    return 'replace-data';
  return (request && requestStep(facts, request)) ?? cleanupStep(facts, last);
}

/**
 * The last switch of this cluster's data. Its record stays in etcd through a major upgrade, but does not apply to the
 * upgraded data.
 */
export function lastSwitch({ restore, initialize }: ClusterView): RestoreSwitch | undefined {
  const last = restore?.last;
  return initialize.kind === 'initialized' && initialize.systemIdentifier !== last?.system
    ? undefined
    : last;
}

/**
 * Whether the data directory holds data that the switch has abandoned. This is judged by the timeline and needs no
 * local record, so it also works for a member that was absent or has lost its state directory.
 */
function hasAbandonedData({ view, data }: MemberFacts, last: RestoreSwitch): boolean {
  // In a later pause, the operator may be recovering an old backup by hand.
  if (last.finished && isPaused(view)) return false;
  return data.known && data.value?.system === last.system && data.value.timeline < last.timeline;
}

/**
 * The folder that the source of the last switch has yet to move into place. Data that cannot be read make way for it too.
 * They are only moved aside, and the cluster has no primary until the folder is in place.
 */
export function incomingFolder({ name, view, data, folders }: MemberFacts): string | undefined {
  const last = lastSwitch(view);
  if (last?.source !== name || last.served) return undefined;
  if (data.known && data.value !== null && data.value.timeline >= last.timeline) return undefined;
  return folders.find((folder) => folder === last.folder);
}

/**
 * Why a confirmed request is withdrawn instead of waiting. It could otherwise take effect hours later, and lose many
 * more commits than the operator has agreed to.
 */
export function whyWithdrawn(view: ClusterView, { source }: RestoreRequest): string | null {
  if (isPaused(view)) return 'the cluster was paused';
  if (view.config.kind === 'valid' && asksForStandbyCluster(view.config.values.standby_cluster))
    return 'the cluster has become a standby cluster';
  return view.members.some(({ name, leaseId }) => name === source && leaseId !== null)
    ? null
    : `${source} has left the cluster`;
}

function requestStep(facts: MemberFacts, request: RestoreRequest): MemberStep | null {
  const { name, view, runs, holdsLeaderKey } = facts;
  const { phase, source } = request;
  const isRollback = request.point === null;
  if (isConfirmed(request) && whyWithdrawn(view, request) !== null) return 'withdraw';
  if (phase === 'prepared' && view.leader?.name === name)
    // A restore switches only under a running primary, so that the kept data have every commit. A rollback does not
    // wait for one, because it may be needed precisely when the primary does not start.
    return holdsLeaderKey && (runs === 'primary' || isRollback) ? 'switch' : null;
  if (source !== name) return null;
  if (phase === 'prepared')
    return isRollback && view.leader === null ? 'switch-without-leader' : null;
  if (phase === 'confirmed') return 'prepare';
  return phase === 'restoring' ? 'restore' : 'preview';
}

function cleanupStep(facts: MemberFacts, last: RestoreSwitch | undefined): MemberStep | null {
  const { name, view, step, runs, folders } = facts;
  if (last?.served === false && runs === 'primary') return 'report-served';
  if (step !== null && runs !== null) return 'report-cloned';
  if (step === 'waiting' && mayClone(facts, last)) return 'allow-clone';
  if (step === 'waiting' && facts.isRoomCheckDue && whyWaiting(view.restore, name) !== null)
    return 'check-room';
  // Until `--finish`, a member deletes abandoned data only once it runs again, because they may still be needed.
  if ((runs !== null || last?.finished) && unneededFolders(facts).length > 0) return 'discard';
  const isListed = last?.finished && last.keepers.includes(name) && servesNewData(view, last);
  return isListed && !folders.includes(abandonedName(last.timeline)) ? 'report-discarded' : null;
}

function servesNewData({ leader, members }: ClusterView, last: RestoreSwitch): boolean {
  const primary = members.find(({ name }) => name === leader?.name);
  return last.served && primary?.state === 'running' && (primary.timeline ?? 0) >= last.timeline;
}

/**
 * The member whose rewind this member's clone waits for. That rewind gives the cluster its second copy sooner if no
 * clone loads the primary at the same time.
 */
export function awaitedRewind({ name, view, defersToRewinds }: MemberFacts): string | undefined {
  const { served, timeline = 0, rewinds = [] } = lastSwitch(view) ?? {};
  if (!defersToRewinds || !served || rewinds.includes(name)) return undefined;
  return view.members.find(
    (one) =>
      rewinds.includes(one.name) && (one.state !== 'running' || (one.timeline ?? 0) < timeline),
  )?.name;
}

function mayClone(facts: MemberFacts, last: RestoreSwitch | undefined): boolean {
  const { name, view } = facts;
  if (last === undefined) return true;
  if (awaitedRewind(facts) !== undefined) return false;
  const offersAbandoned = view.members.some(
    ({ tags, state, timeline }) =>
      tags.clonefrom && state === 'running' && (timeline ?? 0) < last.timeline,
  );
  return servesNewData(view, last) && !offersAbandoned && whyWaiting(view.restore, name) === null;
}

/** The folder that this member keeps until the finish. */
export function keptFolder({ name, view, folders }: MemberFacts): string | undefined {
  const last = lastSwitch(view);
  if (last === undefined || last.finished || !last.keepers.includes(name)) return undefined;
  return folders.find((folder) => folder === abandonedName(last.timeline));
}

/** Abandoned data are deleted only while a primary runs on the new ones (rule S7). */
export function unneededFolders(facts: MemberFacts): string[] {
  const { name, view, folders } = facts;
  const last = lastSwitch(view);
  const inUse = [keptFolder(facts), facts.rewinding];
  return folders.filter((folder) => {
    if (folder === RESTORED) return pendingRequest(view.restore)?.source !== name;
    if (last === undefined || !servesNewData(view, last) || inUse.includes(folder)) return false;
    const timeline = ABANDONED.exec(folder)?.[1];
    return timeline !== undefined && Number(timeline) <= last.timeline;
  });
}
