/** n1 leads in quorum mode, and its machine has been slow for 6 s. */
import type { DegradationReport, Pace } from '../../../src/core/model/degradation.ts';
import type { JobState, Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { NO_STREAMING } from '../../../src/core/sync/streaming.ts';
import { type Case, switchesOverTo } from '../decisions.ts';
import * as given from '../observations.ts';

const period = { since: given.NOW - 6000, forMs: 6000 };
const slowDisk: Pace = { flushMs: 700, slowDisk: { ...period, flushMs: 600 } };
const starved: Pace = { flushMs: 3, starved: { ...period, cpuWaitRatio: 40 } };
const FAST = { flushMs: 4, cpuWaitRatio: 0.2, loginWorkedMs: 3000 };

interface Scene {
  readonly local?: Partial<PostgresFacts>;
  readonly reports?: Readonly<Record<string, DegradationReport>>;
  /** What both standbys answer. */
  readonly answers?: Partial<typeof FAST>;
  readonly primaryForMs?: number;
  readonly synchronous?: boolean;
  readonly paused?: boolean;
  readonly job?: JobState;
}

function degraded({ local = { pace: slowDisk }, answers = FAST, ...scene }: Scene): Observation {
  const { reports = {}, primaryForMs = 3_600_000, synchronous = false, paused = false } = scene;
  const members = given.cluster().members.map((one) => ({
    ...one,
    tenure: { version: '0.7.0', incarnation: null, ...reports[one.name] },
  }));
  const sync = { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1, modRevision: 7 };
  const synchronousMode = synchronous ? 'quorum' : 'off';
  return given.leader({
    settings: given.settings({ hangTimeoutMs: 10_000, synchronousMode, paused }),
    cluster: given.known(given.cluster({ members, ...(synchronous && { sync }) })),
    postgres: given.running(given.primarySql(), local),
    peers: [given.peer('n2', 5000, answers), given.peer('n3', 5000, answers)],
    memory: {
      ...given.leader().memory,
      streaming: { ...NO_STREAMING, primarySince: given.NOW - primaryForMs },
    },
    job: scene.job ?? null,
  });
}

const moves = (what: string, because: string, to: string, scene: Scene): Case => ({
  given: what,
  observation: degraded(scene),
  rule: 'hand-over.degraded',
  steps: [switchesOverTo([to], to)],
  because,
});

const stays = (what: string, because: string, scene: Scene, rule = 'lead.steady'): Case => ({
  given: what,
  observation: degraded(scene),
  rule,
  steps: [],
  because,
});

const switchover = (forMs: number): JobState => ({
  ...given.ended('handover', false),
  degradation: 'slow-disk',
  stage: 'stopping',
  startedAt: given.NOW - forMs,
  outcome: null,
});

const GAVE_WAY = { gaveWay: 'slow-disk' } as const;
const shortage = { ...period, error: 'PostgreSQL cannot fork a new process' };

export const degradedCases: readonly Case[] = [
  moves('its disk is slow', 'the standbys flush fast', 'n2', {}),
  moves('it is starved', 'the standbys get a processor', 'n2', { local: { pace: starved } }),
  moves('it cannot fork', 'logins to the standbys work', 'n2', { local: { shortage } }),
  moves('it cannot fork, and both standbys are slow', 'they admit clients', 'n2', {
    local: { shortage },
    reports: { n2: { degradation: 'starved' }, n3: { degradation: 'slow-disk' } },
  }),
  moves('n2 was just deposed', 'it is the last choice', 'n3', {
    reports: { n2: { gaveWay: 'takeover' } },
  }),
  moves('n2 gave way and is still slow', 'that fault was its own', 'n3', {
    reports: { n2: { ...GAVE_WAY, degradation: 'slow-disk' } },
    primaryForMs: 8000,
  }),
  moves('n2 gave way minutes before', 'the fault did not come with the role', 'n3', {
    reports: { n2: GAVE_WAY },
  }),
  stays('n2 gave way just before and has recovered', 'the fault follows the role', {
    reports: { n2: GAVE_WAY },
    primaryForMs: 8000,
  }),
  stays('two members gave way for it', 'a third move would not help', {
    reports: { n2: GAVE_WAY, n3: GAVE_WAY },
  }),
  stays('its disk has been slow for 3 s', 'a stall passes', {
    local: { pace: { flushMs: 700, slowDisk: { ...period, forMs: 3000, flushMs: 600 } } },
  }),
  stays('the standbys are slow too', 'a move gains nothing', { answers: { flushMs: 200 } }),
  stays('the standbys report no times', 'unknown is not fast', { answers: {} }),
  stays('it cannot fork, and no login to a standby works', 'a move gains nothing', {
    local: { shortage },
    answers: { flushMs: 4 },
  }),
  stays('the cluster is paused', 'the operator decides', { paused: true }, 'paused.keep'),
  {
    given: 'its switchover has taken 4 s',
    observation: degraded({ synchronous: true, job: switchover(4000) }),
    rule: 'lead.degraded',
    steps: ['killEverything', { do: 'resign', floorLsn: null }],
    because: 'the standbys have every acknowledged commit',
  },
  stays(
    'its switchover has taken 3 s',
    'a clean shutdown keeps the unlogged tables',
    { synchronous: true, job: switchover(3000) },
    'busy.wait',
  ),
  stays(
    'its switchover has taken a minute in asynchronous mode',
    'a kill could lose commits',
    { job: switchover(60_000) },
    'busy.wait',
  ),
];
