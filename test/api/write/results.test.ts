/** What a switchover and a pause leave in the status. */
import { beforeEach, expect, it } from 'vitest';
import { followPause } from '../../../src/api/write/results.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { type Ask, listen, Scene } from '../operating.ts';

let scene: Scene;
let ask: Ask;

beforeEach(async () => {
  scene = new Scene();
  ({ ask } = await listen(scene));
});

const shown = (): string[] => scene.actions.list().map(({ result, text }) => `${result}: ${text}`);
const pauseOn = (...names: string[]): void =>
  scene.change({
    members: scene.view.members.map((one) => ({ ...one, pause: names.includes(one.name) })),
  });

it.each<[string, () => void]>([
  ['succeeded: Successfully switched over to "n2".', () => scene.lead('n2')],
  ['failed: Switched over to "n3" instead of "n2".', () => scene.lead('n3')],
  ['failed: Switchover failed.', () => scene.change({ failover: null })],
])('%s', async (expected, outcome) => {
  let meanwhile: string[] = [];
  scene.onFailover = () => {
    meanwhile = shown();
    outcome();
  };
  await ask('POST', '/switchover', { leader: 'n1', candidate: 'n2' });
  expect(meanwhile).toEqual(['running: The switchover from n1 to n2 is in progress.']);
  expect(shown()).toEqual([expected]);
});

it('records no request that was refused, and no other change of the configuration', async () => {
  expect((await ask('POST', '/switchover', { leader: 'n2' })).status).toBe(412);
  expect((await ask('PATCH', '/config', { ttl: 40 })).status).toBe(200);
  expect(shown()).toEqual([]);
});

it('calls a pause done only once every member has applied it', async () => {
  pauseOn('n1', 'n2');
  await ask('PATCH', '/config', { pause: true });
  expect(shown()).toEqual(['running: The pause is stored, and the members are applying it.']);
  pauseOn('n1', 'n2', 'n3');
  await expect
    .poll(shown, { timeout: 10_000 })
    .toEqual(['succeeded: Cluster management was paused on every running member.']);
});

it('names a member that does not apply a resume', async () => {
  pauseOn('n3');
  const clock = new ManualClock();
  const followed = followPause({ ...scene.operator, clock }, false);
  clock.advance(60_000);
  await followed;
  expect(shown()).toEqual([
    expect.stringMatching(/^unknown: The resume is stored, but n3 had not/),
  ]);
});
