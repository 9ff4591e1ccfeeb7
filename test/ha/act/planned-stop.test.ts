/** What a switchover or the daemon's exit waits for, and when a switchover is cancelled. */
import { expect, it } from 'vitest';
import type { ClusterView } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { Jobs } from '../../../src/ha/act/jobs.ts';
import { JobStarter, type JobStarterOptions } from '../../../src/ha/act/start-job.ts';
import { noScripts } from '../../../src/postgres/exec/scripts.ts';
import type { Postgres, StopPreparation } from '../../../src/postgres/postgres.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const END = { timeline: 1, lsn: 9000 };
const REQUEST = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 };
const NEW_LEADER = { name: 'n2', leaseId: '2', createRevision: 30, modRevision: 30 };
const STRICT = { synchronousMode: 'on', synchronousModeStrict: true } as const;

interface Scene {
  readonly exits?: boolean;
  readonly others?: readonly string[];
  readonly settings?: Partial<Settings>;
  readonly library?: boolean;
  readonly backlog?: number;
  readonly elected?: boolean;
  readonly duringCheckpoint?: Partial<ClusterView>;
  readonly pausedNow?: boolean;
}

/** What happened to the archiver, or why PostgreSQL was not stopped. */
async function outcome(scene: Scene): Promise<string> {
  const { exits = false, others = ['n2'], library = false, backlog = 50, elected = true } = scene;
  const clock = new ManualClock();
  const jobs = new Jobs(clock, () => undefined);
  const members = ['n1', ...others].map((name) => given.member(name));
  let view = given.cluster({ members, failover: exits ? null : REQUEST });
  let stoppedEarly = false;
  let awaited: (() => boolean) | undefined;
  const postgres = {
    checkpoint: async () => {
      view = { ...view, ...scene.duringCheckpoint };
    },
    archiver: async () => ({ library, backlog }),
    prepareStop: async ({ stopArchiver = false }: StopPreparation) => {
      stoppedEarly ||= stopArchiver;
    },
    observe: async () => given.running(given.primarySql({ currentLsn: END.lsn, timeline: 1 })),
    askUpstream: async () => given.upstream({ ...END, inRecovery: true }),
    stop: async (...[, how]: Parameters<Postgres['stop']>) => {
      awaited = how.awaitArchiver;
      how.onShutDown?.(END);
    },
  };
  const options = {
    ...{ clock, jobs, postgres, name: 'n1', scripts: noScripts },
    lease: { resign: async () => true },
    store: { read: async () => view },
    lastView: () => view,
    isPaused: () => scene.pausedNow === true,
    log: () => undefined,
  };
  const request = exits ? null : REQUEST.modRevision;
  const settings = given.settings(scene.settings);
  new JobStarter(options as unknown as JobStarterOptions).begin(
    { kind: 'handover', candidates: others, named: null, thenStandby: !exits, request },
    given.leader({ cluster: given.known(view), stopping: exits, settings }),
  );
  await jobs.idle();
  if (awaited === undefined) return jobs.state?.outcome?.why ?? '';
  if (!awaited()) return stoppedEarly ? 'stopped first' : 'stopped late';
  view = { ...view, leader: elected ? NEW_LEADER : null };
  clock.advance(6000);
  return awaited() ? 'awaited' : 'awaited briefly';
}

it.each<[string, string, Scene]>([
  ['a switchover', 'stopped first', {}],
  ['a switchover in pause', 'stopped first', { settings: { paused: true }, pausedNow: true }],
  ['a switchover with archive_library', 'awaited', { library: true }],
  ['the same in a strict pair', 'stopped first', { library: true, settings: STRICT }],
  ['an exit', 'awaited', { exits: true }],
  ['an exit of the only member', 'stopped first', { exits: true, others: [] }],
  ['an exit after which nobody leads', 'awaited briefly', { exits: true, elected: false }],
  ['an exit from a strict pair', 'stopped first', { exits: true, settings: STRICT }],
  ['the same without a backlog', 'awaited briefly', { exits: true, settings: STRICT, backlog: 0 }],
  [
    'an exit from a strict trio',
    'awaited',
    { exits: true, settings: STRICT, others: ['n2', 'n3'] },
  ],
])('at %s the archiver is %s', async (_what, expected, scene) => {
  expect(await outcome(scene)).toBe(expected);
});

it.each<[string, Scene]>([
  ['the failover key was removed or replaced', { duringCheckpoint: { failover: null } }],
  ['the cluster was paused', { pausedNow: true }],
])('a switchover stops nothing when %s during its checkpoint', async (why, scene) => {
  expect(await outcome(scene)).toBe(`cancelled because ${why}; nothing was stopped`);
});
