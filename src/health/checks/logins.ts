/** The refused logins of Tenure's own roles. Each cause gives one finding, however many roles and members it affects. */
import { type Facts, type Finding, leaderOf, type Results, statusOf } from '../facts.ts';
import { type Cause, type Refusal, refusalsIn, rejectedStreams } from '../login-causes.ts';
import { loginRemedy, maintenanceDatabase, usersOf } from './login-remedies.ts';

export const LOGIN_FAILED = 'hba.login-failed';

const PROBLEMS: Readonly<Record<Cause, (roles: string, database: string) => string>> = {
  password: (roles) => `Tenure has another password than PostgreSQL for ${roles}.`,
  expired: (roles) => `VALID UNTIL has passed for ${roles}.`,
  'no-login': (roles) => `NOLOGIN is set for ${roles}.`,
  'missing-role': (roles) => `PostgreSQL lacks ${roles}.`,
  attribute: (roles) => `The attribute that Tenure needs was taken from ${roles}.`,
  'role-limit': (roles) => `The connection limit of ${roles} is reached.`,
  'role-setting': (roles) => `A setting of ALTER ROLE or ALTER DATABASE locks out ${roles}.`,
  'missing-database': (_, name) => `The database ${name}, which Tenure uses, does not exist.`,
  'closed-database': (_, name) => `The database ${name}, which Tenure uses, allows no connections.`,
  'database-limit': (_, name) => `The connection limit of the database ${name} is reached.`,
  'connect-privilege': (roles, name) => `CONNECT on the database ${name} is denied to ${roles}.`,
  'full-server': (roles) => `PostgreSQL has no connection left for ${roles}.`,
  rule: (roles) => `pg_hba.conf rejects the daemon's own login with ${roles}.`,
  other: (roles) => `PostgreSQL refuses ${roles}.`,
};

const IMPACTS: Readonly<Record<Refusal['purpose'], string>> = {
  own: 'Once its open session ends, a daemon cannot observe its server, which then gets no clients from the load balancers.',
  replication: 'A standby cannot connect to stream WAL, or to be cloned.',
  rewind: 'After a failover, the former primary cannot be rewound to rejoin the cluster.',
  pooler: "PgBouncer cannot look up its clients' passwords.",
  superuser: "Tenure's network logins as the superuser fail, which can prolong a switchover.",
};

const IN_TEMPLATE1 =
  'Meanwhile the daemons use template1, so CREATE DATABASE needs another template.';

export function* checkOwnLogins(facts: Facts): Results {
  // Each full server is a cause of its own.
  const keyOf = ({ cause, attempt }: Refusal): string =>
    cause === 'full-server' ? `${cause} ${attempt?.target}` : cause;
  for (const group of Map.groupBy(refusalsIn(facts), keyOf).values())
    if (group[0] !== undefined) yield findingOf(facts, group[0].cause, group);
}

function findingOf(facts: Facts, cause: Cause, refusals: readonly Refusal[]): Finding {
  const users = usersOf(refusals);
  const roles = `the role${users.length > 1 ? 's' : ''} ${users.join(', ')}`;
  const targets = new Set(refusals.flatMap(({ attempt }) => attempt?.target ?? []));
  const [target = null] = targets;
  const purposes = new Set(refusals.map(({ purpose }) => purpose));
  const impacts = Object.entries(IMPACTS).flatMap(([purpose, text]) =>
    purposes.has(purpose as Refusal['purpose']) ? text : [],
  );
  return {
    id: LOGIN_FAILED,
    subject: cause,
    severity: purposes.size === 1 && purposes.has('superuser') ? 'warning' : 'error',
    member: targets.size === 1 ? target : null,
    problem: `${PROBLEMS[cause](roles, maintenanceDatabase(facts))}${example(refusals)}`,
    impact: [...impacts, ...(cause.endsWith('-database') ? [IN_TEMPLATE1] : [])].join(' '),
    remedy: loginRemedy(facts, cause, refusals),
  };
}

/** The server's own error, for the first login. */
function example(refusals: readonly Refusal[]): string {
  const [first, ...others] = refusals.filter(({ attempt }) => attempt !== null);
  if (!first?.attempt) return '';
  const { source, target, error } = first.attempt;
  const login =
    first.purpose === 'own'
      ? `The daemon's login on ${source}`
      : `The ${first.purpose} login of ${first.user} from ${source} to ${target}`;
  const more = others.length > 0 ? ` (and ${others.length} more)` : '';
  return ` ${login}${more} fails: ${error}`;
}

/** Whether `finding` only follows from the logins that `cause` reports. */
export function followsFromLogins(facts: Facts, cause: Finding, finding: Finding): boolean {
  const follows = CONSEQUENCES[finding.id];
  if (follows === undefined) return false;
  const refusals =
    cause.id === LOGIN_FAILED
      ? refusalsIn(facts).filter((one) => one.cause === cause.subject)
      : rejectedStreams(facts);
  return refusals.some((refusal) => follows(facts, refusal, finding));
}

type Follows = (facts: Facts, refusal: Refusal, finding: Finding) => boolean;

/** The member that the refusal has already put out of service. Open connections outlive a refusal. */
function victimOf(facts: Facts, { purpose, attempt }: Refusal): string | undefined {
  const status = statusOf(facts, attempt?.source ?? '');
  const isCutOff = purpose === 'replication' && attempt?.target === leaderOf(facts);
  return (purpose === 'own' && status?.server === null) ||
    (isCutOff && status?.state !== 'streaming')
    ? status?.name
    : undefined;
}

const ofMember: Follows = (facts, refusal, { member }) => victimOf(facts, refusal) === member;
const ofCluster: Follows = (facts, refusal) => victimOf(facts, refusal) !== undefined;
const ofDatabase: Follows = (_, { cause }) => cause.includes('database');
const ofPooler: Follows = (facts, refusal, finding) =>
  refusal.purpose === 'pooler' || ofDatabase(facts, refusal, finding);

const CONSEQUENCES: Readonly<Record<string, Follows>> = {
  'failover.member-down': (facts, refusal, finding) =>
    refusal.purpose === 'own' && ofMember(facts, refusal, finding),
  'failover.logins-fail': (_, { purpose, attempt }, { member }) =>
    purpose === 'own' && attempt?.source === member,
  'failover.no-primary': (facts, refusal) => victimOf(facts, refusal) === leaderOf(facts),
  'failover.not-streaming': ofMember,
  'failover.lagging': ofMember,
  'failover.no-candidate': ofCluster,
  'failover.no-takeover': ofCluster,
  // The privileges are stored in the database.
  'rewind.no-privileges': (_, { cause, purpose }) =>
    purpose === 'rewind' && /^(missing-|closed-)/.test(cause),
  'slots.sync-login': (facts, refusal, finding) =>
    refusal.purpose === 'replication' || ofDatabase(facts, refusal, finding),
  // The check of a pooler also queries the member's own server.
  'poolers.unreachable': (_, { purpose, attempt }, { problem }) =>
    purpose === 'own' && attempt !== null && problem.includes(attempt.error),
  'poolers.lookup-fails': ofPooler,
  'poolers.roles-missing': ofPooler,
  'poolers.route-unchecked': ofDatabase,
  'poolers.unidentified': ofPooler,
};
