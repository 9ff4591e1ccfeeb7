/** Builds commands for the operator to paste. Every name is quoted for SQL, libpq, YAML and the shell as needed. */

import { asUser, sudo } from '../base/system-commands.ts';
import type { Diagnostics } from '../protocol/diagnostics.ts';
import { diagnosticsOf, type Facts, type Finding, type Step, statusOf, step } from './facts.ts';

export function shell(...words: readonly string[]): string {
  return words.map(shellWord).join(' ');
}

function shellWord(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  // Control characters must not reach the terminal.
  if (/\p{Cc}/u.test(word)) return `$'${word.replace(/[\p{Cc}'\\]/gu, hexEscape)}'`;
  if (word.includes("'") && !/["$`\\!]/.test(word)) return `"${word}"`;
  return `'${word.replaceAll("'", "'\\''")}'`;
}

export const hexEscape = (character: string): string =>
  Buffer.from(character).toString('hex').replace(/../g, '\\x$&');

/** For SQL and pg_hba.conf. */
export const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`;

/** On the machines of `init` and `join`, an operator's own account can read neither the configuration nor the passwords. */
const needsSudo = ({ services, options }: Facts): boolean =>
  services !== undefined && options.length === 0;

const PRIVILEGED = /^(tenurectl|systemctl|journalctl|sed) /;

/** Adds sudo to the commands of a remedy that need it on this machine. */
export function withSudo(facts: Facts, finding: Finding): Finding {
  if (!needsSudo(facts)) return finding;
  const remedy = finding.remedy.map(({ text, command }) =>
    step(text, command && PRIVILEGED.test(command) ? sudo(command) : command),
  );
  return { ...finding, remedy };
}

const WITH_PASSWORD = `PGPASSWORD=$(${sudo('awk')} '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml)`;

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

/** As the superuser, over the member's published address. */
export function psql(
  facts: Facts,
  member: string,
  statements: readonly string[],
  database?: string,
): string {
  const policy = diagnosticsOf(facts, member)?.policy;
  const name = database ?? policy?.database ?? 'postgres';
  // psql would read such a name as a connection string.
  const target = /[=:]/.test(name) ? `dbname='${name.replace(/['\\]/g, '\\$&')}'` : name;
  const superuser = policy?.superuser ?? statusOf(facts, member)?.resources?.limits?.superuser;
  const { role, port, resources } = statusOf(facts, member) ?? {};
  // Such a primary admits the superuser only through its socket.
  const isLocal = role === 'primary' && resources?.reserve?.refuses === 'clients';
  const line = shell(
    'psql',
    ...(isLocal ? ['-p', String(port ?? 5432)] : addressOptions(facts, member)),
    ...['-U', superuser ?? 'postgres', '-d', target],
    ...(statements.length > 1 ? ['-v', 'ON_ERROR_STOP=1'] : []),
    ...statements.flatMap((statement) => ['-c', statement]),
  );
  if (isLocal) return [...asUser('postgres'), line].join(' ');
  return needsSudo(facts) ? `${WITH_PASSWORD} ${line}` : line;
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
