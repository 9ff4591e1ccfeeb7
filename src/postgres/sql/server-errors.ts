/** Tells from PostgreSQL's errors whether the server is damaged, refuses a request, or is only busy. */
import type { DatabaseError } from 'pg';
import { messageOf } from '../../base/errors.ts';
import type { BrokenPart } from '../../core/model/broken-logins.ts';
import type { FailedLogin, RefusedCheck } from '../../protocol/refusals.ts';
import { sqlState } from './session.ts';

export type ServerError = Pick<
  DatabaseError,
  'message' | 'detail' | 'where' | 'file' | 'routine'
> & {
  readonly code: string;
};

/** The server's error, also if it was wrapped. Null: the error did not come from the server. */
export function serverError(error: unknown): ServerError | null {
  if (!(error instanceof Error)) return null;
  // Node's EPIPE and EPERM look like SQLSTATEs.
  const isServers = sqlState(error) !== null && !('syscall' in error);
  return isServers ? (error as Error & ServerError) : serverError(error.cause);
}

/** Older versions report a shortage in a system call as an internal error. */
const SHORTAGE = /cannot allocate memory|failed to map segment|temporarily unavailable/i;
/** The source files of PostgreSQL that report errors, whose names do not depend on lc_messages. */
const SHARED_MEMORY_CODE = /^(dsm|dsm_impl|dsa)\.c$/;
const FILE_CODE = /^(relmapper|md|fd|dsm_impl)\.c$/;

/** What a failed login shows to be damaged. Null: a rule, a limit, load or an operator's function may be the cause. */
export function brokenPart(thrown: unknown): BrokenPart | null {
  const error = serverError(thrown);
  // A context names a function, as of a login trigger, which can raise any SQLSTATE.
  if (error === null || error.where !== undefined || SHORTAGE.test(error.message)) return null;
  if (!isDamage(error)) return null;
  return SHARED_MEMORY_CODE.test(error.file ?? '') ? 'shared-memory' : 'files';
}

/** The server lacks processes, files or memory. "Too many clients" and a full disk have other SQLSTATEs. */
export function isShortage(thrown: unknown): boolean {
  const error = serverError(thrown);
  if (error === null || error.where !== undefined) return false;
  return ['53000', '53200'].includes(error.code) || SHORTAGE.test(error.message);
}

function isDamage({ code, message, detail = '', file = '', routine }: ServerError): boolean {
  if (/^(XX|58)/.test(code) || routine === 'ValidatePgVersion') return true;
  // The same SQLSTATEs stand for a missing privilege and for a database that was dropped.
  if (code === '42501') return FILE_CODE.test(file) || message.endsWith(': Permission denied');
  return code === '3D000' && /(base|pg_tblspc)\/\d+/.test(detail);
}

/** Timeouts, a start or stop, locks, conflicts with recovery, and a database that was dropped or closed meanwhile. */
const PASSING = /^(57|55|40|3D000)/;

/** Null: the error is not the server's, or a repetition of the request need not meet it. */
export function refusalOfCheck(what: string, thrown: unknown): RefusedCheck | null {
  const error = serverError(thrown);
  if (error === null || (PASSING.test(error.code) && !isDamage(error))) return null;
  return { what, sqlState: error.code, error: error.message, ...damageIn(thrown) };
}

/** Null: there is no error, or the server is starting or stopping. */
export function failedLogin(user: string, thrown: unknown): FailedLogin | null {
  const sqlState = serverError(thrown)?.code ?? null;
  if (thrown === null || sqlState?.startsWith('57P')) return null;
  return { user, sqlState, error: messageOf(thrown), ...damageIn(thrown) };
}

const damageIn = (thrown: unknown): { damaged?: true } =>
  brokenPart(thrown) === null ? {} : { damaged: true };
