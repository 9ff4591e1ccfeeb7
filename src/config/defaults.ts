/**
 * The defaults that are safer than Patroni's. The daemon applies them itself, so a cluster gets them however it was
 * set up. Those of a new data directory are in postgres/provision/initdb-defaults.ts.
 */
import { pbkdf2Sync } from 'node:crypto';
import type { Credentials } from '../base/net/http.ts';
import { isSamplePassword } from '../base/secret-names.ts';
import type { ClusterView } from '../core/model/model.ts';
import { asksForStandbyCluster, type Settings, synchronousModeOf } from '../core/model/settings.ts';

const DEFAULT_MODE = 'quorum';
export const DEFAULT_MAXIMUM_LAG_ON_READS_MS = 30_000;

/**
 * Commits wait for a quorum of standbys unless `synchronous_mode` says otherwise. There are two exceptions.
 * Patroni reads an absent key as off and ignores `/sync`, so the guarantee cannot hold while it may lead. And an
 * operator who has set `synchronous_standby_names` has chosen the standbys, which a synchronous mode would override.
 */
export function synchronousModeWithDefault(
  written: unknown,
  cluster: { readonly patroniMayLead: boolean; readonly hasOwnStandbyNames: boolean },
): Settings['synchronousMode'] {
  if (written !== undefined && written !== null) return synchronousModeOf(written);
  return cluster.patroniMayLead || cluster.hasOwnStandbyNames ? 'off' : DEFAULT_MODE;
}

/** The mode that the leader applies. The default depends on that member's file, so `/sync` shows whether it is in force. */
export function synchronousModeIn({ config, sync }: ClusterView): Settings['synchronousMode'] {
  const values = config.kind === 'valid' ? config.values : {};
  if (asksForStandbyCluster(values.standby_cluster)) return 'off';
  return synchronousModeOf(values.synchronous_mode ?? (sync?.leader ? DEFAULT_MODE : 'off'));
}

interface Role {
  readonly username: string;
  readonly password?: string | undefined;
}

export interface Roles {
  readonly superuser: Role;
  readonly replication: Role;
}

/**
 * The login of a REST API without `restapi.authentication`. It is a password that every member's file already has, so
 * that members can be updated one at a time. Null: the file has no password that is secret.
 */
export function defaultRestLogin({ superuser, replication }: Roles): Credentials {
  for (const { username, password } of [superuser, replication])
    if (password && !isSamplePassword(password)) return { username, password };
  return null;
}

/** What members and tenurectl send for that login. The API may have no TLS, and this key does not open PostgreSQL. */
export function withDerivedKey(login: Credentials): Credentials {
  if (login === null) return null;
  const key = pbkdf2Sync(login.password, 'tenure restapi', 4096, 32, 'sha256');
  return { username: login.username, password: key.toString('base64url') };
}
