/** Whether every member could log in to every other one as its primary, and whether clients would find the same rules there. */
import type { Diagnostics, HbaFacts, LoginAttempt } from '../../protocol/diagnostics.ts';
import {
  diagnosed,
  diagnosticsOf,
  type Facts,
  leaderOf,
  mayBePrimary,
  need,
  ownTimeout,
  type Results,
  settingOf,
  statusOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { admits, anyOf, ruleText } from '../hba-verdict.ts';
import { neededLogins, refusalOf } from '../login-causes.ts';
import { addressOptions, psql, shell, unify } from '../remedies.ts';
import { checkAccess, checkProxies } from './access.ts';
import {
  admitMembers,
  clientAddress,
  editRules,
  type Rejection,
  sharedKey,
} from './hba-remedies.ts';
import { checkOwnLogins } from './logins.ts';

export const HBA_FINDINGS: FindingKinds = {
  'hba.fast-forward-rejected': { needs: 'login' },
  'hba.invalid': {},
  'hba.key-ignored': { cluster: true },
  'hba.login-failed': { needs: 'login', endangersFailover: true, workedOnBy: ['rotate'] },
  'hba.networks-not-enforced': {},
  'hba.replication-rejected': { needs: 'login', endangersFailover: true },
  'hba.rewind-rejected': { needs: 'login', endangersFailover: true },
  'hba.rules-differ': { publicProblem: "The pg_hba rules differ from another member's." },
  'hba.session-excluded': { publicProblem: 'A session comes from outside tenure.client_networks.' },
  'hba.unreachable': { passes: 'always', causedBy: 'server-away', isRequest: true },
  'hba.void-behind-proxy': {
    cluster: true,
    publicProblem: 'A pg_hba rule is void behind HAProxy and PgBouncer.',
  },
};

/** Differences that are listed. */
const SHOWN = 5;

export function* checkHba(facts: Facts): Results {
  yield* checkProxies(facts);
  yield* checkOwnLogins(facts);
  const compared: Rules[] = [];
  const rejections: Rejection[] = [];
  for (const member of yield* diagnosed(facts)) {
    const { name } = member;
    rejections.push(...(yield* checkLogins(facts, member)));
    const hba = yield* need(name, member.hba);
    if (hba === null) continue;
    yield* checkAccess(facts, name, hba);
    if (hba.invalidLines.length > 0)
      yield {
        id: 'hba.invalid',
        severity: 'error',
        member: name,
        problem: `${hba.file} is invalid at line ${hba.invalidLines.join(', ')}.`,
        impact:
          'PostgreSQL keeps its previous rules at a reload, and does not start with this file.',
        remedy: [
          step(
            'Show the errors',
            psql(facts, name, [
              'SELECT line_number, error FROM pg_hba_file_rules WHERE error IS NOT NULL',
            ]),
          ),
          editRules(facts, name, 'correct these lines'),
        ],
      };
    else if (hba.rules.some(({ type }) => type === 'unparsed'))
      yield {
        member: name,
        reason: `postgresql.${hba.key} refers to other files or has a line that is not understood`,
        permanent: true,
      };
    else if (mayBePrimary(facts, name))
      compared.push({ name, lines: clientRules(facts, member, hba) });
  }
  yield* reportRejections(facts, rejections);
  const reference = referenceAmong(compared);
  if (reference) for (const rules of compared) yield* compareRules(facts, reference, rules);
}

/**
 * The rules that the others should copy: those with the most `reject` rules, then those of most members, then the
 * leader's. The leader may be a new machine that lacks the operator's edits.
 */
function referenceAmong(all: readonly Rules[]): Rules | undefined {
  const rejects = ({ lines }: Rules): number =>
    lines.filter((line) => line.endsWith(' reject')).length;
  const members = ({ lines }: Rules): number =>
    all.filter((one) => one.lines.join('\n') === lines.join('\n')).length;
  return all.toSorted((a, b) => rejects(b) - rejects(a) || members(b) - members(a))[0];
}

function* checkLogins(facts: Facts, source: Diagnostics): Results<Rejection[]> {
  const logins = yield* need(source.name, source.logins);
  const rejections: Rejection[] = [];
  if (logins === null) return rejections;
  for (const { name } of facts.members) {
    if (name === source.name) continue;
    const tried = logins.filter(({ target }) => target === name);
    if (!mayBePrimary(facts, name)) yield* checkFastForward(facts, source, tried);
    else if (tried.length === 0)
      yield {
        member: name,
        reason: `logins to ${name} were not tested from every member: its PostgreSQL address is unknown there`,
      };
  }
  for (const needed of neededLogins(facts, source)) {
    const seen = logins.find(({ target, address }) => target === needed.target && address !== null);
    const login = { ...needed, address: seen?.address ?? null };
    if (yield* checkLogin(facts, source, login)) rejections.push({ source, login });
  }
  return rejections;
}

/** A member that is never promoted may still be the only one with WAL that a candidate needs. */
function* checkFastForward(
  facts: Facts,
  source: Diagnostics,
  tried: readonly LoginAttempt[],
): Results {
  const login = tried.find(({ purpose }) => purpose === 'replication');
  const isCandidate = source.name !== leaderOf(facts) && mayBePrimary(facts, source.name);
  if (login?.outcome !== 'hba' || !isCandidate) return;
  yield {
    id: 'hba.fast-forward-rejected',
    severity: 'warning',
    member: login.target,
    problem: `pg_hba.conf of ${login.target} rejects the replication login of ${login.user} from ${source.name}.`,
    impact: `If ${login.target} is ahead in a failover, ${source.name} cannot fetch the missing WAL from it.`,
    remedy: admitMembers(facts, login.target, [{ source, login }]),
  };
}

const loginText = ({ purpose, user }: LoginAttempt, from: string): string =>
  `${purpose} login of ${user} from ${from}`;

const impactOf = ({ purpose }: LoginAttempt, primary: string, standby: string): string =>
  `With ${primary} as the primary, ${standby} cannot ${purpose === 'rewind' ? 'be rewound to rejoin the cluster' : 'connect to stream WAL'}.`;

/** @returns whether the target's rules as the primary reject it */
function* checkLogin(facts: Facts, source: Diagnostics, login: LoginAttempt): Results<boolean> {
  const { target, outcome, error } = login;
  const what = loginText(login, source.name);
  if (refusalOf(facts, source, login) !== null) return false;
  if (outcome === 'unknown' || (outcome === 'unreachable' && !statusOf(facts, target)?.server)) {
    yield { member: target, reason: `logins to it could not be tried: ${error}` };
    return false;
  }
  if (outcome === 'unreachable') {
    yield ownTimeout(source, error) ?? {
      id: 'hba.unreachable',
      subject: source.name,
      severity: 'warning',
      member: target,
      problem: `The ${what} gets no answer: ${error}`,
      impact: impactOf(login, target, source.name),
      remedy: [
        step(
          `Check the firewall, postgresql.listen and postgresql.connect_address of ${target}, and test from ${source.name}`,
          shell('pg_isready', ...addressOptions(facts, target)),
        ),
      ],
    };
    return false;
  }
  const hba = hbaOf(facts, target);
  const predicted = hba ? predict(facts, source, login, hba) : null;
  // A promotion also reloads a file that was edited since the last reload.
  const admitted = hba?.changesOnPromotion
    ? predicted
    : outcome === 'accepted' &&
      (predicted !== false || login.address === null || hba?.invalidLines.length !== 0);
  if (admitted === null)
    yield {
      member: target,
      reason: `only PostgreSQL can tell whether postgresql.${hba?.key} admits the ${what}`,
      permanent: true,
    };
  return admitted === false;
}

/** One finding for each purpose and set of rules, which the members may share. */
function* reportRejections(facts: Facts, all: readonly Rejection[]): Results {
  const keyOf = ({ login: { purpose, target } }: Rejection): string =>
    JSON.stringify([purpose, sharedKey(facts, target) ?? [target]]);
  for (const group of Map.groupBy(all, keyOf).values()) {
    const { login } = group[0] as Rejection;
    const listed = (nameOf: (one: Rejection) => string): string =>
      [...new Set(group.map(nameOf))].sort().join(', ');
    const [targets, sources] = [
      listed((one) => one.login.target),
      listed((one) => one.source.name),
    ];
    const what = loginText(login, sources);
    const isOne = targets === login.target;
    yield {
      id: `hba.${login.purpose}-rejected`,
      severity: 'error',
      member: isOne ? login.target : null,
      problem: `pg_hba.conf of ${targets} ${login.outcome === 'hba' ? `rejects the ${what}` : `will reject the ${what} once its rules as the primary are loaded`}.`,
      impact: isOne
        ? impactOf(login, targets, sources)
        : impactOf(login, 'one of them', 'the others'),
      remedy: admitMembers(facts, login.target, group),
    };
  }
}

function hbaOf(facts: Facts, name: string): HbaFacts | undefined {
  const hba = diagnosticsOf(facts, name)?.hba;
  return hba?.known ? hba.value : undefined;
}

function predict(
  facts: Facts,
  source: Diagnostics,
  login: LoginAttempt,
  { rules }: HbaFacts,
): boolean | null {
  const { sslmode, user, purpose, target } = login;
  const offersTls = settingOf(diagnosticsOf(facts, target), 'ssl') !== 'off';
  const ways = ['allow', 'prefer'].includes(sslmode) ? [offersTls, false] : [sslmode !== 'disable'];
  const database = purpose === 'rewind' ? source.policy.database : null;
  return anyOf(
    ways.map((ssl) =>
      admits(rules, { database, user, address: clientAddress(facts, { source, login }), ssl }),
    ),
  );
}

interface Rules {
  readonly name: string;
  readonly lines: readonly string[];
}

/** Without the rules for replication and pg_rewind, which may name other machines on each member. */
function clientRules(
  facts: Facts,
  { policy }: Diagnostics,
  { rules, networkRules }: HbaFacts,
): string[] {
  const hosts = facts.members.map((member) => statusOf(facts, member.name)?.host);
  const isPeerRule = (users: readonly string[], address: string): boolean =>
    users.join() === policy.rewindUser && hosts.includes(address.replace(/\/(32|128)$/, ''));
  return rules
    .slice(networkRules)
    .filter(
      ({ databases, users, address }) =>
        databases.join() !== 'replication' && !isPeerRule(users, address),
    )
    .map(ruleText);
}

function* compareRules(facts: Facts, reference: Rules, own: Rules): Results {
  const relative = ({ name, lines }: Rules): string =>
    lines.join('\n').replaceAll(` ${statusOf(facts, name)?.host}/`, ' self/');
  if (reference.lines.join('\n') === own.lines.join('\n') || relative(reference) === relative(own))
    return;
  const only = (one: Rules, other: Rules): string[] =>
    one.lines
      .filter((line) => !other.lines.includes(line))
      .map((line) => `only ${one.name} has [${line}]`);
  const differences = [...only(reference, own), ...only(own, reference)];
  const more = differences.length > SHOWN ? `; and ${differences.length - SHOWN} more` : '';
  yield {
    id: 'hba.rules-differ',
    severity: 'warning',
    member: own.name,
    problem: `The pg_hba rules differ from those of ${reference.name}: ${differences.slice(0, SHOWN).join('; ') || 'they are in another order'}${more}.`,
    impact: `After a failover to ${own.name === leaderOf(facts) ? reference.name : own.name}, clients may be rejected that are admitted today, or the reverse.`,
    remedy: [
      facts.services && hbaOf(facts, reference.name)?.key === 'pg_hba'
        ? unify('postgresql.pg_hba', reference.name)
        : editRules(facts, own.name, `use the rules of ${reference.name}`),
    ],
  };
}
