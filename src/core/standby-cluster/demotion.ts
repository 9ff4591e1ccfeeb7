/** Turns the primary into a standby leader, without releasing the leader key. */
import { formatLsn } from '../model/lsn.ts';
import type { Decision } from '../model/model.ts';
import { decision, type Rule, runsAsPrimary, type Situation } from '../situation.ts';

const SOON_MS = 200;

/** These rules precede those of synchronous replication, which would release waiting commits as the mode is now off. */
export const clusterDemotionRules: readonly Rule[] = [demote, demoted];

/** A pause does not defer this, because the other site may already have a primary (rule L1). */
function demote(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  if (!ours || !runsAsPrimary(situation)) return null;
  return decision(
    observation,
    'standby.demote',
    'demoting to a standby cluster: shutting the primary down',
    [
      {
        do: 'startJob',
        job: { kind: 'stop', mode: 'fast', becomeStandby: true, why: 'cluster demotion' },
      },
    ],
    SOON_MS,
  );
}

/** Publishes the shutdown LSN. It is read from the data directory, so that a restarted daemon still publishes it. */
function demoted({ observation, cluster, ours }: Situation): Decision | null {
  const { postmaster, control, walEnd } = observation.postgres;
  if (!ours || postmaster.kind !== 'none' || !control.known || !walEnd.known) return null;
  const { timeline, lsn } = walEnd.value;
  const published = cluster.demotion?.timeline === timeline && cluster.demotion.floorLsn === lsn;
  if (control.value.state !== 'shut down' || published || cluster.full) return null;
  return decision(
    observation,
    'standby.demoted',
    `the primary has shut down; its WAL ends at ${formatLsn(lsn)} on timeline ${timeline}`,
    [{ do: 'writeDemotion', timeline, lsn }],
    0,
  );
}
