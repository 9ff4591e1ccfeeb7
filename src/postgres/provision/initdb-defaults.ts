/** What a new cluster gets unless `bootstrap.initdb` says otherwise: data checksums, and no login without a credential. Pure. */
import type { LocalPostgresOptions } from '../options.ts';
import type { ServerSettings } from '../postgres.ts';

type Options = Pick<LocalPostgresOptions, 'superuser' | 'useUnixSocket'>;
type Settings = Pick<ServerSettings, 'pgHba' | 'parameters'>;

/** initdb knows this option from version 18 on, where checksums are its default. */
const NO_CHECKSUMS = '--no-data-checksums';

const has = (given: readonly string[], ...names: readonly string[]): boolean =>
  given.some((one) => names.includes(one.split('=')[0] ?? ''));

/** Whether the server will use the pg_hba.conf that initdb writes. */
const usesInitdbRules = ({ pgHba, parameters }: Settings): boolean =>
  pgHba === null && parameters.hba_file === undefined;

/**
 * @param given the arguments from `bootstrap.initdb`
 * @param machine the major version of initdb, or null if it is unknown, and the daemon's user in the operating system
 */
export function withInitdbDefaults(
  given: readonly string[],
  { superuser }: Options,
  settings: Settings,
  machine: { readonly version: number | null; readonly systemUser: string },
): string[] {
  const knowsNoChecksums = machine.version === null || machine.version >= 18;
  const all = given.filter((one) => one !== NO_CHECKSUMS || knowsNoChecksums);
  if (!has(given, '--data-checksums', NO_CHECKSUMS)) all.push('--data-checksums');
  if (!usesInitdbRules(settings) || has(given, '--auth')) return all;
  // A role whose password is an MD5 hash cannot pass a SCRAM rule.
  const byPassword = settings.parameters.password_encryption === 'md5' ? 'md5' : 'scram-sha-256';
  const isPeer = machine.systemUser === superuser.username || superuser.password === undefined;
  if (!has(given, '--auth-local')) all.push(`--auth-local=${isPeer ? 'peer' : byPassword}`);
  if (!has(given, '--auth-host')) all.push(`--auth-host=${byPassword}`);
  return all;
}

/** Whether only initdb's own default, `trust`, would let the daemon log in to the new server. */
export function lacksInitdbLogin(
  given: readonly string[],
  { superuser, useUnixSocket }: Options,
  settings: Settings,
): boolean {
  const asksForPassword =
    usesInitdbRules(settings) && !useUnixSocket && !has(given, '--auth', '--auth-host');
  return asksForPassword && superuser.password === undefined;
}
