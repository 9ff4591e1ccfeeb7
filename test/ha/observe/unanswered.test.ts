import { expect, it } from 'vitest';
import { QueryAbandoned, unanswered } from '../../../src/ha/observe/unanswered.ts';
import { LoginPending } from '../../../src/postgres/postgres.ts';
import { failureAt } from '../../../src/postgres/sql/upstream.ts';
import * as given from '../../core/observations.ts';

it.each([
  [new QueryAbandoned('changed'), 'not waited for: changed', 'abandoned'],
  [
    failureAt({ host: 'n1', port: 5432 }, new LoginPending()),
    'n1:5432: login still in progress',
    'login-pending',
  ],
  [new Error('login still in progress'), 'login still in progress', undefined],
] as const)('the code comes from the type of the error, not its text: %s', (error, why, code) => {
  expect(unanswered(error)).toStrictEqual(given.unknown(why, code));
});
