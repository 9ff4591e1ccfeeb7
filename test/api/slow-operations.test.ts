/** The REST API, tenurectl and scripts wait for work that advances, and report its real outcome. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { awaitLeader } from '../../src/api/write/await-leader.ts';
import { restart } from '../../src/api/write/restart.ts';
import { RealClock } from '../../src/base/clock.ts';
import { remember } from '../../src/core/memory/memory.ts';
import type { JobKind, JobState } from '../../src/core/model/model.ts';
import { Requests } from '../../src/ha/requests.ts';
import { localScripts } from '../../src/postgres/exec/scripts.ts';
import * as given from '../core/observations.ts';
import { Scene as CtlScene } from '../ctl/scene.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { Scene } from './operating.ts';

const SWITCHOVER = { action: 'switchover', candidate: 'n2', from: 'n1' } as const;
const KEY = { name: 'n2', leaseId: '2', createRevision: 30, modRevision: 30 };

function running(kind: JobKind): JobState {
  return { kind, startedAt: 0, outcome: null, stage: 'stopping', phase: 'stopping', detail: '' };
}

async function pass(clock: ManualClock, seconds: number): Promise<void> {
  for (let passed = 0; passed < seconds; passed += 1) {
    await setImmediate();
    clock.advance(1000);
  }
}

it('POST /switchover waits for a long shutdown and for the replay before the promotion', async () => {
  const [scene, clock] = [new Scene(), new ManualClock()];
  scene.snapshot = { ...scene.snapshot, job: running('handover') };
  scene.change({ failover: { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 } });
  const answer = awaitLeader({ ...scene.operator, clock }, SWITCHOVER);
  await pass(clock, 600);
  for (let replayLsn = 1; replayLsn < 30; replayLsn += 1) {
    scene.change({
      leader: KEY,
      members: scene.view.members.map((one) => ({ ...one, replayLsn })),
    });
    await pass(clock, 10);
  }
  scene.lead('n2');
  expect(await answer).toMatchObject({ status: 200, body: 'Successfully switched over to "n2"' });
});

it('POST /failover does not succeed when the candidate is never promoted', async () => {
  const [scene, clock] = [new Scene(), new ManualClock()];
  scene.change({ leader: KEY });
  const failover = { action: 'failover', candidate: 'n2', from: null } as const;
  const answer = awaitLeader({ ...scene.operator, clock }, failover);
  await pass(clock, 30);
  expect(await answer).toMatchObject({
    status: 503,
    body: expect.stringContaining('not promoted'),
  });
});

it('POST /restart waits for a restart of an hour', async () => {
  const [scene, clock] = [new Scene(), new ManualClock()];
  const requests = new Requests(() => undefined);
  const answer = restart({ ...scene.operator, clock, requests }, {});
  requests.begun(1);
  scene.snapshot = { ...scene.snapshot, job: running('restart') };
  await pass(clock, 3600);
  requests.settle(1, scene.answer);
  expect(await answer).toEqual({ status: 200, body: 'restarted successfully' });
});

it.each([
  ['waits while the daemon is alive', true, 0],
  ['gives up on a daemon that has fallen silent', false, 1],
])('tenurectl switchover %s', async (_what, alive, code) => {
  const scene = await CtlScene.of();
  scene.reply = async (_member, request) => {
    if (request.startsWith('POST')) return scene.clock.wait(600_000).then(() => ({}));
    return alive || scene.requests.length === 0 ? {} : new Error('no answer');
  };
  const done = scene.run('switchover', '--force');
  await pass(scene.clock, 700);
  expect(await done).toBe(code);
});

it('a shutdown that advances does not use up primary_start_timeout', () => {
  const seen = given.leader({ postgres: given.stopped('shut down') });
  const job = { ...running('restart'), heardAt: seen.now - 1000 };
  const before = given.memory({ primaryDownSince: seen.now - 3_600_000 });
  expect(remember(before, { ...seen, job, ended: null }).primaryDownSince).toBe(job.heardAt);
});

it('a script may run for script_timeout, whether it is active or not', async () => {
  const warnings: string[] = [];
  const scripts = (command: string, scriptMs: number) =>
    localScripts(
      () => ({ prePromote: command, beforeStop: command }),
      new RealClock(),
      (level, text) => level === 'warning' && warnings.push(text),
      () => ({ stallMs: 1000, scriptMs }),
    );
  const retrying = scripts("sh -c 'for i in $(seq 50); do echo $i; sleep 0.1; done'", 500);
  const ended = /timed out after 500 ms.*tenure.script_timeout/s;
  await expect(retrying.prePromote()).rejects.toThrow(ended);
  await retrying.beforeStop();
  expect(warnings).toEqual([expect.stringMatching(ended)]);
  await scripts('sleep 2', 20_000).prePromote();
}, 30_000);
