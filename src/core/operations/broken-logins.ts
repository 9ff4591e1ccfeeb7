/** When a server that admits no new login counts as hung, and the restart of such a standby. */
import { hungAfterMs } from '../memory/unresponsive.ts';
import type { BrokenLogins } from '../model/broken-logins.ts';
import type { Decision, Observation } from '../model/model.ts';
import { decision, runningJob, type Situation } from '../situation.ts';
import { withdraw } from '../sync/leave-sync.ts';

const SOON_MS = 250;

/** Null: logins work, or have not failed for long enough. */
export function lastingBrokenLogins(observation: Observation): BrokenLogins | null {
  const { postgres, settings } = observation;
  const broken = postgres.brokenLogins;
  if (broken === undefined || settings.paused || runningJob(observation) !== null) return null;
  return broken.forMs >= hungAfterMs(settings) ? broken : null;
}

export function describeBrokenLogins({ error, forMs }: BrokenLogins): string {
  return `every new login has failed for ${Math.round(forMs / 1000)} s (${error})`;
}

/** The rules for a stopped standby start it again. A restart would resume a replay that the operator has paused. */
export function restartBrokenStandby(situation: Situation): Decision | null {
  const { observation, ours, sql } = situation;
  const broken = lastingBrokenLogins(observation);
  if (ours || broken?.part !== 'shared-memory' || !observation.postgres.standbySignal) return null;
  if (sql !== null && (!sql.inRecovery || sql.replayPaused)) return null;
  return (
    withdraw(situation, 'follow.logins-fail', 'restarting', 'stops') ??
    decision(
      observation,
      'follow.logins-fail',
      `restarting the standby: ${describeBrokenLogins(broken)}`,
      [{ do: 'startJob', job: { kind: 'stop', mode: 'fast', becomeStandby: true } }],
      SOON_MS,
    )
  );
}
