/** The next step of an undrain. Pure. */

import { synchronousModeIn } from '../../../config/defaults.ts';
import { isDrained } from '../../../core/model/drain.ts';
import { whyLeftEmpty } from '../../../core/model/in-progress.ts';
import {
  type LiveCluster,
  liveMember,
  replayedBy,
  whyUnready,
} from '../../../procedures/members.ts';
import type { Step } from '../../../procedures/procedure.ts';

/** @param now do not wait for the member to catch up */
export function nextUndrainStep(
  cluster: LiveCluster,
  name: string,
  now: boolean,
): Step<null, null> {
  const { view } = cluster;
  const member = liveMember(cluster, name);
  const unready = whyUnready(cluster, name);
  // Without a leader there is nothing to catch up with, and this member may be the only candidate left.
  const waits = !now && view.leader !== null && whyLeftEmpty(view, name) === null;
  if (isDrained(view, name))
    return waits && unready !== null
      ? { kind: 'wait', why: `Waiting, because ${unready}`, advance: replayedBy(cluster, name) }
      : { kind: 'act', why: `Ending the drain of ${name}`, action: null };
  if (member?.error === null && member.tags.raw.drained === true)
    return { kind: 'wait', why: `Waiting for ${name} to publish its own tags` };
  if (view.leader === null)
    return {
      kind: 'done',
      why: `${name} is no longer drained. The cluster has no leader; tenurectl why shows whether a member can be elected.`,
    };
  if (unready !== null)
    return { kind: 'done', why: `${name} is no longer drained, but ${unready}` };
  if (waits && isAwaitedInSync(cluster, name))
    return { kind: 'wait', why: `Waiting for ${name} to become a synchronous standby` };
  return { kind: 'done', why: `${name} is in service` };
}

/** Until `/sync` lists a standby, there is no failover candidate and the leader cannot be drained next. */
function isAwaitedInSync(cluster: LiveCluster, name: string): boolean {
  const { view, leader } = cluster;
  const { nosync, nostream, replicatefrom } = liveMember(cluster, name)?.tags ?? {};
  if (synchronousModeIn(view) === 'off' || leader?.name === name || leader?.pause) return false;
  return !nosync && !nostream && !replicatefrom && (view.sync?.standbys.length ?? 0) === 0;
}
