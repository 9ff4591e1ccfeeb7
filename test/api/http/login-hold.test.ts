/** Checks with the parameter `hold`, and the hold of logins before a planned stop. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { LoginHold } from '../../../src/api/http/login-hold.ts';
import { withLoginHold } from '../../../src/ha/act/poolers.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { listen, Scene } from '../operating.ts';
import { primary, replica } from '../snapshots.ts';

const SOON = { timeout: 10_000 };
const { signal } = new AbortController();

async function daemon(snapshot = primary()) {
  const [scene, clock] = [new Scene(), new ManualClock()];
  scene.snapshot = snapshot;
  Object.defineProperty(scene, 'operator', { value: { ...scene.operator, clock } });
  const loginHold = new LoginHold(clock);
  const { port } = await listen(scene, { loginHold });
  const check = async (state: string, path = '/primary?watch&hold=1800') => {
    const headers = { 'x-haproxy-server-state': `${state}; name=leader/m1` };
    return (await fetch(`http://127.0.0.1:${port}${path}`, { method: 'OPTIONS', headers })).status;
  };
  const held = (count: number) => expect.poll(() => scene.listeners, SOON).toBe(count);
  const pass = async (ms: number) => {
    clock.advance(ms);
    await setImmediate();
  };
  return { scene, clock, loginHold, check, held, pass };
}

it.each([
  ['UP', primary(), replica(), 503],
  ['DOWN', replica(), primary(), 200],
])('a check in state %s waits for a change', async (state, before, after, status) => {
  const { scene, check, held } = await daemon(before);
  const answer = check(state);
  await held(1);
  scene.snapshot = after;
  scene.change({});
  expect([await answer, await check(state), await check('UP 1/3')]).toEqual([
    status,
    status,
    status,
  ]);
});

it.each([
  ['/primary?hold=1800', primary(), replica()],
  ['/replica?hold=1800', replica(), primary()],
])('%s notices a change without an event within a second', async (path, before, after) => {
  const { scene, check, held, pass } = await daemon(before);
  const answer = check('UP', path);
  await held(1);
  scene.snapshot = after;
  await pass(1000);
  expect(await answer).toBe(503);
});

it('refuses all proxies together, and waits until each has this node down', async () => {
  const { loginHold, check, held, pass } = await daemon();
  await check('DOWN');
  const begun = vi.fn();
  void loginHold.begin(signal).then(begun);
  await pass(900);
  expect(loginHold.active).toBe(false);
  const answer = check('UP');
  await held(1);
  await pass(5);
  expect([await answer, await check('UP 2/3'), await check('UP', '/primary')]).toEqual([
    503, 503, 200,
  ]);
  await pass(300);
  await check('UP 1/3');
  await pass(300);
  expect(begun).not.toHaveBeenCalled();
  await pass(250);
  expect(begun).toHaveBeenCalled();

  const next = check('DOWN');
  await held(1);
  loginHold.end();
  expect(await next).toBe(200);
});

it('knows which machines have a proxy that holds logins', async () => {
  const { loginHold, check } = await daemon();
  await check('DOWN', '/primary');
  expect(loginHold.hasProxyAt('127.0.0.1')).toBe(false);
  await check('DOWN');
  expect(['127.0.0.1', '127.0.0.2'].map((at) => loginHold.hasProxyAt(at))).toEqual([true, false]);
});

it('waits for a slow login', async () => {
  const { clock, pass } = await daemon();
  const loggedInAt = clock.now() + 1000;
  const hold = new LoginHold(clock, () => () => clock.now() < loggedInAt);
  hold.answered(false, '127.0.0.1');
  const begunAt = hold.begin(signal).then(() => clock.now());
  await pass(0);
  hold.arrived();
  for (let step = 0; step < 20; step += 1) await pass(100);
  expect(await begunAt).toBe(loggedInAt);
});

it('stops waiting for a proxy that has gone', async () => {
  const { loginHold, check, pass } = await daemon();
  await check('DOWN');
  const begun = loginHold.begin(signal);
  await pass(1300);
  await begun;
  expect(loginHold.active).toBe(true);
});

it('admits logins during a long drain of the poolers, and after the job', async () => {
  const { clock, loginHold, pass } = await daemon();
  const control = withLoginHold(clock, loginHold, {
    pause: async (_over, _signal, hold) => {
      await hold?.begin(signal);
      await clock.wait(10_000);
    },
  });
  void control.pause(clock.wait(11_000), signal);
  const states: boolean[] = [];
  for (const ms of [0, 1000, 9000, 1000]) {
    await pass(ms);
    states.push(loginHold.active);
  }
  expect(states).toEqual([true, false, true, false]);
});
