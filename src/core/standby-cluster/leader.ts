/** Rules for the member that holds the leader key of a standby cluster. None of them starts a primary or promotes. */

import { failoverPossible } from '../election/successors.ts';
import { foreignLease, giveUp, moveLeaderKey, waitForServer } from '../leader/leading.ts';
import { killAndResign } from '../leader/pending-promotion.ts';
import { upkeep } from '../leader/upkeep.ts';
import { backoffAfterEarlyExits } from '../memory/crash-loop.ts';
import type { Decision, Observation, Step } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import { whyNotStreaming } from '../replica/standby-state.ts';
import { decision, type Rule, runsAsStandby, type Situation } from '../situation.ts';
import { standbyRejoin } from './rejoin.ts';
import { compareWithUpstream, remoteUpstream, streamsFrom } from './remote.ts';

/** The interval between searches for the remote primary. */
const SEARCH_MS = 1000;

export const standbyLeaderRules: readonly Rule[] = [
  (situation) => named('standby.take-over', resumeLeadership(situation)),
  (situation) => named('standby.give-up', cannotRun(situation)),
  ...standbyRejoin,
  restartForParameters,
  lead,
];

function named(rule: RuleId, decided: Decision | null): Decision | null {
  return decided && { ...decided, rule };
}

function resumeLeadership(situation: Situation): Decision | null {
  return (
    moveLeaderKey(situation) ??
    (situation.observation.settings.paused ? null : foreignLease(situation))
  );
}

function cannotRun(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  if (!ours || observation.settings.paused) return null;
  const { postmaster, interrupted } = observation.postgres;
  const problem =
    interrupted === null
      ? backoffAfterEarlyExits(observation)?.why
      : `the data directory is incomplete (${interrupted} unfinished)`;
  if (
    problem === undefined ||
    postmaster.kind !== 'none' ||
    !failoverPossible(cluster, observation.name, observation.settings)
  )
    return giveUp(situation);
  return decision(
    observation,
    'standby.give-up',
    `releasing the leader key: ${problem}`,
    killAndResign(),
    SEARCH_MS,
  );
}

function restartForParameters({ observation, ours, sql }: Situation): Decision | null {
  const [needed] = Object.entries(observation.postgres.replayNeeds ?? {});
  if (!ours || observation.settings.paused || needed === undefined || !sql?.replayPaused)
    return null;
  const job = {
    kind: 'restart',
    as: 'standby',
    upstream: remoteUpstream(observation),
    timeoutMs: null,
    request: null,
  } as const;
  const why = `restarting the standby leader: its replay is paused until ${needed[0]} is ${needed[1]}, as on the remote primary`;
  return decision(observation, 'standby.raise', why, [{ do: 'startJob', job }], SEARCH_MS);
}

function lead(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { settings, postgres, upstream: answer } = observation;
  if (!ours) return null;
  if (!runsAsStandby(situation))
    return settings.paused ? null : named('standby.lead', waitForServer(observation));
  const upstream = remoteUpstream(observation);
  const steps: readonly Step[] = [...maintenance(situation), { do: 'follow', upstream }];
  const found = streamsFrom(postgres, upstream) && answer.known && !answer.value.inRecovery;
  const wakeInMs = found || !settings.remoteServers?.length ? settings.loopWaitMs : SEARCH_MS;
  const who = `I am (${observation.name}), the standby leader with the lock`;
  const problem = replicationProblem(observation, upstream.host !== '');
  if (problem === null)
    return decision(
      observation,
      'standby.lead',
      `${settings.paused ? 'paused' : 'no action'}. ${who}`,
      steps,
      wakeInMs,
    );
  return {
    ...decision(
      observation,
      'standby.lead',
      `${who}, but not streaming: ${problem.why}`,
      steps,
      wakeInMs,
    ),
    level: problem.level,
  };
}

function replicationProblem(
  observation: Observation,
  hasSource: boolean,
): { readonly why: string; readonly level: 'warning' | 'error' } | null {
  if (!observation.settings.remoteServers?.length) return null;
  const verdict =
    observation.remote === undefined || hasSource ? null : compareWithUpstream(observation);
  if (verdict !== null && verdict.how !== 'follow')
    return { why: verdict.why, level: verdict.how === 'refuse' ? 'error' : 'warning' };
  const why = whyNotStreaming(observation);
  return why === null ? null : { why, level: 'warning' };
}

/** `/history` lists this cluster's own promotions, and is brought up to date by the next one. */
function maintenance(situation: Situation): readonly Step[] {
  const { sync, timelines, demotion } = situation.cluster;
  // Until the other site continues this cluster's last timeline, /sync says who has every acknowledged commit.
  const own = [null, timelines?.claims.at(-1)?.[0], demotion?.timeline];
  const stillValid = own.includes(situation.sql?.timeline ?? null);
  return [
    ...(situation.observation.postgres.standbySignal ? [] : [{ do: 'markStandby' } as const]),
    ...upkeep(situation).filter((step) => step.do !== 'writeHistory'),
    ...(sync === null || stillValid
      ? []
      : [{ do: 'writeSync', content: null, modRevision: sync.modRevision } as const]),
  ];
}

/** The remote cluster may fail over while this cluster's etcd is down. */
export function followWithoutEtcd(observation: Observation): readonly Step[] {
  const {
    settings,
    remote,
    postgres: { sql },
  } = observation;
  if (!settings.standbyCluster || remote === undefined || !sql.known || !sql.value.inRecovery)
    return [];
  return [{ do: 'follow', upstream: remoteUpstream(observation) }];
}
