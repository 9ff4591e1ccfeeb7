/**
 * Decides a member's next step in an upgrade or a rollback. Pure. steps.ts carries the steps out.
 *
 * A state is the cluster's phase in etcd together with the step in this member's journal. Both survive a crash, so
 * the table also holds for a restarted daemon. The source has the target's data first, and becomes the primary. The
 * keeper keeps its former data until the finish. A dash means that the journal is not yet about this target.
 *
 * | Phase      | Journal    | State                                      | Next step                                   |
 * |------------|------------|--------------------------------------------|---------------------------------------------|
 * | requested  | -          | The old primary serves.                    | Source: convert; fail if it does not lead   |
 * | converting | -          | The old primary is stopping.               | Source: convert goes on; fail after a crash |
 * | converting | converting | pg_upgrade runs. The old data are intact.  | Source: convert commits; fail after a crash |
 * | failed     | converting | The conversion can no longer be committed. | undo                                        |
 * | failed     | -, done    | The cluster stays on its version.          | None                                        |
 * | switched   | converting | Committed: `/initialize` names the target. | switch                                      |
 * | switched   | -          | A standby still has the former data.       | switch                                      |
 * | Any        | switching  | The directories are being renamed.         | switch                                      |
 * | switched   | waiting    | The former data are aside. No clone yet.   | Source: report-ready. In turn: take-turn    |
 * | switched   | waiting    | The same, on a standby with `links`.       | In turn: link, and then take-turn           |
 * | switched   | waiting    | The keeper has no room for a clone.        | check-room, from time to time               |
 * | switched   | keeping    | The keeper is cloned beside those data.    | report-ready                                |
 * | switched   | done       | The former data are deleted.               | report-ready. Upgraded primary: analyze     |
 * | switched   | done       | The source has files that no standby needs | end-links                                   |
 * | finished   | -, waiting | The member was absent, or had no room.     | As in `switched`, but nothing is kept       |
 * | finished   | keeping    | A rollback is no longer possible.          | discard, once a primary runs                |
 * | finished   | done       | No former data are left on this member.    | Keeper: report-discarded                    |
 * | stopping   | -          | A rollback has swapped former and target.  | switch                                      |
 * | stopping   | waiting    | The last leader may still accept writes.   | Source: lead, which commits `switched`      |
 */
import type { Known } from '../core/model/known.ts';
import type { ClusterView } from '../core/model/model.ts';
import type { Upgrade } from '../core/model/upgrade.ts';
import { systemOf } from '../core/situation.ts';
import type { CommonFacts } from '../replacement/driver.ts';
import type { Journal } from './journal.ts';

export interface MemberFacts extends CommonFacts {
  readonly journal: Journal | null;
  /** The system identifier of the data directory. A known null: it holds no complete cluster. */
  readonly system: Known<string | null>;
}

export type MemberStep =
  | 'convert'
  | 'switch'
  | 'report-ready'
  | 'link'
  | 'end-links'
  | 'take-turn'
  | 'check-room'
  | 'analyze'
  | 'discard'
  | 'report-discarded'
  | 'fail'
  | 'undo'
  | 'lead';

/** Not for a member whose conversion is running. */
export function memberStep(facts: MemberFacts): MemberStep | null {
  const { name, view, journal } = facts;
  const { upgrade } = view;
  const isOwn = upgrade?.source === name;
  if (journal?.step === 'switching') return 'switch';
  if (journal?.step === 'converting' && systemOf(view) === journal.target.system) return 'switch';
  if (isOwn && upgrade.phase === 'converting') return 'fail';
  if (journal?.step === 'converting') return 'undo';
  if (isOwn && upgrade.phase === 'requested')
    return view.leader?.name === name ? 'convert' : 'fail';
  if (upgrade === undefined || !(isOwn || upgrade.standbys.includes(name))) return null;
  if (!['stopping', 'switched', 'finished'].includes(upgrade.phase)) return null;
  // The record stays in etcd, and must not apply to a cluster that was replaced by hand since.
  const expected = [upgrade.target, ...(upgrade.phase === 'stopping' ? [upgrade.former] : [])];
  return expected.some(({ system }) => system === systemOf(view))
    ? afterSwitch(facts, upgrade)
    : null;
}

