/** Databases that someone has left read-only or closed, so that applications cannot commit although the primary works. */
import type { UnwritableDatabase } from '../../protocol/resources.ts';
import {
  diagnosticsOf,
  type Facts,
  leaderOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import {
  editLocalFile,
  identifier,
  psql,
  RELOAD_SQL,
  roleDefault,
  setParameter,
} from '../remedies.ts';
import { endIdleSessions } from './connections.ts';

export const UNWRITABLE = 'transactions.unwritable';
const PARAMETER = 'default_transaction_read_only';

interface Cause {
  readonly text: string;
  readonly remedy: Step;
}

export function* checkUnwritableDatabases(facts: Facts): Results {
  const primary = statusOf(facts, leaderOf(facts) ?? '');
  const { limits, reserve } = primary?.resources ?? {};
  // Tenure itself makes a primary read-only while its disk is full, and `disk.full` reports that.
  if (primary?.server?.inRecovery !== false || !limits?.unwritable || reserve?.refuses) return;
  const { databases, count, others } = limits.unwritable;
  const causes = new Map(
    databases.map((one) => causeOf(facts, primary.name, one)).map((one) => [one.text, one.remedy]),
  );
  const names = databases.map(({ name }) => name).join(', ');
  const more = count > databases.length ? ` and ${count - databases.length} more` : '';
  // Open sessions follow a change of the server's configuration, but keep the defaults of their role and database.
  const reconnect = databases.some(({ cause }) => cause === 'default');
  yield {
    id: UNWRITABLE,
    // One database among several may have been retired on purpose.
    severity: others === 0 ? 'error' : 'warning',
    member: null,
    problem: `On ${primary.name}, applications cannot write to ${count === 1 ? 'database' : 'the databases'} ${names}${more}: ${[...causes.keys()].join('; ')}.`,
    impact:
      'Their writes or logins fail until the setting is undone. If it is meant to stay, as in a database that an import has left behind, silence this finding.',
    remedy: [...causes.values(), ...(reconnect ? [endIdleSessions(facts, primary.name)] : [])],
  };
}

function causeOf(facts: Facts, primary: string, database: UnwritableDatabase): Cause {
  const { name, cause, role, forDatabase } = database;
  const run = (text: string, ...statements: string[]): Step =>
    step(text, psql(facts, primary, statements, undefined, `-c ${PARAMETER}=off`));
  const open = (change: string): Step =>
    run(`Open database ${name}`, `ALTER DATABASE ${identifier(name)} ${change}`);
  switch (cause) {
    case 'no-connections':
      return { text: `${name} allows no connections`, remedy: open('ALLOW_CONNECTIONS true') };
    case 'connection-limit':
      return { text: `${name} has the connection limit 0`, remedy: open('CONNECTION LIMIT -1') };
    case 'default': {
      const { subject, target } = roleDefault(role, forDatabase ? name : null);
      return {
        text: `${PARAMETER} is on for ${subject}`,
        remedy: run(`Remove the setting for ${subject}`, `ALTER ${target} RESET ${PARAMETER}`),
      };
    }
    case 'alter-system':
      return {
        text: `ALTER SYSTEM has turned ${PARAMETER} on`,
        remedy: run(`Undo that on ${primary}`, `ALTER SYSTEM RESET ${PARAMETER}`, RELOAD_SQL),
      };
    case 'configuration':
      return {
        text: `${PARAMETER} is on in the server's configuration`,
        remedy: diagnosticsOf(facts, primary)?.policy.localParameters.includes(PARAMETER)
          ? editLocalFile(facts, primary, `remove postgresql.parameters.${PARAMETER}`)
          : setParameter(facts, PARAMETER, 'off'),
      };
  }
}
