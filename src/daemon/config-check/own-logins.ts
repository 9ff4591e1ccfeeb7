/** Whether new pg_hba rules would lock out a login that Tenure depends on. Pure. */
import { admits, anyOf } from '../../health/hba-verdict.ts';
import { fieldsOf } from '../../postgres/conf/hba.ts';
import { parseRules } from '../../postgres/diagnostics/hba-rules.ts';
import type { Credentials } from '../../postgres/options.ts';

const PASSWORD_METHODS = ['scram-sha-256', 'md5', 'password'];
/** Only the server knows whether a login passes these. They count as usable if the login uses them now. */
const OTHER_METHODS = ['gss', 'ident', 'ldap', 'radius', 'pam', 'cert', ...PASSWORD_METHODS];

export interface OwnLogin {
  /** Such as `replication`. */
  readonly purpose: string;
  readonly credentials: Credentials;
  /** Null: physical replication. */
  readonly database: string | null;
  /** Null: the Unix socket. */
  readonly address: string | null;
}

export interface Access {
  readonly hba: readonly string[];
  readonly ident: readonly string[];
  readonly ssl: boolean;
  /** The daemon's user in the operating system. */
  readonly systemUser: string;
}

/** A login that fails already, or that only the server can judge, is not held against the change. */
export function lockouts(logins: readonly OwnLogin[], before: Access, after: Access): string[] {
  const lost = logins.filter((login) => {
    const { password, sslcert } = login.credentials;
    const methods = [
      'trust',
      'peer',
      ...(password === undefined ? [] : PASSWORD_METHODS),
      ...(sslcert === undefined ? [] : ['cert']),
      ...OTHER_METHODS.filter((method) => passes(login, before, [method]) !== false),
    ];
    return passes(login, before, methods) !== false && passes(login, after, methods) === false;
  });
  const sources = new Map<string, string[]>();
  for (const { purpose, credentials, address } of lost) {
    const what = `${credentials.username} (${purpose})`;
    sources.set(what, [...(sources.get(what) ?? []), address ?? 'the Unix socket']);
  }
  const cause = before.ssl && !after.ssl ? 'ssl = off' : 'pg_hba';
  return [...sources].map(
    ([what, from]) => `${cause} would lock out Tenure's login ${what} from ${from.join(', ')}`,
  );
}

function passes(login: OwnLogin, access: Access, methods: readonly string[]): boolean | null {
  const { credentials, database, address } = login;
  const { username: user, sslmode = 'prefer', sslcert } = credentials;
  const rules = linesOf(access.hba).flatMap((line) =>
    parseRules([line]).flatMap((rule) => {
      if (rule.type === 'unparsed') return rule;
      if ((rule.type === 'local') !== (address === null)) return [];
      const option = (name: string): string | undefined =>
        wordsOf(line)
          .find((word) => word.startsWith(`${name}=`))
          ?.slice(name.length + 1);
      const usable =
        methods.includes(rule.method) &&
        (sslcert !== undefined || !/^(verify|1)/.test(option('clientcert') ?? '')) &&
        (rule.method !== 'peer' || isPeer(user, option('map'), access));
      // admits() knows only TCP.
      const place = address === null && { type: 'host', address: 'all' };
      return { ...rule, ...place, method: usable ? rule.method : 'reject' };
    }),
  );
  const ways = [
    ...(access.ssl && sslmode !== 'disable' ? [true] : []),
    ...(address === null || !/^(require|verify)/.test(sslmode) ? [false] : []),
  ];
  return anyOf(ways.map((ssl) => admits(rules, { database, user, address: address ?? '', ssl })));
}

/** A pattern, group or included file in pg_ident is assumed to match. */
function isPeer(user: string, map: string | undefined, { ident, systemUser }: Access): boolean {
  if (map === undefined) return user === systemUser;
  return linesOf(ident)
    .map(wordsOf)
    .some(
      ([name = '', system = '', role = '']) =>
        name.startsWith('include') ||
        (name === map &&
          (system === systemUser || system.startsWith('/')) &&
          (role === user || /^all$|^[+/]|\\1/.test(role))),
    );
}

function linesOf(items: readonly string[]): string[] {
  return items.join('\n').replaceAll('\\\n', '').split('\n');
}

function wordsOf(line: string): string[] {
  return fieldsOf(line).flatMap(({ tokens }) => tokens.map(({ value }) => value));
}
