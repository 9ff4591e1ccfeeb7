/** The local `postgresql` section. */
import * as z from 'zod';
import { connectAddress, listenAddress } from './address.ts';
import { sharedPostgresql } from './shared-postgresql.ts';
import { unsupported, withoutEffect } from './unsupported-keys.ts';
import { boolean, duration, oneOf, optionalText, secret, text } from './values.ts';

function user<T extends z.ZodType>(what: string, username: T) {
  return z.looseObject(
    {
      username: username.meta({ description: `Name of the ${what} role.` }),
      password: secret().optional().meta({ description: 'Password of the role.' }),
      sslmode: oneOf('disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full')
        .optional()
        .meta({ description: 'TLS mode, as in libpq.' }),
      sslcert: optionalText().meta({ description: 'Client certificate file, as in libpq.' }),
      sslkey: optionalText().meta({ description: 'Private key file, as in libpq.' }),
      sslpassword: secret().optional().meta({ description: 'Password of sslkey, as in libpq.' }),
      sslrootcert: optionalText().meta({ description: 'CA certificate file, as in libpq.' }),
      sslcrl: optionalText().meta({ description: 'Certificate revocation list, as in libpq.' }),
      sslcrldir: optionalText().meta({
        description: 'Directory of revocation lists, as in libpq.',
      }),
      gssencmode: oneOf('disable', 'prefer', 'require')
        .optional()
        .meta({ description: 'GSSAPI encryption, for PostgreSQL programs only.' }),
      channel_binding: oneOf('disable', 'prefer', 'require')
        .optional()
        .meta({ description: 'SCRAM channel binding, as in libpq.' }),
      sslnegotiation: oneOf('postgres', 'direct')
        .optional()
        .meta({ description: 'TLS negotiation method, as in libpq.' }),
    },
    { error: 'a map' },
  );
}

export const authenticationSchema = z
  .looseObject(
    {
      superuser: user('superuser', text().default('postgres'))
        .prefault({})
        .meta({ description: 'The superuser, named postgres unless username is set.' }),
      replication: user('replication', text()).meta({
        description: 'Role for streaming replication and pg_basebackup.',
      }),
      rewind: user('rewind', text())
        .optional()
        .meta({ description: 'Role for pg_rewind. Default: the superuser.' }),
    },
    { error: 'a map' },
  )
  .meta({ description: 'Roles that the daemon creates at bootstrap and connects as.' });

/** The keys of one role: its name, its password, and libpq's connection parameters. */
export const ROLE_KEYS = Object.keys(authenticationSchema.shape.replication.shape);

const binaryNames = z
  .looseObject(
    {
      pg_ctl: withoutEffect('PostgreSQL is started and stopped without pg_ctl'),
      pg_isready: withoutEffect('the daemon checks PostgreSQL without pg_isready'),
      ...Object.fromEntries(
        ['initdb', 'pg_controldata', 'pg_basebackup', 'postgres', 'pg_rewind', 'pg_waldump'].map(
          (name) => [name, optionalText().meta({ description: `Name of ${name} in bin_dir.` })],
        ),
      ),
    },
    { error: 'a map' },
  )
  .prefault({})
  .meta({ description: 'Alternative file names of the PostgreSQL programs.' });

/** The paths, addresses and programs that are specific to this machine. */
const placement = {
  listen: listenAddress(5432).meta({
    description: 'Addresses and port on which PostgreSQL listens.',
  }),
  connect_address: connectAddress(5432).optional().meta({
    description:
      'Address at which other members and clients reach PostgreSQL. Default: the first host in listen that is not a wildcard.',
  }),
  proxy_address: connectAddress(5432).optional().meta({
    description:
      'Address of a connection pooler or proxy for this server. Published as proxy_url in the member key.',
  }),
  data_dir: text('a directory').meta({ description: 'The data directory.' }),
  config_dir: optionalText('a directory').meta({
    description: 'Directory of the PostgreSQL configuration files. Default: data_dir.',
  }),
  bin_dir: optionalText('a directory').meta({
    description:
      'Directory of the PostgreSQL programs. Default: search PATH, then /usr/lib/postgresql/N/bin and /usr/pgsql-N/bin.',
  }),
  bin_name: binaryNames,
  custom_conf: optionalText('a file').meta({
    description: 'File that the generated configuration includes instead of postgresql.base.conf.',
  }),
  config_base_name: text()
    .default('postgresql')
    .meta({ description: 'Name of the configuration file without .conf. Default: postgresql.' }),
  use_unix_socket: boolean().default(false).meta({
    description: 'Connect to the local server through its Unix socket. Default: off.',
  }),
  database: text()
    .default('postgres')
    .meta({ description: 'Database that the daemon connects to. Default: postgres.' }),
  pgpass: optionalText('a file').meta({
    description:
      'Password file that the daemon writes. Default: ~/pgpass. If its directory is not writable at the start, the daemon warns and uses pgpass in tenure.state_dir.',
  }),
  pg_ctl_timeout: duration(0)
    .default(60_000)
    .meta({ description: 'Time to wait for PostgreSQL to start. Default: 60.' }),
  authentication: authenticationSchema,
};

const missing = {
  use_slots: unsupported('it is a cluster-wide setting; set it in /config'),
  use_unix_socket_repl: withoutEffect(
    'the daemon makes no replication connection to its own server',
  ),
  krbsrvname: unsupported(
    'the daemon does not support GSSAPI; give the roles in postgresql.authentication a password or a client certificate',
  ),
};

export const postgresqlSchema = z
  .looseObject({ ...placement, ...sharedPostgresql, ...missing }, { error: 'a map' })
  .meta({ description: 'The PostgreSQL server that this daemon manages.' });
