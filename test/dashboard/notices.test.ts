import { expect, it } from 'vitest';
import { basisOfDryRun } from '../../src/dashboard/model/dry-run.ts';
import { condition } from '../../src/dashboard/model/members.ts';
import { isInStatus, noticesOf } from '../../src/dashboard/model/notices.ts';
import type { Action } from '../../src/protocol/actions.ts';
import { action, hoursAgo, member, NOW, status } from './fixtures.ts';

const withActions = (...actions: Action[]) => status([], { actions });

it.each<[Partial<Action>, boolean]>([
  [{ result: 'running', startedAt: hoursAgo(9), endedAt: null }, true],
  [{ result: 'succeeded', endedAt: NOW }, true],
  [{ result: 'succeeded', endedAt: hoursAgo(0.02) }, false],
  [{ result: 'failed', endedAt: hoursAgo(0.9) }, true],
  [{ result: 'unknown', endedAt: hoursAgo(0.9) }, true],
  [{ result: 'failed', endedAt: hoursAgo(1.1) }, false],
])('%j is at the top of the page: %s', (changes, isShown) => {
  expect(noticesOf(withActions(action(changes)))).toHaveLength(Number(isShown));
});

it('does not dismiss the failure of an action together with its progress', () => {
  const [running, failed] = noticesOf(withActions(action({ result: 'running' }), action()));
  expect(running?.id).not.toBe(failed?.id);
});

it("replaces the daemon's answer only by the action that the request began", () => {
  const earlier = action({ startedAt: hoursAgo(1) });
  const answer = { ...action(), known: [earlier] };
  expect(isInStatus(answer, status([]))).toBe(false);
  expect(isInStatus(answer, withActions(earlier, action({ member: 'c' })))).toBe(false);
  expect(isInStatus(answer, withActions(action()))).toBe(true);
});

it('repeats a dry run when a candidate changes, but not for its lag', () => {
  const b = member('b', 'a');
  const basis = (changed: typeof b) => basisOfDryRun(status([member('a', null), changed]));
  const replication = b.replication && { ...b.replication, lagBytes: 1 };
  expect(basis({ ...b, replication })).toBe(basis(b));
  expect(basis({ ...b, state: 'unknown' })).not.toBe(basis(b));
});

it('does not show a standby with paused replay in green', () => {
  const b = member('b', 'a');
  const replication = b.replication && { ...b.replication, replayPaused: true as const };
  expect(condition({ ...b, replication })).toEqual({ tone: 'warning', text: 'Replay paused' });
});
