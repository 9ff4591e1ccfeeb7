/** Tries the logins that this member needs when another one is the primary. */
import { isIP } from 'node:net';
import { messageOf } from '../../base/errors.ts';
import { peerDates } from '../../base/net/certificates.ts';
import type { Upstream } from '../../core/model/model.ts';
import type { LoginAttempt } from '../../protocol/diagnostics.ts';
import type { LocalPostgresOptions } from '../options.ts';
import { databaseOf } from '../parts.ts';
import { refusalOfCheck } from '../sql/server-errors.ts';
import { isLoginRejected, isUnresponsiveError, sqlState } from '../sql/session.ts';
import { replicationSession, sqlSession } from '../sql/upstream.ts';

const LOGIN_MS = 3000;
const QUERY_MS = 1000;
const INSUFFICIENT_PRIVILEGE = '42501';

/** The harmless part of what each user does after its login. pg_rewind's list of files also reads pg_tablespace. */
const WORK: Readonly<Record<LoginAttempt['purpose'], string>> = {
  replication: 'IDENTIFY_SYSTEM',
  rewind: `SELECT (SELECT count(*) FROM pg_ls_dir('global', true, false)), pg_stat_file('PG_VERSION', true),
    pg_read_binary_file('PG_VERSION'), pg_read_binary_file('PG_VERSION', 0, 1, true),
    (SELECT count(pg_tablespace_location(oid)) FROM pg_tablespace)`,
};

export async function tryLogin(
  options: LocalPostgresOptions,
  target: Upstream,
  purpose: LoginAttempt['purpose'],
): Promise<LoginAttempt> {
  const user =
    purpose === 'replication' ? options.replication : (options.rewind ?? options.superuser);
  // One user for both, so that a rejected rewind user is not replaced by the superuser.
  const asker = {
    clock: options.clock,
    replication: user,
    superuser: user,
    database: databaseOf(options),
    loginMs: LOGIN_MS,
  };
  using session = (purpose === 'replication' ? replicationSession : sqlSession)(asker, target);
  const login = {
    target: target.name,
    purpose,
    user: user.username,
    sslmode: user.sslmode ?? 'prefer',
    hasPassword: user.password !== undefined,
  };
  try {
    const certificate = peerDates((await session.connect()).connection.stream);
    const [row] =
      purpose === 'rewind'
        ? await session
            .query('SELECT host(inet_client_addr()) AS address', QUERY_MS)
            .catch(() => [])
        : [];
    const refusal = await session.query(WORK[purpose], QUERY_MS).then(
      () => null,
      (error: unknown) => refusalOfCheck(purpose, error),
    );
    return {
      ...login,
      ...(refusal && { workError: refusal.error }),
      outcome: 'accepted',
      error: null,
      address: row?.address ?? null,
      certificate,
    };
  } catch (thrown) {
    const error = messageOf(thrown);
    const outcome = outcomeOf(thrown);
    const address =
      outcome === 'hba' ? error.match(/[\da-f.:]+/g)?.find((word) => isIP(word) !== 0) : null;
    const failure = { outcome, error, sqlState: sqlState(thrown) };
    return { ...login, ...failure, address: address ?? null, certificate: null };
  }
}

function outcomeOf(error: unknown): LoginAttempt['outcome'] {
  // The SQLSTATE is the same for a missing role. The file's name appears in every translation.
  if (messageOf(error).includes('pg_hba.conf')) return 'hba';
  const { syscall } = error as NodeJS.ErrnoException;
  if (isUnresponsiveError(error) || syscall !== undefined) return 'unreachable';
  return isLoginRejected(error) || sqlState(error) === INSUFFICIENT_PRIVILEGE
    ? 'refused'
    : 'unknown';
}
