/** Whether a member's PostgreSQL admits a new login and answers the checks. The causes in roles and rules are in logins.ts. */
import { logCommand } from '../../base/system-commands.ts';
import type { FailedLogin, RefusedCheck } from '../../protocol/refusals.ts';
import {
  diagnosticsOf,
  type Facts,
  type Finding,
  leaderOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { tenurectl } from '../remedies.ts';
import { isTimeout } from '../slow-members.ts';

/** A password, a rule, a privilege, a limit, or a database that is missing or closed. Other checks name these causes. */
const OPERATORS_CAUSE = /^(28|3D000|42501|53300|55000)/;

/** The daemon's regular login is up to 10 s old. That of the diagnostics is new for `doctor`, and otherwise older. */
export function failedLoginOf(facts: Facts, name: string): FailedLogin | undefined {
  return statusOf(facts, name)?.resources?.failedLogin ?? diagnosticsOf(facts, name)?.failedLogin;
}

export function refusedChecksOf(facts: Facts, name: string): RefusedCheck[] {
  const { software, refusals = [] } = diagnosticsOf(facts, name) ?? {};
  return [...((software?.known && software.value.refusals) || []), ...refusals];
}

export function* checkRefusals(facts: Facts, name: string): Results {
  const login = failedLoginOf(facts, name);
  if (login !== undefined) {
    if (login.damaged || !OPERATORS_CAUSE.test(login.sqlState ?? ''))
      yield loginsFail(facts, name, login);
    return;
  }
  const refusals = refusedChecksOf(facts, name);
  for (const [first, ...others] of Map.groupBy(refusals, ({ error }) => error).values())
    if (first !== undefined) yield checkRefused(facts, name, first, others);
}

function loginsFail(facts: Facts, name: string, login: FailedLogin): Finding {
  const { user, sqlState, error, broken } = login;
  const isLate = sqlState === null && isTimeout(error);
  const isLeader = name === leaderOf(facts);
  const role = isLeader ? 'New clients cannot connect.' : 'It cannot take over or serve reads.';
  return {
    id: 'failover.logins-fail',
    severity: isLate ? 'warning' : 'error',
    member: name,
    problem: `${broken ? 'Every new login' : `A new login of ${user}`} to ${name} fails: ${error}${codeText(sqlState)}.`,
    impact: broken
      ? role
      : 'Clients may be unable to connect. A promotion, a rewind and a backup need this login.',
    remedy: isLate
      ? [step(`On ${name}, look for an overload, a frozen postmaster, or a lock on a catalog.`)]
      : repair(facts, name, login),
  };
}

function repair(facts: Facts, name: string, { broken, damaged }: FailedLogin): Step[] {
  if (broken === 'shared-memory')
    return [
      step(
        `Unless its daemon has done so after hang_timeout, restart PostgreSQL on ${name}`,
        tenurectl(facts, 'restart', [name]),
      ),
      step('Keep the files in /dev/shm from being deleted: set RemoveIPC=no in logind.conf.'),
    ];
  return [showLog(facts, name), ...(damaged ? replaceData(facts, name) : [])];
}

function checkRefused(
  facts: Facts,
  name: string,
  { what, sqlState, error, damaged }: RefusedCheck,
  others: readonly RefusedCheck[],
): Finding {
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  return {
    id: 'failover.check-refused',
    // The operator may keep the superuser out of a database on purpose.
    severity: sqlState.startsWith('28') ? 'warning' : 'error',
    member: name,
    subject: what,
    problem: `PostgreSQL on ${name} refuses the check of ${what}${more}: ${error}${codeText(sqlState)}.`,
    impact: `The check cannot show that ${name} would serve as the primary.`,
    remedy: [showLog(facts, name), ...(damaged ? replaceData(facts, name) : [])],
  };
}

const codeText = (sqlState: string | null): string => (sqlState ? ` (SQLSTATE ${sqlState})` : '');

function showLog({ services }: Facts, name: string): Step {
  const where = services ? ` (${logCommand('tenure@main')})` : '';
  return step(`Remove the cause that the error and PostgreSQL's log on ${name} name${where}.`);
}

/** With --force, because a start of the damaged data may be in progress. */
export function replaceData(facts: Facts, name: string): Step[] {
  if (name === leaderOf(facts))
    return [step(`If its files are damaged, switch over, and then reinitialize ${name}.`)];
  if (leaderOf(facts) === null) return [];
  return [
    step(
      'Only if its files are damaged, replace them with a clone',
      tenurectl(facts, 'reinit', [name], ['--force']),
    ),
  ];
}
