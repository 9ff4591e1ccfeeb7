/** Finds the pg_hba rules whose logins an earlier rule decides. A narrower earlier rule is an intended exception. Pure. */
import { covers } from '../base/net/networks.ts';
import type { HbaRule } from '../protocol/diagnostics.ts';

export interface ShadowedRule {
  readonly rule: HbaRule;
  readonly earlier: HbaRule;
  /** The rule still applies to clients without TLS. */
  readonly onlyTls: boolean;
}

/** Whether `outer` matches the addresses of `inner`, and some or all of the databases and users that it lists. */
function includes(outer: HbaRule, inner: HbaRule, names: 'some' | 'every'): boolean {
  const { databases, users, address } = outer;
  const hasDatabase = (one: string): boolean =>
    databases.includes(one) || (one !== 'replication' && databases.includes('all'));
  const hasUser = (one: string): boolean => users.includes(one) || users.includes('all');
  const hasNames =
    names === 'some'
      ? inner.databases.some(hasDatabase) && inner.users.some(hasUser)
      : inner.databases.every(hasDatabase) && inner.users.every(hasUser);
  const network = inner.address === 'all' ? '0.0.0.0/0' : inner.address;
  return hasNames && (address === 'all' || address === inner.address || covers([address], network));
}

const takesTls = (earlier: HbaRule, rule: HbaRule): boolean =>
  earlier.type === 'hostssl' && rule.type === 'host';

function shadows(earlier: HbaRule, rule: HbaRule): boolean {
  const differs = earlier.method !== rule.method;
  if (rule.type === 'unparsed' || !includes(earlier, rule, differs ? 'some' : 'every'))
    return false;
  if (!takesTls(earlier, rule))
    return earlier.type === rule.type || (earlier.type === 'host' && rule.type !== 'local');
  // Rejecting the logins that hostssl has just admitted is a usual way to require TLS.
  return differs && !(rule.method === 'reject' && includes(rule, earlier, 'every'));
}

export function shadowedRules(rules: readonly HbaRule[]): ShadowedRule[] {
  return rules.flatMap((rule, index) => {
    const earlier = rules.slice(0, index).find((one) => shadows(one, rule));
    return earlier === undefined ? [] : [{ rule, earlier, onlyTls: takesTls(earlier, rule) }];
  });
}
