/** Predicts what pg_hba rules that are not loaded yet will say to a login. Pure. */
import { BlockList, isIP } from 'node:net';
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

/** The first matching rule decides. A rule that may match matters only if it would decide otherwise. */
export function admits(rules: readonly HbaRule[], connection: Connection): Answer {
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
  // The address is by far the most costly field, and the leader judges the rules again and again.
  if (fields.includes(false)) return fields;
  return [...fields, matchesAddress(address, connection.address)];
}

function matchesDatabase(name: string, { database, user }: Connection): Answer {
  if (database === null) return name === 'replication';
  if (/^(\/|samerole$|samegroup$)/.test(name)) return null;
  return name === 'all' || (name === 'sameuser' ? user : name) === database;
}

/** Every round of checks asks about the same few pairs, and a BlockList is costly to create and to collect. */
const addressAnswers = new Map<string, Answer>();
const MAX_ADDRESS_ANSWERS = 1000;

function matchesAddress(network: string, address: string): Answer {
  if (network === 'all') return true;
  const pair = `${network} ${address}`;
  if (addressAnswers.size >= MAX_ADDRESS_ANSWERS) addressAnswers.clear();
  if (!addressAnswers.has(pair)) addressAnswers.set(pair, isInNetwork(network, address));
  return addressAnswers.get(pair) ?? null;
}

function isInNetwork(network: string, address: string): Answer {
  const [, base = '', bits] = /^(.*)\/(\d+)$/.exec(network) ?? [];
  const [family, mostBits] = isIP(base) === 6 ? (['ipv6', 128] as const) : (['ipv4', 32] as const);
  if (isIP(base) === 0 || isIP(address) === 0 || Number(bits) > mostBits) return null;
  const list = new BlockList();
  list.addSubnet(base, Number(bits), family);
  return isIP(base) === isIP(address) && list.check(address, family);
}

export function ruleText({ type, databases, users, address, method }: HbaRule): string {
  return [type, databases.join(), users.join(), address, method].filter(Boolean).join(' ');
}
