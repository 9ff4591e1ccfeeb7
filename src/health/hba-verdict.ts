/** Predicts what pg_hba rules that are not loaded yet will say to a login. Pure. */
import { isIP } from 'node:net';
import { covers, networkOf } from '../base/net/networks.ts';
import type { HbaRule } from '../protocol/diagnostics.ts';

export interface Connection {
  /** Null: physical replication. */
  readonly database: string | null;
  readonly user: string;
  readonly address: string;
  readonly ssl: boolean;
}

/** Null: only the server can tell, as for a host name, a group or a regular expression. */
type Answer = boolean | null;

export const anyOf = (answers: readonly Answer[]): Answer =>
  answers.includes(true) || (answers.includes(null) ? null : false);

/** Every round of the health checks asks the same questions, until the members collect their rules again. */
const verdicts = new WeakMap<readonly HbaRule[], Map<string, Answer>>();

export function admits(rules: readonly HbaRule[], connection: Connection): Answer {
  const { database, user, address, ssl } = connection;
  return verdicts
    .getOrInsertComputed(rules, () => new Map())
    .getOrInsertComputed(JSON.stringify([database, user, address, ssl]), () =>
      judge(rules, connection),
    );
}

/** The first matching rule decides. A rule that may match matters only if it would decide otherwise. */
function judge(rules: readonly HbaRule[], connection: Connection): Answer {
  const possible = new Set<boolean>();
  const verdict = (admitted: boolean): Answer => (possible.has(!admitted) ? null : admitted);
  for (const rule of rules) {
    if (rule.type === 'unparsed') return null;
    const fields = matches(rule, connection);
    if (fields.includes(false)) continue;
    const admitted = rule.method !== 'reject';
    if (!fields.includes(null)) return verdict(admitted);
    possible.add(admitted);
  }
  return verdict(false);
}

function matches({ type, databases, users, address }: HbaRule, connection: Connection): Answer[] {
  const fields = [
    type === 'hostgssenc'
      ? null
      : ['host', 'hostnogssenc', connection.ssl ? 'hostssl' : 'hostnossl'].includes(type),
    anyOf(databases.map((name) => matchesDatabase(name, connection))),
    anyOf(
      users.map((name) => (/^[+/]/.test(name) ? null : name === 'all' || name === connection.user)),
    ),
  ];
  // The address is by far the most costly field.
  if (fields.includes(false)) return fields;
  return [...fields, matchesAddress(address, connection.address)];
}

function matchesDatabase(name: string, { database, user }: Connection): Answer {
  if (database === null) return name === 'replication';
  if (/^(\/|samerole$|samegroup$)/.test(name)) return null;
  return name === 'all' || (name === 'sameuser' ? user : name) === database;
}

function matchesAddress(network: string, address: string): Answer {
  if (network === 'all') return true;
  // A rule may also name a host or `samenet`, which cannot be judged here.
  if (!network.includes('/') || networkOf(network) === null || isIP(address) === 0) return null;
  return covers([network], address.replace(/%.*/, ''));
}

export function ruleText({ type, databases, users, address, method }: HbaRule): string {
  return [type, databases.join(), users.join(), address, method].filter(Boolean).join(' ');
}
