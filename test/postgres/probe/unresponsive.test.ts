/** Which errors mean an unresponsive server, and which are signs of life (field D65). */
import { expect, it } from 'vitest';
import { TimeoutError } from '../../../src/base/clock.ts';
import { isUnresponsiveError, readiness } from '../../../src/postgres/sql/session.ts';

const answered = (code: string, message: string): Error =>
  Object.assign(new Error(message), { code });

it.each([
  ['57014', 'canceling statement due to statement timeout'],
  ['53300', 'sorry, too many clients already'],
  ['57P03', 'the database system is starting up'],
])('D65: %s (%s) is an answer, and causes no demotion', (code, message) => {
  expect(isUnresponsiveError(answered(code, message))).toBe(false);
});

it('a timeout or a refused connection means unresponsive', () => {
  expect(isUnresponsiveError(new TimeoutError('PostgreSQL: no answer in 2300 ms'))).toBe(true);
  expect(isUnresponsiveError(answered('ECONNREFUSED', 'connect ECONNREFUSED 127.0.0.1:5432'))).toBe(
    true,
  );
  expect(isUnresponsiveError(new Error('timeout expired'))).toBe(true);
});

it.each([
  ['28P01', 'accepting'],
  ['53300', 'accepting'],
  ['57014', 'accepting'],
  ['57P03', 'rejecting'],
  ['XX001', 'no answer'],
  ['58030', 'no answer'],
  ['53200', 'no answer'],
])('a server whose only answer is %s counts as: %s', (code, ready) => {
  expect(readiness(answered(code, ''))).toBe(ready);
});
