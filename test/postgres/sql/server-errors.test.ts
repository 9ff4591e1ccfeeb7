/** Only damage may count as a hang; load and an operator's rules may not. */
import { expect, it } from 'vitest';
import { TimeoutError } from '../../../src/base/clock.ts';
import { brokenPart, refusalOfCheck } from '../../../src/postgres/sql/server-errors.ts';

const error = (code: string, message: string, more: object = {}): Error =>
  Object.assign(new Error(message), { code, ...more });

it.each<[string | null, Error]>([
  ['shared-memory', error('58P01', 'could not open shared memory segment', { file: 'dsm_impl.c' })],
  ['files', error('XX001', 'could not read file', { file: 'relmapper.c' })],
  ['files', error('42501', 'konnte Datei nicht öffnen', { file: 'md.c' })],
  ['files', error('22023', 'not a valid data directory', { routine: 'ValidatePgVersion' })],
  ['files', error('3D000', 'does not exist', { detail: 'The subdirectory "base/5" is missing.' })],
  [null, error('3D000', 'database "postgres" does not exist')],
  [null, error('42501', 'permission denied for database "postgres"', { file: 'postinit.c' })],
  [null, error('28P01', 'password authentication failed')],
  [null, error('28000', 'pg_hba.conf rejects connection')],
  [null, error('55000', 'database "postgres" is not currently accepting connections')],
  [null, error('XX000', 'closed', { where: 'PL/pgSQL function on_login() line 1 at RAISE' })],
  [null, error('53300', 'sorry, too many clients already')],
  [null, error('53200', 'out of memory')],
  [null, error('53100', 'could not resize shared memory segment', { file: 'dsm_impl.c' })],
  [null, error('53000', 'could not open file: Too many open files in system', { file: 'md.c' })],
  [null, error('XX000', 'could not open file: Cannot allocate memory', { file: 'md.c' })],
  [null, error('57014', 'canceling authentication due to timeout')],
  [null, new TimeoutError('login: no answer in 60000 ms')],
  [null, new Error('could not fork new process for connection')],
])('a login shows damage to %s: %s', (part, thrown) => {
  expect(brokenPart(thrown)).toBe(part);
});

it.each<[boolean, Error]>([
  [true, error('42501', 'permission denied for view pg_hba_file_rules')],
  [true, new Error('app: invalid page', { cause: error('XX001', 'invalid page') })],
  [false, error('57014', 'canceling statement due to statement timeout')],
  [false, error('55P03', 'canceling statement due to lock timeout')],
  [false, error('3D000', 'database "dropped" does not exist')],
  [false, error('EPIPE', 'write EPIPE', { syscall: 'write' })],
])('the server refuses a check (%s): %s', (refuses, thrown) => {
  expect(refusalOfCheck('settings', thrown) !== null).toBe(refuses);
});
