/** Builds commands for the operator to paste. Every name is quoted for SQL, libpq, YAML and the shell as needed. */

import { dirname, join, resolve } from 'node:path';
import { escapeIdentifier as identifier, escapeLiteral as literal } from 'pg';
import { shellQuoted } from '../base/shell.ts';
import { asUser, sudo } from '../base/system-commands.ts';
import type { Diagnostics } from '../protocol/diagnostics.ts';
import {
  catalogOf,
  diagnosticsOf,
  type Facts,
  type Finding,
  ownLoginOf,
  type Step,
  statusOf,
  step,
} from './facts.ts';
import { admits } from './hba-verdict.ts';

export { identifier, literal };

export function shell(...words: readonly string[]): string {
  return words.map(shellWord).join(' ');
}

function shellWord(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  // Control characters must not reach the terminal.
  if (/\p{Cc}/u.test(word)) return `$'${word.replace(/[\p{Cc}'\\]/gu, hexEscape)}'`;
  if (word.includes("'") && !/["$`\\!]/.test(word)) return `"${word}"`;
  return shellQuoted(word);
}

export const hexEscape = (character: string): string =>
  Buffer.from(character).toString('hex').replace(/../g, '\\x$&');

/** On the machines of `init` and `join`, an operator's own account can read neither the configuration nor the passwords. */
const needsSudo = ({ services, options }: Facts): boolean =>
  services !== undefined && options.length === 0;

const PRIVILEGED = /^(tenurectl|systemctl|journalctl|sed) /;

/** These commands find the machine's files by `--root`, and not by `-c`. */
const TAKES_ROOT =
  /^(\w+ )?tenurectl (rotate|reindex|migrate-config|connection|member (list|remove))\b/;

/** The directory of the machine's files, as the option `-c` of this run names it. */
export function filesOf({ options }: Facts): string | undefined {
  return options[0] === '-c' ? dirname(resolve(options[1] ?? '')) : undefined;
}

/** Adds what the commands of a remedy need on this machine: sudo, or its `--root`. */
export function withSudo(facts: Facts, finding: Finding): Finding {
  const root = facts.services && /^(.+)\/etc\/tenure$/.exec(filesOf(facts) ?? '')?.[1];
  const completed = (command: string): string => {
    if (root && TAKES_ROOT.test(command)) return `${command} ${shell('--root', root)}`;
    return needsSudo(facts) && PRIVILEGED.test(command) ? sudo(command) : command;
  };
  const remedy = finding.remedy.map(({ text, command }) =>
    step(text, command && completed(command)),
  );
  return { ...finding, remedy };
}

/** A procedure records its command without the options that find the cluster. */
export function withOptions({ options }: Facts, command: string): string {
  if (TAKES_ROOT.test(command)) return command;
  return command.replace(/^tenurectl/, () => shell('tenurectl', ...options));
}

function withPassword(facts: Facts): string {
  const folder = filesOf(facts);
  const awk = shell(
    'awk',
    '/^superuser:/ { print $2 }',
    join(folder ?? '/etc/tenure', 'passwords.yml'),
  );
  return `PGPASSWORD=$(${folder === undefined ? sudo(awk) : awk})`;
}

export function tenurectl(
  facts: Facts,
  command: string,
  members: readonly string[] = [],
  flags: readonly string[] = [],
): string {
  const names = [facts.scope, ...members];
  const rest = names.some((name) => name.startsWith('-'))
    ? [...flags, '--', ...names]
    : [...names, ...flags];
  const line = shell('tenurectl', ...facts.options, ...command.split(' '), ...rest);
  return needsSudo(facts) ? sudo(line) : line;
}

export function editConfig(facts: Facts, ...pairs: readonly string[]): string {
  return tenurectl(
    facts,
    'edit-config',
    [],
    pairs.flatMap((pair) => ['-s', pair]),
  );
}

export function addressOptions(facts: Facts, member: string): string[] {
  const { host, port } = statusOf(facts, member) ?? {};
  return host && port ? ['-h', host, '-p', String(port)] : [];
}

/** Whether the printed command could not log in as the superuser over the network. */
function needsSocket(facts: Facts, member: string, user: string, database: string): boolean {
  const { role, host, resources } = statusOf(facts, member) ?? {};
  // Such a primary admits the superuser only through its socket.
  if (role === 'primary' && resources?.reserve?.refuses === 'clients') return true;
  if (!ownLoginOf(facts, member)?.host.startsWith('/')) return false;
  const { hba } = diagnosticsOf(facts, member) ?? {};
  const isRejected = (ssl: boolean): boolean =>
    hba?.known === true &&
    admits(hba.value.rules, { database, user, address: host ?? '', ssl }) === false;
  const found = catalogOf(facts, member)?.roles.find(({ name }) => name === user);
  return (
    (isRejected(true) && isRejected(false)) ||
    found?.expired === true ||
    found?.hasConfiguredPassword === false ||
    (facts.rotation?.known === true && facts.rotation.value?.passwords?.superuserInFile === false)
  );
}

/**
 * As the superuser, over the member's published address if that works, and otherwise on the member itself.
 * @param settings for PGOPTIONS
 */
export function psql(
  facts: Facts,
  member: string,
  statements: readonly string[],
  database?: string,
  settings?: string,
): string {
  const policy = diagnosticsOf(facts, member)?.policy;
  const catalog = catalogOf(facts, member);
  const isUnusable = catalog !== undefined && !catalog.database?.allowsConnections;
  const name = database ?? (isUnusable ? 'template1' : (policy?.database ?? 'postgres'));
  // psql would read such a name as a connection string.
  const target = /[=:]/.test(name) ? `dbname='${name.replace(/['\\]/g, '\\$&')}'` : name;
  const { port, resources } = statusOf(facts, member) ?? {};
  const superuser = policy?.superuser ?? resources?.limits?.superuser ?? 'postgres';
  const line = (...address: string[]): string =>
    shell(
      ...(settings === undefined ? [] : ['env', `PGOPTIONS=${settings}`]),
      ...['psql', ...address, '-U', superuser, '-d', target],
      ...(statements.length > 1 ? ['-v', 'ON_ERROR_STOP=1'] : []),
      ...statements.flatMap((statement) => ['-c', statement]),
    );
  if (!needsSocket(facts, member, superuser, name)) {
    const remote = line(...addressOptions(facts, member));
    return facts.services ? `${withPassword(facts)} ${remote}` : remote;
  }
  const own = ownLoginOf(facts, member);
  const socket = own?.host.startsWith('/') ? ['-h', own.host] : [];
  const local = line(...socket, '-p', String(own?.port ?? port ?? 5432));
  // On another machine, the same command would reach another server.
  const where = `# on ${shell(member)}`;
  return [shell(...asUser(own?.account ?? 'postgres')), local, where].join(' ').trim();
}

/**
 * The statement does nothing once that transaction has ended, even if its pid or its pooled session then serves another
 * client. A session without a transaction is identified by its start.
 */
export function signalSql(
  name: 'pg_cancel_backend' | 'pg_terminate_backend',
  session: {
    readonly pid: number | null;
    readonly transactionStart?: string | null | undefined;
    readonly backendStart?: string;
  },
): string {
  const { pid, transactionStart, backendStart } = session;
  const conditions = [`pid = ${pid}`];
  if (transactionStart) conditions.push(`xact_start = ${literal(transactionStart)}`);
  else if (backendStart) conditions.push(`backend_start = ${literal(backendStart)}`);
  return `SELECT ${name}(pid) FROM pg_stat_activity WHERE ${conditions.join(' AND ')}`;
}

export const RELOAD_SQL = 'SELECT pg_reload_conf()';

export function editLocalFile(facts: Facts, member: string, change: string): Step {
  return step(
    `In the configuration file of ${member}, ${change}; then reload`,
    tenurectl(facts, 'reload', [member]),
  );
}

export function askWhy(facts: Facts, ...members: readonly string[]): Step {
  return step('Look up the cause', tenurectl(facts, 'why', members));
}

export function removeMember(facts: Facts, name: string): Step {
  const text = `Only if ${name} is gone for good, remove it`;
  return facts.services
    ? step(
        `${text}, on another database machine`,
        sudo(shell('tenurectl', 'member', 'remove', name)),
      )
    : step(text, tenurectl(facts, 'member remove', [name]));
}

export function restartPending(facts: Facts, member: string): Step {
  const warning =
    statusOf(facts, member)?.role === 'primary'
      ? ' (it is the primary: writes fail until it is back)'
      : '';
  return step(
    `Restart PostgreSQL on ${member}${warning}`,
    tenurectl(facts, 'restart', [member], ['--pending']),
  );
}

/** The steps that take away a member's own value of a parameter. */
export function removeOverrides(
  facts: Facts,
  { name, settings, policy }: Diagnostics,
  parameter: string,
): Step[] {
  const steps: Step[] = [];
  if (settings.known && settings.value[parameter]?.alterSystem)
    steps.push(
      step(
        `Undo ALTER SYSTEM on ${name}`,
        psql(facts, name, [`ALTER SYSTEM RESET ${identifier(parameter)}`, RELOAD_SQL]),
      ),
    );
  if (policy.localParameters.includes(parameter))
    steps.push(editLocalFile(facts, name, `remove postgresql.parameters.${parameter}`));
  return steps;
}

/** Names a row of pg_db_role_setting, in a sentence and after ALTER. Null: all roles, or all databases. */
export function roleDefault(
  role: string | null,
  database: string | null,
): { readonly subject: string; readonly target: string } {
  const who = role === null ? 'all roles' : `role ${role}`;
  const subject =
    database === null ? who : `${role === null ? '' : `${who} in `}database ${database}`;
  const inDatabase = database === null ? '' : `DATABASE ${identifier(database)}`;
  const target =
    role === null
      ? inDatabase || 'ROLE ALL'
      : `ROLE ${identifier(role)}${inDatabase && ` IN ${inDatabase}`}`;
  return { subject, target };
}

export function setParameter(facts: Facts, parameter: string, value: string): Step {
  return step(
    `Set ${parameter} for all members`,
    tenurectl(facts, 'edit-config', [], ['-p', `${parameter}=${JSON.stringify(value)}`]),
  );
}

/** Only for the machines of `init` and `join`. */
export function unify(key: string, member: string): Step {
  return step(
    `Give all machines the ${key} of ${member}`,
    shell('tenurectl', 'migrate-config', '--unify', `${key}=${member}`),
  );
}