function afterSwitch(facts: MemberFacts, upgrade: Upgrade): MemberStep | null {
  const { name, view, journal, system, runs } = facts;
  const { phase, source, keeper } = upgrade;
  const isCurrent = isAbout(journal, upgrade);
  const holds = (wanted: string | null): boolean => system.known && system.value === wanted;
  // A member that is rebuilt after the finish has nothing to do with the upgrade.
  const isEmpty = holds(null) && !(phase === 'finished' && upgrade.ready.includes(name));
  if (!isCurrent && (isEmpty || holds(upgrade.former.system))) return 'switch';
  if (phase === 'stopping') return isCurrent && source === name ? 'lead' : null;
  const step = isCurrent ? journal?.step : 'done';
  if (runs !== null && holds(upgrade.target.system) && !upgrade.ready.includes(name))
    return 'report-ready';
  const waitsForFinish = keeper === name && upgrade.keeperWaits === true && phase !== 'finished';
  if (step === 'waiting' && !waitsForFinish && hasTurn(name, view, upgrade)) {
    // The former data must stay until the linked ones are seen in place, because `link` may still be running.
    if (!journal?.links || journal.isSource || holds(upgrade.target.system)) return 'take-turn';
    return holds(null) ? 'link' : null;
  }
  const areLinked =
    phase === 'finished' || (upgrade.links ?? []).every((one) => upgrade.ready.includes(one));
  if (step === 'done' && isCurrent && journal?.isSource && journal.links && areLinked)
    return 'end-links';
  if (step === 'waiting' && waitsForFinish && facts.isRoomCheckDue) return 'check-room';
  if (step === 'keeping' && phase === 'finished') return leaderRuns(view) ? 'discard' : null;
  if (step === 'done' && phase === 'finished' && keeper === name) return 'report-discarded';
  const needsStatistics = !upgrade.rollback && upgrade.statistics === undefined;
  return runs === 'primary' && needsStatistics ? 'analyze' : null;
}

export function isAbout(journal: Journal | null, upgrade: Upgrade | undefined): boolean {
  return (
    journal !== null &&
    journal.id === upgrade?.id &&
    journal.target.system === upgrade.target.system
  );
}

/** A keeper may return long after the finish, when its former data are the cluster's last copy (rule S7). */
function leaderRuns({ leader, members }: ClusterView): boolean {
  return members.some(({ name, state }) => name === leader?.name && state === 'running');
}

/** No former data are deleted before the target has served (rule S7). An absent member is not waited for. */
function hasTurn(name: string, { leader, members }: ClusterView, upgrade: Upgrade): boolean {
  const { source, standbys, ready } = upgrade;
  if (leader === null || !ready.includes(source)) return false;
  const earlier = name === source ? [] : standbys.slice(0, standbys.indexOf(name));
  return earlier.every(
    (one) => ready.includes(one) || !members.some((member) => member.name === one),
  );
}

/** Why this member must not be cloned now, or null. */
export function cloneHold(
  name: string,
  journal: Journal | null,
  upgrade: Upgrade | undefined,
): string | null {
  if (journal?.step !== 'waiting' || journal.isSource || journal.id !== upgrade?.id) return null;
  return upgrade.keeper === name && upgrade.keeperWaits === true && upgrade.phase !== 'finished'
    ? `keeping the data of PostgreSQL ${journal.former.version}; this member is cloned after tenurectl upgrade --finish`
    : `waiting for this member's turn to be ${journal.links ? 'linked' : 'cloned'} on PostgreSQL ${journal.target.version}`;
}
