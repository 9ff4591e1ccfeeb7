/** Sessions on the primary that have been waiting for the locks of one transaction. Tenure never ends that transaction itself. */
import { durationText } from '../../base/time-left.ts';
import { scaled } from '../../base/time-scale.ts';
import type { LockingSession, LockQueue } from '../../protocol/lock-queues.ts';
import {
  type Facts,
  type Finding,
  leaderOf,
  need,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { literal, psql, signalSql } from '../remedies.ts';
import { endPrepared } from './prepared-transactions.ts';

export const LOCK_QUEUE = 'transactions.lock-queue';
/** Less than the 15 s between two rounds of the checks, so that the second round which sees a root reports it. */
const LONG_SECONDS = scaled(12_000) / 1000;

export function* checkLockQueues(facts: Facts): Results {
  const primary = statusOf(facts, leaderOf(facts) ?? '');
  const reported = primary?.resources?.lockQueues;
  // The check of prepared transactions reports a primary that does not answer.
  if (!primary || !reported) return;
  const { name } = primary;
  const queues = longOnes((yield* need(name, reported)) ?? []);
  if (queues.length === 0) return;
  yield {
    id: LOCK_QUEUE,
    severity: queues.some(stopsApplications) ? 'error' : 'warning',
    member: null,
    problem: queues.map((queue) => problemOf(name, queue)).join(' '),
    impact:
      'The waiting sessions cannot commit, and each keeps a connection. They wait until the blocking transaction ends, and Tenure does not end it.',
    remedy: remedyOf(facts, name, queues),
  };
}

/** The largest is first. */
function longOnes(queues: readonly LockQueue[]): LockQueue[] {
  return queues
    .filter(({ blockedSeconds }) => blockedSeconds >= LONG_SECONDS)
    .sort((a, b) => b.waiters - a.waiters);
}

/** The waiters keep their connections, so the pools and then the server run out of them. */
export function followsFromLockQueue(facts: Facts, _cause: Finding, finding: Finding): boolean {
  const { name, server, resources } = statusOf(facts, leaderOf(facts) ?? '') ?? {};
  const queues = longOnes(resources?.lockQueues?.known ? resources.lockQueues.value : []);
  if (finding.id === 'transactions.prepared') {
    const gids = queues.flatMap(({ root }) => (root.kind === 'prepared' ? root.gid : []));
    return resources?.limits?.prepared?.every((one) => gids.includes(one.name)) === true;
  }
  // A queue of a few sessions does not explain why hundreds of connections are in use.
  const isLarge = (queues[0]?.waiters ?? 0) >= (server?.connections?.used ?? 0) / 2;
  if (finding.id === 'connections.near-limit')
    return isLarge && (finding.subject !== 'PostgreSQL' || finding.member === name);
  return isLarge && finding.id === 'poolers.starved';
}

/** Without a transaction, the root holds an advisory lock, which may be how the application works. */
function stopsApplications({ root, waiters, blocksTable }: LockQueue): boolean {
  const hasTransaction = root.kind === 'prepared' || root.transactionStart !== null;
  return blocksTable || (waiters > 1 && hasTransaction);
}

function problemOf(primary: string, queue: LockQueue): string {
  const { root, waiters, blockedSeconds, database, table, head } = queue;
  const who = waiters === 1 ? '1 session waits' : `${waiters} sessions wait`;
  const where = `${table === null ? '' : ` on table ${table}`}${database === null ? '' : ` in database ${database}`}`;
  const blocker =
    root.kind === 'prepared'
      ? `The prepared transaction ${literal(root.gid)}`
      : `Process ${root.pid}${detailsOf(root)}`;
  const age = durationText(root.ageSeconds);
  const doing = root.kind === 'prepared' ? `It was prepared ${age} ago.` : activityOf(root, age);
  return [
    `On ${primary}, ${who} for a lock${where}.`,
    `${blocker} has been blocking ${waiters === 1 ? 'it' : 'them'} for at least ${durationText(blockedSeconds)}.`,
    doing,
    ...(head
      ? [`Process ${head.pid} has asked for the table's ${head.mode}, and others wait behind it.`]
      : []),
  ].join(' ');
}

function detailsOf({ backendType, role, application }: LockingSession): string {
  const details = [
    backendType !== 'client backend' && backendType,
    role && `role ${role}`,
    application && `application ${application}`,
  ].filter(Boolean);
  return details.length > 0 ? ` (${details.join(', ')})` : '';
}

function activityOf({ transactionStart, state }: LockingSession, age: string): string {
  if (transactionStart === null) return `It holds an advisory lock, and has been idle for ${age}.`;
  const doing = state === 'active' ? 'runs a statement' : 'is idle';
  return `It ${doing} in a transaction that began ${age} ago.`;
}

/** The step that loses the least work comes first. An idle transaction is probably forgotten, and a busy one may be a dump. */
function remedyOf(facts: Facts, primary: string, queues: readonly LockQueue[]): Step[] {
  const run = (statement: string): string => psql(facts, primary, [statement]);
  const sessions = queues.flatMap(({ root }) => (root.kind === 'session' ? root : []));
  const heads = new Map(queues.flatMap(({ head }) => (head ? [[head.pid, head]] : [])));
  const pids = [...sessions.map(({ pid }) => pid), ...heads.keys()];
  const show = step(
    `See the clients and the last statements of these processes on ${primary}`,
    run(
      `SELECT pid, usename, client_addr, state, xact_start, query FROM pg_stat_activity WHERE pid IN (${pids.join(', ')})`,
    ),
  );
  const cancels = [...heads.values()].map((head) =>
    step(
      `To let the others continue while the blocking transaction goes on, cancel the statement of process ${head.pid}`,
      run(signalSql('pg_cancel_backend', head)),
    ),
  );
  const ends = queues.map(({ root, database }) =>
    root.kind === 'prepared'
      ? endPrepared(facts, primary, root.gid, database)
      : step(
          `To release the locks of process ${root.pid}, end its session${root.transactionStart === null ? '' : ', which rolls its transaction back'}`,
          run(signalSql('pg_terminate_backend', root)),
        ),
  );
  const areIdle = queues.every(({ root }) => root.kind === 'session' && root.state !== 'active');
  return [
    ...(pids.length > 0 ? [show] : []),
    ...(areIdle ? [...ends, ...cancels] : [...cancels, ...ends]),
  ];
}
