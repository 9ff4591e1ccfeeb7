/** The steps that remove each cause of a refused login. */
import { REWIND_FUNCTIONS } from '../../base/rewind-functions.ts';
import {
  catalogOf,
  diagnosticsOf,
  type Facts,
  leaderOf,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { type Cause, type Refusal, rotatedRoles } from '../login-causes.ts';
import { addressOptions, identifier, psql, shell, tenurectl } from '../remedies.ts';
import { endIdleSessions } from './connections.ts';
import { admitDaemons } from './hba-remedies.ts';

/** The standbys may be waiting for this very change to connect. */
const UNCONFIRMED = 'SET synchronous_commit = local';
/** A client's options take precedence over the settings of a role or a database. */
const WITHOUT_SETTINGS = '-c role=none -c session_preload_libraries= -c local_preload_libraries=';

const unique = <T>(values: readonly T[]): T[] => [...new Set(values)];

export const usersOf = (refusals: readonly Refusal[]): string[] =>
  unique(refusals.map(({ user }) => user)).sort();

const sourcesOf = (refusals: readonly Refusal[]): string[] =>
  unique(refusals.flatMap(({ attempt }) => attempt?.source ?? [])).sort();

/** Without a leader key, the member that is likely to get it. */
function primaryOf(facts: Facts): string {
  const names = facts.members.map(({ name }) => name);
  const running = names.find((name) => statusOf(facts, name)?.role === 'primary');
  return leaderOf(facts) ?? running ?? names[0] ?? '';
}

/** `postgresql.database` */
export const maintenanceDatabase = (facts: Facts): string =>
  diagnosticsOf(facts, primaryOf(facts))?.policy.database ?? 'postgres';

const isStandbyCluster = (facts: Facts): boolean =>
  statusOf(facts, primaryOf(facts))?.role === 'standby_leader';

export function loginRemedy(facts: Facts, cause: Cause, refusals: readonly Refusal[]): Step[] {
  const database = identifier(maintenanceDatabase(facts));
  const alter = (text: string, change: (refusal: Refusal) => string): Step[] =>
    onPrimary(
      facts,
      text,
      unique(refusals.map((one) => `ALTER ROLE ${identifier(one.user)} ${change(one)}`)),
    );
  const alterDatabase = (text: string, change: string): Step[] =>
    onPrimary(facts, text, [`ALTER DATABASE ${database} ${change}`]);
  switch (cause) {
    case 'password':
      return correctPasswords(facts, refusals);
    case 'expired':
      return alter('Remove the expiry', () => "VALID UNTIL 'infinity'");
    case 'no-login':
      return alter('Allow the login', () => 'LOGIN');
    case 'attribute':
      return alter('Give it back', attributeOf);
    case 'role-limit':
      return alter('Remove the limit', () => 'CONNECTION LIMIT -1');
    case 'role-setting':
      return resetSettings(facts, refusals);
    case 'missing-role':
      return createRoles(facts, refusals);
    case 'missing-database':
      return [
        ...onPrimary(facts, 'Create it', [`CREATE DATABASE ${database} TEMPLATE template0`]),
        ...grantRewind(facts),
      ];
    case 'closed-database':
      return alterDatabase('Allow them', 'ALLOW_CONNECTIONS true');
    case 'database-limit':
      return alterDatabase('Remove the limit', 'CONNECTION LIMIT -1');
    case 'connect-privilege':
      return onPrimary(facts, 'Grant it', [
        `GRANT CONNECT ON DATABASE ${database} TO ${usersOf(refusals).map(identifier).join(', ')}`,
      ]);
    case 'full-server':
      return [endIdleSessions(facts, refusals[0]?.attempt?.target ?? primaryOf(facts))];
    case 'rule':
      return admitDaemons(facts, sourcesOf(refusals));
    case 'other':
      return [
        step(
          `PostgreSQL's log on ${refusals[0]?.attempt?.target} has the details, and the pg_hba rule that matched.`,
        ),
        editFiles(facts, sourcesOf(refusals), refusals, 'correct the password and TLS options'),
      ];
  }
}

function attributeOf({ purpose }: Refusal): string {
  if (purpose === 'own') return 'SUPERUSER';
  return purpose === 'replication' ? 'REPLICATION' : 'LOGIN';
}

/** Runs statements as the superuser, by the way that is still open. */
function onPrimary(facts: Facts, text: string, statements: string[], database?: string): Step[] {
  const primary = primaryOf(facts);
  if (isStandbyCluster(facts))
    return [step(`${text} on the remote primary: ${statements.join('; ')}`)];
  const state = diagnosticsOf(facts, primary)?.failedLogin?.sqlState ?? '';
  const superuser = identifier(diagnosticsOf(facts, primary)?.policy.superuser ?? '');
  const isLockedOut =
    /^(28|42501)/.test(state) && statements.some((one) => one.includes(` ROLE ${superuser} `));
  return isLockedOut
    ? asOtherSuperuser(facts, text, statements)
    : [step(`${text} on ${primary}`, psql(facts, primary, [UNCONFIRMED, ...statements], database))];
}

/** Single-user mode gets no commands: a daemon turns a stopped primary into a standby, even in a pause. */
function asOtherSuperuser(facts: Facts, text: string, statements: readonly string[]): Step[] {
  const primary = primaryOf(facts);
  const other = catalogOf(facts, primary)?.otherSuperuser;
  const sql = statements.join('; ');
  if (!other)
    return [
      step(`${text} on ${primary}, as another superuser: ${sql}`),
      step(
        `If there is none, pause the cluster, stop the daemon and PostgreSQL on ${primary}, and use postgres --single. Start PostgreSQL and the daemon before you resume.`,
      ),
    ];
  const login = [...addressOptions(facts, primary), '-U', other, '-d', 'template1'];
  return [step(`${text} on ${primary}, as ${other}`, shell('psql', ...login, '-c', sql))];
}

function editFiles(
  facts: Facts,
  members: readonly string[],
  refusals: readonly Refusal[],
  change: string,
): Step {
  return step(
    `In the configuration file of ${members.join(', ')}, ${change} of ${usersOf(refusals).join(', ')} under postgresql.authentication; then reload`,
    tenurectl(facts, 'reload', members),
  );
}

/** A rotation needs the daemon's own login, and a primary. */
function canRotate(facts: Facts, { user, purpose }: Refusal): boolean {
  return rotatedRoles(facts).includes(user) && purpose !== 'own' && !isStandbyCluster(facts);
}

function setPasswords(facts: Facts, refusals: readonly Refusal[]): Step[] {
  const { rotated = [], others = [] } = Object.groupBy(refusals, (one) =>
    canRotate(facts, one) ? 'rotated' : 'others',
  );
  const rotate = step(
    "On a database machine, give all of Tenure's roles new passwords. Applications that log in as the superuser then need its new one",
    'tenurectl rotate --passwords',
  );
  return [
    ...usersOf(others).flatMap((user) =>
      onPrimary(facts, `Enter the configured password of ${user}`, [
        `\\password ${identifier(user)}`,
      ]),
    ),
    ...(rotated.length > 0 ? [rotate] : []),
  ];
}

function correctPasswords(facts: Facts, refusals: readonly Refusal[]): Step[] {
  if (refusals.every((one) => canRotate(facts, one))) {
    const keep = step(
      "To keep the superuser's present password instead, put it into passwords.yml and main.yml on each database machine, and reload the daemons.",
    );
    const isSuperuser = refusals.every(({ purpose }) => purpose === 'superuser');
    return [...setPasswords(facts, refusals), ...(isSuperuser ? [keep] : [])];
  }
  const { roles = [] } = catalogOf(facts, primaryOf(facts)) ?? {};
  // If the leader's file has the role's password, only other files can be wrong.
  const changed = refusals.filter(
    ({ user }) => !roles.some((one) => one.name === user && one.hasConfiguredPassword),
  );
  if (changed.length === 0)
    return [editFiles(facts, sourcesOf(refusals), refusals, 'correct the password')];
  const all = facts.members.map(({ name }) => name);
  return [
    editFiles(facts, all, refusals, 'enter the present password'),
    step('Or undo the change in PostgreSQL, as follows.'),
    ...setPasswords(facts, changed),
  ];
}

function createRoles(facts: Facts, refusals: readonly Refusal[]): Step[] {
  const statements = [...Map.groupBy(refusals, ({ user }) => user)].map(
    ([user, own]) =>
      `CREATE ROLE ${identifier(user)} ${unique(['LOGIN', ...own.map(attributeOf)]).join(' ')}`,
  );
  return [
    ...onPrimary(facts, 'Create it', statements),
    ...(refusals.some(({ purpose }) => purpose === 'rewind') ? grantRewind(facts) : []),
    ...setPasswords(facts, refusals),
  ];
}

function grantRewind(facts: Facts): Step[] {
  const { rewindUser, superuser } = diagnosticsOf(facts, primaryOf(facts))?.policy ?? {};
  if (rewindUser === undefined || rewindUser === superuser) return [];
  return onPrimary(
    facts,
    "Grant pg_rewind's privileges",
    [`GRANT EXECUTE ON FUNCTION ${REWIND_FUNCTIONS.join(', ')} TO ${identifier(rewindUser)}`],
    maintenanceDatabase(facts),
  );
}

function resetSettings(facts: Facts, refusals: readonly Refusal[]): Step[] {
  const primary = primaryOf(facts);
  const database = `DATABASE ${identifier(maintenanceDatabase(facts))}`;
  const statements = (catalogOf(facts, primary)?.roles ?? [])
    .filter(({ name }) => usersOf(refusals).includes(name))
    .flatMap(({ name: user, settings }) =>
      settings.map(({ name, ofRole, inDatabase }) => {
        const role = `ROLE ${ofRole ? identifier(user) : 'ALL'}`;
        return `ALTER ${role}${inDatabase ? ` IN ${database}` : ''} RESET ${name}`;
      }),
    );
  if (isStandbyCluster(facts)) return onPrimary(facts, 'Remove it', unique(statements));
  const command = psql(facts, primary, unique(statements), undefined, WITHOUT_SETTINGS);
  return [step(`Remove it on ${primary}`, command)];
}
