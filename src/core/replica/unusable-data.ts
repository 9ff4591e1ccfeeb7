/**
 * The rule for a data directory whose files show that PostgreSQL cannot start on it (rules S4, S7). The member stays
 * in the cluster, so that the operator sees the cause and can reinitialize it, but it never leads with these data.
 */
import { resolveOwnRestoredKey } from '../dcs-reset/restored.ts';
import { failoverPossible } from '../election/successors.ts';
import { moveLeaderKey } from '../leader/leading.ts';
import { killAndResign } from '../leader/pending-promotion.ts';
import type { Decision, Step } from '../model/model.ts';
import { describeUnusable } from '../model/unusable-data.ts';
import { decision, type Situation, stopHangs } from '../situation.ts';
import { withdraw } from '../sync/leave-sync.ts';
import { perhapsPrimary } from './identity.ts';

const SOON_MS = 250;

export function unusableData(situation: Situation): Decision | null {
  const { observation, ours, otherLeader } = situation;
  const { damagedFiles, postmaster, orphans, interrupted } = observation.postgres;
  if (damagedFiles === undefined || interrupted !== null) return null;
  const why = describeUnusable(damagedFiles);
  if (postmaster.kind !== 'none') return stopServer(situation, why);
  const decide = (what: string, steps: readonly Step[], wakeInMs = SOON_MS): Decision =>
    decision(observation, 'join.unusable-data', `${why}; ${what}`, steps, wakeInMs);
  if (ours) return decide('releasing the leader key', killAndResign());
  if (orphans > 0)
    return decide('killing the processes that outlived their postmaster', [{ do: 'killOrphans' }]);
  const remedy =
    otherLeader === null
      ? 'waiting for another member to lead; if none has usable data, restore a backup'
      : 'run tenurectl reinit to replace it with a clone';
  // A key from before the daemon's restart is taken over, because the others would have to wait for it to expire.
  return (
    resolveOwnRestoredKey(situation) ??
    moveLeaderKey(situation) ??
    decide(`${remedy} (docs/incidents/damaged-data.md)`, [], 1000)
  );
}

/**
 * A server keeps running from memory after such damage, but its next checkpoint or start may fail, and with a damaged
 * pg_control it no longer answers the daemon's queries. It is stopped cleanly while it still can be: a primary then
 * sends all its WAL to the standbys, and the shutdown writes pg_control anew unless the file is gone.
 *
 * A server is left running if no other member could serve in its place, because it may never start again. A primary
 * without the leader key is left to the rules that stop it at once.
 */
function stopServer(situation: Situation, why: string): Decision | null {
  const { observation, cluster, ours, otherLeader } = situation;
  const { postgres, settings, name } = observation;
  if (settings.paused || postgres.postmaster.kind !== 'alive') return null;
  const isReplaceable = ours
    ? failoverPossible(cluster, name, settings)
    : otherLeader !== null && !perhapsPrimary(postgres);
  if (!isReplaceable) return null;
  const mode = stopHangs(observation) ? 'immediate' : 'fast';
  return (
    withdraw(situation, 'join.unusable-data', 'stopping PostgreSQL', 'stops') ??
    decision(
      observation,
      'join.unusable-data',
      `${why}; stopping PostgreSQL`,
      [{ do: 'startJob', job: { kind: 'stop', mode, becomeStandby: !ours } }],
      SOON_MS,
    )
  );
}
