/** Whether the PgBouncers in `tenure.poolers` admit their clients, and can hold them during a switchover. */

import { fixedIn } from '../../base/program-versions.ts';
import { serviceCommand, sudo } from '../../base/system-commands.ts';
import type { PoolerDiagnostics } from '../../protocol/diagnostics.ts';
import { LOOKUP_DATABASE } from '../../protocol/poolers.ts';
import { OWN_SERVER_FAILED } from '../../protocol/problem-texts.ts';
import {
  diagnosed,
  type Facts,
  type Finding,
  mayBePrimary,
  ownTimeout,
  type Results,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { editLocalFile } from '../remedies.ts';
import { checkPools } from './pool-sizes.ts';

export const POOLERS_FINDINGS: FindingKinds = {
  'poolers.login-retry': { cluster: true },
  'poolers.lookup-fails': { cluster: true, endangersFailover: true },
  'poolers.min-pool-size': { cluster: true },
  'poolers.not-admin': {},
  'poolers.not-configured': {},
  'poolers.overbooked': { cluster: true },
  'poolers.paused': { cluster: true },
  'poolers.prepared-statements': { cluster: true },
  'poolers.roles-missing': {
    cluster: true,
    publicProblem: "A pooler's auth_file lacks some roles.",
  },
  'poolers.route-unchecked': { cluster: true },
  'poolers.session-mode': { cluster: true },
  'poolers.setting-changed': { cluster: true },
  'poolers.stale-password': {
    cluster: true,
    publicProblem: "A pool cannot log in, because its role's password was set.",
  },
  'poolers.startup-hang': { cluster: true },
  'poolers.starved': {
    cluster: true,
    passes: 'always',
    publicProblem: "A pool's clients wait for a server connection.",
  },
  'poolers.unidentified': { cluster: true },
  'poolers.unreachable': {
    passes: 'always',
    causedBy: 'machine-away',
    subjectIs: 'address',
    isRequest: true,
  },
  'poolers.wait-timeout': { cluster: true },
};

const MAX_LOGIN_RETRY_SECONDS = 1;
/** Such a failure says nothing about the URL or the password. */
const NO_ANSWER = /no answer|ETIMEDOUT|EHOSTUNREACH/;
/** `connections.near-limit` reports the cause, and no setting of the pooler is at fault. */
const NO_CONNECTION_LEFT =
  /too many clients|connection slots are reserved|no more connections allowed/;
/** PgBouncer's words when nothing accepts its server connections. */
const NO_ROUTE = /connect (failed|timeout)/;
/** tenure-machine maintains the entries of its PgBouncer, so no edit of them helps. */
const CHECK_HAPROXY =
  "If this lasts, check that the HAProxy on the pooler's machine leads to the primary";

export function hasPoolers({ members }: Facts): boolean {
  return members.some(({ diagnostics }) => diagnostics.known && diagnostics.value.poolers?.length);
}

export function* checkPoolers(facts: Facts): Results {
  for (const member of yield* diagnosed(facts)) {
    const { name, poolers = [] } = member;
    const cannotPause = (id: string, problem: string, change: string): Finding => ({
      id,
      severity: 'warning',
      member: name,
      problem,
      impact: 'A switchover from this member disconnects the clients of the pooler.',
      remedy: [editLocalFile(facts, name, change)],
    });
    if (poolers.length === 0 && mayBePrimary(facts, name))
      yield cannotPause(
        'poolers.not-configured',
        'Other members have tenure.poolers, but this one does not.',
        'set tenure.poolers as on the other members',
      );
    for (const { address, result } of poolers) {
      if (
        !result.known &&
        (result.why.includes(OWN_SERVER_FAILED) || NO_CONNECTION_LEFT.test(result.why))
      ) {
        yield { member: name, reason: `pooler ${address} was not checked: ${result.why}` };
        continue;
      }
      if (!result.known) {
        const finding = cannotPause(
          'poolers.unreachable',
          `The admin console of ${address} cannot be used: ${result.why}.`,
          'correct the URL or password in tenure.poolers if PgBouncer is running',
        );
        const check = step(
          `Check that PgBouncer at ${address} runs and is not overloaded, and that ${name} can reach it.`,
        );
        yield ownTimeout(member, result.why) ?? {
          ...finding,
          subject: address,
          ...(NO_ANSWER.test(result.why) && { remedy: [check] }),
        };
        continue;
      }
      if (!result.value.admin)
        yield cannotPause(
          'poolers.not-admin',
          `The user for ${address} is not allowed to run PAUSE.`,
          "put a user from PgBouncer's admin_users into tenure.poolers",
        );
      yield* checkPooler(facts, address, result.value);
      yield* checkVersion(facts, address, result.value);
      yield* checkUnidentified(facts, address, result.value);
      yield* checkLookup(address, result.value);
    }
  }
  yield* checkPools(facts);
}

const warningsOn =
  (address: string) =>
  (id: string, problem: string, impact: string, remedy: string): Finding => ({
    id,
    severity: 'warning',
    member: null,
    subject: address,
    problem: `On pooler ${address}, ${problem}.`,
    impact,
    remedy: [step(remedy)],
  });

function* checkPooler(facts: Facts, address: string, pooler: PoolerDiagnostics): Results {
  const { sessionMode = [], uncheckedRoute = [], ownMinPoolSize = [] } = pooler.databases ?? {};
  const warning = warningsOn(address);
  if (pooler.paused.length > 0)
    yield warning(
      'poolers.paused',
      `these databases are paused: ${pooler.paused.join(', ')}`,
      'Their clients wait. Tenure resumes only what it has paused itself.',
      'Unless a switchover or maintenance is in progress, run RESUME for each on the admin console',
    );
  for (const { name, original } of pooler.changed)
    yield warning(
      'poolers.setting-changed',
      `${name} is 0 instead of ${original}`,
      'Tenure changed the setting for a pause and has not restored it yet.',
      `Unless a switchover is in progress, run SET ${name} = '${original}' on the admin console`,
    );
  if (pooler.loginRetrySeconds > MAX_LOGIN_RETRY_SECONDS)
    yield warning(
      'poolers.login-retry',
      `server_login_retry is ${pooler.loginRetrySeconds} s`,
      'After a failover, PgBouncer rejects clients for up to that long.',
      'Set server_login_retry = 0.1 in pgbouncer.ini and reload PgBouncer',
    );
  if (pooler.preparedStatementsOff)
    yield warning(
      'poolers.prepared-statements',
      'max_prepared_statements is 0',
      'Drivers that prepare statements, such as psycopg and asyncpg, fail.',
      'Set max_prepared_statements = 200 in pgbouncer.ini and reload PgBouncer',
    );
  if (pooler.waitTimeoutTooShort)
    yield warning(
      'poolers.wait-timeout',
      'query_wait_timeout is shorter than the longest pause',
      'PgBouncer disconnects waiting clients during a slow switchover.',
      'Raise query_wait_timeout above tenure.pooler_drain_timeout plus tenure.pooler_pause_timeout',
    );
  if (sessionMode.length > 0)
    yield warning(
      'poolers.session-mode',
      `these databases have a pool in session mode: ${sessionMode.join(', ')}`,
      'A switchover waits for tenure.pooler_drain_timeout and then disconnects their clients.',
      'Use the mode transaction for the database and its roles, in tenure.pools or pgbouncer.ini. Applications that need sessions can connect without PgBouncer',
    );
  if (uncheckedRoute.length > 0)
    yield warning(
      'poolers.route-unchecked',
      `the primary's daemon cannot check the route of ${uncheckedRoute.join(', ')}`,
      'The pause lasts tenure.pooler_route_delay longer, and clients fail if the route is slower.',
      facts.services
        ? CHECK_HAPROXY
        : 'Add a database named tenure_probe with the same host and port to pgbouncer.ini',
    );
  if (ownMinPoolSize.length > 0)
    yield warning(
      'poolers.min-pool-size',
      `these databases have their own min_pool_size: ${ownMinPoolSize.join(', ')}`,
      'After a pause, PgBouncer rejects new queries until it has a server connection.',
      'Move min_pool_size to the [pgbouncer] section, or remove it',
    );
}

function* checkVersion(facts: Facts, address: string, pooler: PoolerDiagnostics): Results {
  if (pooler.hangingVersion === undefined) return;
  const finding = warningsOn(address)(
    'poolers.startup-hang',
    `PgBouncer ${pooler.hangingVersion} runs with ignore_startup_parameters, which is the condition of CVE-2026-107349`,
    `Unless the package has the fix of ${fixedIn('hangsBeforeLogin')}, a client without a password can make PgBouncer hang.`,
    'Update PgBouncer. Or move the names from ignore_startup_parameters to track_extra_parameters in pgbouncer.ini, and restart it',
  );
  const restart = step(
    `With the settings of init a restart is enough, because tenure-machine edits the file. It disconnects the clients. Run on the machine of ${address}`,
    sudo(serviceCommand('restart', 'tenure-pgbouncer')),
  );
  yield facts.services ? { ...finding, remedy: [restart, ...finding.remedy] } : finding;
}

function* checkUnidentified(facts: Facts, address: string, pooler: PoolerDiagnostics): Results {
  const { unidentified = [] } = pooler.databases ?? {};
  const warning = warningsOn(address);
  const unpaused = unidentified.filter((name) => name !== LOOKUP_DATABASE);
  if (unpaused.length > 0)
    yield warning(
      'poolers.unidentified',
      `no server connection shows which cluster these databases belong to: ${unpaused.join(', ')}`,
      'They are not paused, so a client that becomes active during a switchover gets an error.',
      facts.services
        ? CHECK_HAPROXY
        : "Name this cluster's databases with ?database= in tenure.poolers",
    );
}

function* checkLookup(address: string, { lookup }: PoolerDiagnostics): Results {
  const { failed = [], unchecked = [], missingRoles = [] } = lookup ?? {};
  const askService = step(
    'On machines from init or join, tenure-machine sets this up; tenurectl member list shows its problems',
  );
  const checkRoute = step(
    'This PgBouncer cannot connect to the primary. Check that its HAProxy runs, and that the cluster has a primary.',
  );
  for (const [why, group] of Map.groupBy(failed, (one) => one.why))
    if (NO_CONNECTION_LEFT.test(why))
      yield { member: null, reason: `pooler ${address} could look up no password: ${why}` };
    else
      yield {
        id: 'poolers.lookup-fails',
        subject: address,
        severity: 'error',
        member: null,
        problem: `On pooler ${address}, auth_query fails in ${group
          .map((one) => one.database)
          .sort()
          .join(', ')} (${why}).`,
        impact: 'Clients whose passwords are looked up there cannot log in.',
        remedy: NO_ROUTE.test(why)
          ? [checkRoute]
          : [
              step(
                'Set auth_dbname (PgBouncer 1.19) to a database in which auth_user can run auth_query',
              ),
              askService,
            ],
      };
  if (missingRoles.length > 0)
    yield {
      id: 'poolers.roles-missing',
      subject: address,
      severity: 'error',
      member: null,
      problem: `On pooler ${address}, auth_file lacks these roles: ${missingRoles.join(', ')}.`,
      impact: 'They cannot log in through PgBouncer.',
      remedy: [askService],
    };
  if (unchecked.length > 0)
    yield {
      member: null,
      reason: `pooler ${address} looked up no password in time in ${unchecked.join(', ')}`,
    };
}
