/** The callback role `demoted`. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import {
  type CallbackState,
  demotionCallback,
  nextCallback,
} from '../../../src/core/model/events.ts';
import * as given from '../observations.ts';

const STOPPED: CallbackState = { running: null, role: 'primary' };
const failed = given.leader({
  postgres: given.stopped('in production'),
  memory: given.memory({
    lastRole: 'primary',
    failures: [{ kind: 'start', at: given.NOW, why: 'bad setting' }],
  }),
});

it('is reported once when a leader cannot start, and the next role follows it', () => {
  const { callbackState: told, event } = demotionCallback(STOPPED, decide(failed), failed);
  expect(event).toEqual({ action: 'on_role_change', role: 'demoted' });
  expect(demotionCallback(told, decide(failed), failed).event).toBeNull();
  expect(nextCallback(told, failed.postgres, null).event).toBeNull();
  expect(nextCallback(told, given.running(given.standbySql()), null).event).toEqual({
    action: 'on_role_change',
    role: 'replica',
  });
});

it('is not reported for a failover without a failed start, or for a member that was never promoted', () => {
  const seen = {
    ...failed,
    settings: given.settings({ primaryStartTimeoutMs: 0 }),
    memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 10 }),
  };
  expect(decide(seen).rule).toBe('lead.give-up');
  expect(demotionCallback(STOPPED, decide(seen), seen).event).toBeNull();
  expect(
    demotionCallback({ ...STOPPED, role: 'replica' }, decide(failed), failed).event,
  ).toBeNull();
});
