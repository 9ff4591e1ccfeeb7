import { expect, it } from 'vitest';
import { mergeActions } from '../../src/monitor/actions.ts';
import { action, hoursAgo, NOW } from '../dashboard/fixtures.ts';

const WALL_MS = Date.parse(NOW);
const running = action({ result: 'running', endedAt: null, text: 'b is being reinitialized.' });

it('keeps the latest action of each kind and member, newest first', () => {
  const pause = action({ kind: 'pause', member: null, startedAt: hoursAgo(3) });
  const resume = { ...pause, reportedBy: 'c', startedAt: hoursAgo(2) };
  const other = action({ member: 'c', startedAt: hoursAgo(4) });
  expect(mergeActions([other, pause, resume, action()], [running], WALL_MS)).toEqual([
    action(),
    resume,
    other,
  ]);
});

it('keeps a result for a day, also when its daemon has forgotten it', () => {
  expect(mergeActions([], [action()], WALL_MS)).toEqual([action()]);
  expect(mergeActions([action({ endedAt: hoursAgo(25) })], [], WALL_MS)).toEqual([]);
});

it('calls the result unknown while the daemon of a running action is silent', () => {
  const silent = mergeActions([], [running], WALL_MS);
  expect(silent).toMatchObject([
    { result: 'unknown', endedAt: NOW, text: expect.stringContaining('the daemon on b does not') },
  ]);
  expect(mergeActions([], silent, WALL_MS + 1000)).toEqual(silent);
  expect(mergeActions([running], silent, WALL_MS + 1000)).toEqual([running]);
});
