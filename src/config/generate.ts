/** Generates a first configuration (C-6.9): a sample for this machine, or one for a running PostgreSQL. */

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { stringify } from 'yaml';
import { packageFile } from '../base/assets.ts';
import { ownAddresses } from '../base/net/own-addresses.ts';
import { REWIND_FUNCTIONS } from '../base/rewind-functions.ts';
import { controlledProblem, isControlled } from '../postgres/conf/commandline.ts';
import type { Inventory } from '../postgres/probe/inventory.ts';
import { addressText, isWildcard } from './schema/address.ts';

const EXAMPLE = 'config.example.yaml';

/** The first address of this machine that others can reach. */
const ownAddress = (): string => ownAddresses()[0] ?? '127.0.0.1';

/** The first entry of listen_addresses that other machines can connect to. */
function reachableHost(listen: string): string | undefined {
  return listen
    .split(',')
    .map((host) => host.trim())
    .find((host) => !isWildcard(host) && !/^(127\.|::1$|localhost$)/i.test(host));
}

/** A member's name must be valid in etcd keys and in connection strings. */
function ownName(): string {
  return hostname().split('.')[0]?.replace(/[\s/]/g, '-') || 'db1';
}

/** YAML would read the brackets of an IPv6 address as a list. */
function yamlAddress(host: string, port: string): string {
  const text = addressText({ host, port: Number(port) });
  return text.startsWith('[') ? JSON.stringify(text) : text;
}

/** It begins with a letter, so that YAML never reads it as a number. */
const newPassword = (): string => `p${randomBytes(16).toString('hex')}`;

/** config.example.yaml with the name and address of this machine, and random passwords. */
export function sampleConfig(address = ownAddress()): string {
  const wildcard = address.includes(':') ? '::' : '0.0.0.0';
  return readFileSync(packageFile(EXAMPLE) ?? EXAMPLE, 'utf8')
    .replace(/^name: .*$/m, `name: ${JSON.stringify(ownName())}`)
    .replace(/(?<=listen: )0\.0\.0\.0:(\d+)/g, (_all, port) => yamlAddress(wildcard, port))
    .replace(/10\.0\.0\.11:(\d+)/g, (_all, port) => yamlAddress(address, port))
    .replaceAll('10.0.0.0/24', 'samenet')
    .replace(/change-me-\d/g, newPassword);
}

/** Parameters that the daemon sets, or that PostgreSQL derives at startup. */
export const LEFT_OUT =
  /^(?:data_directory|config_file|hba_file|ident_file|external_pid_file|primary_\w+|recovery_(?:target\w*|end_command|min_apply_delay)|restore_command|archive_cleanup_command|promote_trigger_file|listen_addresses|port|cluster_name|hot_standby)$/;

/** A configuration with which Tenure would run this server as it is. The roles that it adds get random passwords. */
export function configOf(server: Inventory): string {
  const listen = server.listenAddresses === '' ? '127.0.0.1' : server.listenAddresses;
  const host = reachableHost(listen) ?? ownAddress();
  const api = addressText({ host, port: 8008 });
  const settings = Object.entries(server.settings).filter(([name]) => !LEFT_OUT.test(name));
  // Values that rule out replication, such as wal_level = minimal, give way to the defaults.
  const shared = settings.filter(
    ([name, value]) => isControlled(name) && controlledProblem(name, value) === null,
  );
  const own = settings.filter(([name]) => !isControlled(name));
  const tree = {
    // Debian's name 15/main would add a level to the etcd keys, and to the file names of patronictl edit-config.
    scope: server.clusterName.replaceAll('/', '-') || 'demo',
    name: ownName(),
    restapi: { listen: api, connect_address: api },
    etcd3: { hosts: ['127.0.0.1:2379'] },
    bootstrap: {
      dcs: {
        ttl: 30,
        loop_wait: 10,
        retry_timeout: 10,
        postgresql: { use_pg_rewind: true, parameters: Object.fromEntries(shared) },
      },
    },
    postgresql: {
      listen: `${listen}:${server.port}`,
      connect_address: addressText({ host, port: server.port }),
      data_dir: server.dataDir,
      ...(server.configDir !== server.dataDir && { config_dir: server.configDir }),
      ...(server.binDir !== null && { bin_dir: server.binDir }),
      ...(server.overSocket && { use_unix_socket: true }),
      authentication: {
        superuser: { username: server.user },
        replication: { username: 'replicator', password: newPassword() },
        rewind: { username: 'rewinder', password: newPassword() },
      },
      ...(server.hba.length > 0 && { pg_hba: server.hba }),
      ...(server.ident.length > 0 && { pg_ident: server.ident }),
      parameters: Object.fromEntries(own),
    },
  };
  const head = `# Generated from PostgreSQL ${server.version} in ${server.dataDir}.
# Fill in the etcd hosts, add the superuser's password, and review the other settings.
# Changes over the REST API need that password or, if there is none, that of replicator.
# postgresql.listen must include the address in connect_address, or replicas cannot connect.
# Use the same scope and passwords, and a different name, on each node. Start the daemon on the primary first.
# Tenure creates roles only in a new cluster. Run this once on the primary, with the passwords below:
#   CREATE ROLE replicator LOGIN REPLICATION PASSWORD '…';
#   CREATE ROLE rewinder LOGIN PASSWORD '…';
#   GRANT EXECUTE ON FUNCTION ${REWIND_FUNCTIONS.join(', ')} TO rewinder;
# pg_hba must allow both roles to connect from every node: replicator to replication, rewinder to postgres.
# Use hostssl rules. If the server has no TLS settings, the daemon then makes a self-signed certificate.
`;
  return `${head}${stringify(tree, { version: '1.1', lineWidth: 0 })}`;
}
