/** A member's pg_hba rules as the primary. Options and error texts are left out: both can hold an LDAP or RADIUS secret. */
import { isIP, SocketAddress } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { readIfThere } from '../../base/files.ts';
import type { HbaFacts, HbaRule } from '../../protocol/diagnostics.ts';
import { isGateClosed } from '../conf/client-gate.ts';
import { rejectLinesIn } from '../conf/client-networks.ts';
import { fieldsOf, TYPES } from '../conf/hba.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import type { Select } from './query.ts';

const METHOD =
  /^(trust|reject|scram-sha-256|md5|password|gss|sspi|ident|peer|ldap|radius|cert|pam|bsd|oauth)$/;
const UNPARSED: HbaRule = { type: 'unparsed', databases: [], users: [], address: '', method: '' };

interface FileRules {
  readonly standby: boolean;
  readonly file: string;
  readonly rules: readonly (HbaRule & { readonly netmask: string | null })[];
  readonly invalid: readonly number[];
}

/** The rules that the daemon writes for a primary, and their key. Both are null if it leaves the file alone. */
export function primaryRules({ configuration }: Parts): {
  readonly lines: readonly string[] | null;
  readonly key: string | null;
} {
  const { pgHba, byRole, parameters } = configuration.settings;
  const lines = parameters.hba_file === undefined ? (byRole?.primary.pgHba ?? pgHba) : null;
  return { lines, key: lines && (lines === pgHba ? 'pg_hba' : 'pg_hba_primary') };
}

export async function readHba(parts: Parts, select: Select): Promise<HbaFacts> {
  const { places, configuration } = parts;
  const { standby, file, rules, invalid } = await select<FileRules>(`
    SELECT pg_is_in_recovery() AS standby, current_setting('hba_file') AS file,
      coalesce(json_agg(json_build_object('type', type, 'databases', database, 'users', user_name,
        'address', coalesce(address, ''), 'netmask', netmask, 'method', auth_method))
        FILTER (WHERE type IS NOT NULL), '[]') AS rules,
      coalesce(json_agg(line_number) FILTER (WHERE type IS NULL OR error IS NOT NULL AND type <> 'hostssl'), '[]') AS invalid
    FROM pg_hba_file_rules`);
  const { lines: asPrimary, key } = primaryRules(parts);
  const isGated = await isGateClosed(places.conf);
  if (isGated && (!standby || asPrimary === null))
    throw new PostgresError('the client gate is closed, so temporary pg_hba rules are in force');
  const { pgHba, byRole, admittedNetworks } = configuration.settings;
  const rejecting = admittedNetworks
    ? parseRules(rejectLinesIn((await readIfThere(file)) ?? ''))
    : [];
  // No check should compare rules that shut clients out for a while, or propose them to other members.
  const isTemporary =
    isGated || configuration.temporary.refusesClients(standby ? 'standby' : 'primary');
  const changesOnPromotion =
    standby && asPrimary !== null && !isDeepStrictEqual(asPrimary, byRole?.replica.pgHba ?? pgHba);
  return {
    file,
    key,
    changesOnPromotion,
    rules:
      asPrimary !== null && (changesOnPromotion || isTemporary)
        ? [...rejecting, ...parseRules(asPrimary)]
        : rules.map(({ netmask, ...rule }) => ({ ...rule, address: cidr(rule.address, netmask) })),
    invalidLines: invalid,
    ...(admittedNetworks && {
      networkRules: rejecting.length,
      excludedSessions: await sessionsOutside(admittedNetworks, select),
    }),
  };
}

async function sessionsOutside(
  networks: readonly string[],
  select: Select,
): Promise<HbaFacts['excludedSessions']> {
  const { sessions } = await select<{ sessions: HbaFacts['excludedSessions'] }>(`
    SELECT coalesce(json_agg(s), '[]') AS sessions FROM (
      SELECT DISTINCT host(client_addr) AS address, usename AS user, backend_type = 'walsender' AS replicates
      FROM pg_stat_activity WHERE usename IS NOT NULL AND NOT client_addr <<= ANY ('{${networks.join()}}'::inet[])
      ORDER BY 3 DESC, 1, 2 LIMIT 10) s`);
  return sessions;
}

/** Configured lines, in the form that pg_hba_file_rules gives them. */
export function parseRules(lines: readonly string[]): readonly HbaRule[] {
  return lines
    .flatMap((line) => line.split('\n'))
    .flatMap((line) => {
      const [[type] = [], databases = [], users = [], ...fields] = fieldsOf(line).map(
        ({ tokens }) => tokens.map(({ value }) => value),
      );
      if (type === undefined) return [];
      const rest = fields.flat();
      const address = type === 'local' ? '' : (rest.shift() ?? '');
      const netmask = isIP(address) === 0 ? null : (rest.shift() ?? null);
      const [method = ''] = rest;
      const namesFile = [...databases, ...users].some((name) => name.startsWith('@'));
      if (!TYPES.includes(type) || !METHOD.test(method) || namesFile) return [UNPARSED];
      return [{ type, databases, users, address: cidr(address, netmask), method }];
    });
}

function cidr(written: string, netmask: string | null): string {
  const [address = '', prefix] = written.split('/');
  if (isIP(address) === 0) return written;
  const [family, radix] = isIP(address) === 6 ? (['ipv6', 16] as const) : (['ipv4', 10] as const);
  const bits = netmask
    ?.split(/[.:]/)
    .map((part) => Number.parseInt(part || '0', radix).toString(2))
    .join('')
    .replaceAll('0', '');
  return `${new SocketAddress({ address, family }).address}/${prefix ?? bits?.length}`;
}
