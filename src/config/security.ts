/** Finds settings that leave a member open to unauthorized access. */
import { valueAt } from '../base/objects.ts';
import { isSamplePassword } from '../base/secret-names.ts';
import { restAccess } from './component-options.ts';
import type { Config } from './config.ts';

const PASSWORD_KEYS = [
  'restapi.authentication.password',
  'ctl.authentication.password',
  'etcd3.password',
  'postgresql.authentication.superuser.password',
  'postgresql.authentication.replication.password',
  'postgresql.authentication.rewind.password',
  'tenure.pooler_password',
];

/** The keys that still have a password from the sample configuration or the manual. */
export function samplePasswordKeys(config: Config): string[] {
  return PASSWORD_KEYS.filter((key) => isSamplePassword(valueAt({ ...config }, key.split('.'))));
}

export function securityWarnings(config: Config): string[] {
  const { credentials, hasDefaultLogin } = restAccess(config);
  const { certfile, verify_client: verifyClient } = config.restapi;
  const { allowlist = [], allowlist_include_members: includeMembers } = config.restapi;
  const warnings: string[] = [];
  if (
    credentials === null &&
    !hasDefaultLogin &&
    (certfile === undefined || verifyClient === 'none')
  ) {
    const who = allowlist.length > 0 || includeMembers ? 'in its allowlist' : 'who can reach it';
    warnings.push(
      `the REST API has no login, so anyone ${who} can change the cluster and run commands as this user; set restapi.authentication`,
    );
  }
  const samples = samplePasswordKeys(config);
  if (samples.length > 0)
    warnings.push(
      `the sample passwords are public; set your own in ${samples.join(', ')}, and with ALTER ROLE for roles that already exist`,
    );
  return warnings;
}
