import { beforeEach, describe, expect, test } from 'vitest';
import * as given from '../../core/observations.ts';
import { clusterStatus, down, leader, standby } from '../monitoring/statuses.ts';
import { type Ask, configured, FUTURE, listen, Scene, said } from '../operating.ts';
import { view } from '../snapshots.ts';

const LSN = 67508992;

let scene: Scene;
let ask: Ask;
beforeEach(async () => {
  scene = new Scene();
  scene.onFailover = ({ candidate }) => scene.lead(candidate ?? 'n2');
  ({ ask } = await listen(scene));
});

async function expectTrigger(body: unknown, status: number, text: string): Promise<void> {
  expect(said(await ask('POST', '/failover/trigger', body))).toEqual([
    status,
    expect.stringContaining(text),
  ]);
  expect(scene.written).toHaveLength(status === 200 ? 1 : 0);
}

/** n3 is the synchronous standby. */
function synchronous(): void {
  scene.change({ sync: view().sync, ...configured({ synchronous_mode: true }) });
  scene.status = { ...scene.status, synchronousMode: 'on', failoverCandidate: 'n3' };
}

test.each([
  [undefined, 200, 'switched over to "n2"'],
  [{ candidate: 'n3', reason: 'drill' }, 200, 'switched over to "n3"'],
  [{ member: 'n3', leader: 'n1' }, 200, 'switched over to "n3"'],
  [{ candidate: 'n3', ticket: 7 }, 200, 'failed over to "n3"'],
  [{ candidate: 'n3', leader: 'n2' }, 412, 'leader name does not match'],
  [{ candidate: 'n9' }, 412, 'candidate does not exist'],
  [{ candidate: 'n3', scheduled_at: FUTURE }, 400, "can't be scheduled"],
  [{ canidate: 'n3' }, 400, 'canidate'],
  [{ candidate: 5 }, 400, 'candidate must be a string'],
  [{ member: ['n3'] }, 400, 'member must be a string'],
  [{ candidate: 'n3', leader: 5 }, 400, 'leader must be a string'],
  [{ reason: 7 }, 400, 'reason must be a string'],
])('with a working leader, %j gives %i', expectTrigger);

test('promotes an asynchronous standby in synchronous mode only when it is named', async () => {
  synchronous();
  scene.answers = [given.peer('n2', LSN)];
  await expectTrigger({}, 412, 'n3 does not answer');
  await expectTrigger({ candidate: 'n2' }, 200, 'failed over to "n2"');
});

test('leaves a promotion in progress alone', async () => {
  scene.answers.push(given.peer('n1', LSN));
  await expectTrigger({}, 409, 'n1 is being promoted');
});

describe('without a working leader', () => {
  beforeEach(() => {
    scene.answers.push(given.silent('n1'));
    scene.change({ status: { ...scene.view.status, optime: LSN } });
    scene.status = clusterStatus({
      members: [down(leader()), standby('n2', null), standby('n3', null)],
    });
  });

  test('picks the standby that has all known WAL', () =>
    expectTrigger({}, 200, 'failed over to "n2"; replication was asynchronous'));

  test('picks the synchronous standby, even if another one is ahead', async () => {
    synchronous();
    scene.answers.unshift(given.peer('n2', LSN + 8));
    await expectTrigger({}, 200, 'failed over to "n3"');
  });

  test.each([
    ['lacks 8 bytes', [given.peer('n3', LSN + 8)]],
    ['lacks 16 bytes', [given.peer('n2', LSN - 16), given.peer('n3', LSN - 16)]],
    ['may have more WAL', [given.silent('n3')]],
  ])('needs a named candidate if a standby %s', async (text, answers) => {
    scene.answers.unshift(...answers);
    await expectTrigger({}, 412, text);
    await expectTrigger({ candidate: 'n2' }, 200, 'failed over to "n2"');
  });

  test.each([
    ['standbys still stream from n1', {}],
    ['n2: does not answer', { failoverCandidate: null, members: [down(standby('n2'))] }],
  ])('refuses with "%s"', async (text, changes) => {
    scene.status = clusterStatus(changes);
    await expectTrigger({}, 412, text);
  });
});

test('accepts a number that is the name of a member, as /failover does', async () => {
  scene.change({
    members: scene.view.members.map((one) => (one.name === 'n3' ? { ...one, name: '5' } : one)),
  });
  scene.answers.push(given.peer('5', LSN));
  await expectTrigger({ candidate: 5 }, 200, 'failed over to "5"');
});
