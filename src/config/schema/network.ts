/** The sections `restapi`, `ctl` and `etcd3`. */

import { validateHeaderName, validateHeaderValue } from 'node:http';
import * as z from 'zod';
import { connectAddress, listenAddress, parseAddress } from './address.ts';
import { allowlist } from './allowlist.ts';
import { refused, withoutEffect } from './unsupported-keys.ts';
import { boolean, integer, oneOf, optionalText, secret, text } from './values.ts';

function file(description: string) {
  return optionalText('a file').meta({ description });
}

function basic() {
  return z.looseObject(
    {
      username: text().meta({ description: 'User name.' }),
      password: secret().meta({ description: 'Password.' }),
    },
    { error: 'a map' },
  );
}

/** The server sets these headers itself. Another value would break the framing of the response. */
const FRAMING = ['connection', 'content-length', 'keep-alive', 'transfer-encoding', 'upgrade'];

/** Header fields by name. */
function headers() {
  const allowed = `a map from header names to text, without ${FRAMING.join(', ')}`;
  const value = z.union([z.string(), z.number(), z.boolean()], { error: allowed });
  return z
    .record(z.string(), value.transform(String), { error: allowed })
    .refine((map) => Object.entries(map).every(([name, content]) => isHeader(name, content)), {
      error: allowed,
    })
    .meta({ allowed });
}

function isHeader(name: string, value: string): boolean {
  try {
    validateHeaderName(name);
    validateHeaderValue(name, value);
    return !FRAMING.includes(name.toLowerCase());
  } catch {
    return false;
  }
}

export const restapiSchema = z
  .looseObject(
    {
      listen: listenAddress().meta({
        description: 'Address on which the REST API listens. Only one host is allowed.',
      }),
      connect_address: connectAddress().optional().meta({
        description:
          'Address at which other members reach the REST API. Default: listen, unless that is a wildcard.',
      }),
      certfile: file('Server certificate and chain (PEM). If set, the API accepts only HTTPS.'),
      keyfile: file('Private key for certfile (PEM). Default: read from certfile.'),
      keyfile_password: secret().optional().meta({ description: 'Password of the private key.' }),
      cafile: file(
        'CA certificates (PEM) for verifying clients, and other members if ctl.cacert is not set.',
      ),
      ciphers: optionalText('a list of ciphers in OpenSSL format').meta({
        description: 'Allowed TLS ciphers. Give TLS 1.3 cipher suites by their full names.',
      }),
      verify_client: oneOf('none', 'optional', 'required').default('none').meta({
        description:
          'Which requests need a client certificate signed by cafile: none, write requests (optional) or all requests (required). Default: none.',
      }),
      plain_health_checks: boolean().optional().meta({
        description:
          'With certfile, also answer the health checks and /metrics in plain HTTP, on the same port. Default: off.',
      }),
      http_extra_headers: headers()
        .optional()
        .meta({ description: 'Headers added to every response.' }),
      https_extra_headers: headers().optional().meta({
        description: 'Headers added to every HTTPS response. They override http_extra_headers.',
      }),
      authentication: basic().optional().meta({
        description:
          'HTTP Basic credentials required for write requests. They have the role admin. Default: ctl.authentication, or else the name and password of the superuser in postgresql.authentication, or else those of the replication role.',
      }),
      second_password: secret().optional().meta({
        description:
          'Also accepted for the user of authentication, so that members can log in to each other while its password changes.',
      }),
      protect_writes: boolean().default(true).meta({
        description:
          'Off: without authentication, the API asks for no login, as in Patroni, and anyone who reaches it can run commands as the user of the daemon. Default: on.',
      }),
      protect_reads: boolean().optional().meta({
        description:
          'On: every read except the health checks needs the credentials or a token, and authentication must be set. Off: no read needs them. Default: only the reads that can show names of tables or roles need them.',
      }),
      allowlist: allowlist().optional().meta({
        description:
          'Clients that may send write requests. Host names are resolved every 10 s. Default: all clients.',
      }),
      allowlist_include_members: boolean().default(false).meta({
        description: 'Add the addresses of the cluster members to the allowlist. Default: off.',
      }),
      server_tokens: oneOf('original', 'productonly', 'minimal').default('original').meta({
        description:
          'Server response header: omitted (original), Patroni (productonly), or Patroni with the protocol version (minimal). Default: original.',
      }),
      request_queue_size: withoutEffect('the listen backlog is not configurable'),
      thread_pool_size: withoutEffect('requests are not served by a thread pool'),
    },
    { error: 'a map' },
  )
  .meta({ description: 'The REST API of this member.' });

export const readOnlyApiSchema = restapiSchema
  .pick({
    listen: true,
    certfile: true,
    keyfile: true,
    keyfile_password: true,
    cafile: true,
    ciphers: true,
    verify_client: true,
    http_extra_headers: true,
    https_extra_headers: true,
    protect_reads: true,
  })
  .extend({
    authentication: basic()
      .optional()
      .meta({ description: 'The credentials for protect_reads. Default: restapi.authentication.' }),
  })
  .meta({
    description:
      'A second address of the REST API, for health checks and monitoring. It refuses every change. An adoption keeps the former restapi section here.',
  });

export const ctlSchema = z
  .looseObject(
    {
      insecure: boolean().default(false).meta({
        description: 'Skip verification of the certificates of other members. Default: off.',
      }),
      cacert: file(
        'CA certificates (PEM) for verifying other members. Default: restapi.cafile, or else the CAs that Node.js trusts.',
      ),
      certfile: file('Client certificate presented to other members (PEM).'),
      keyfile: file('Private key for certfile (PEM). Default: read from certfile.'),
      keyfile_password: secret().optional().meta({ description: 'Password of the private key.' }),
      authentication: basic().optional().meta({
        description:
          'HTTP Basic credentials sent to other members. Default: restapi.authentication.',
      }),
      token: secret()
        .refine((token) => /^[\x21-\x7e]+$/.test(token), {
          error: 'a token as tenurectl token create prints it',
        })
        .optional()
        .meta({
          description:
            'API token that tenurectl sends instead of the Basic credentials. The daemon does not use it.',
        }),
    },
    { error: 'a map' },
  )
  .prefault({})
  .meta({ description: 'How the daemon and tenurectl connect to the REST API of a member.' });

/** `a:1, b:2` or a list of the same; each `host:port`. */
function hosts() {
  const allowed = 'host:port, or several as a list or separated by commas';
  return z
    .union([z.string(), z.array(z.string())], { error: allowed })
    .transform((value, context): readonly string[] => {
      const list = (Array.isArray(value) ? value : value.split(',')).map((host) => host.trim());
      const used = list.filter((host) => host !== '');
      if (used.length > 0 && used.every((host) => parseAddress(host, 2379))) return used;
      context.addIssue({ code: 'custom', message: allowed });
      return z.NEVER;
    })
    .meta({ allowed });
}

function dnsName() {
  const allowed = 'a DNS name, without scheme or port';
  return optionalText(allowed).refine(
    (name) => name === undefined || /^[\w-]+(\.[\w-]+)*\.?$/.test(name),
    { error: allowed },
  );
}

const NO_PROXIES =
  'etcd proxies are not supported; remove this key and list the etcd members in etcd3.hosts';

export const etcd3Schema = z
  .looseObject(
    {
      hosts: hosts()
        .optional()
        .meta({ description: 'Addresses of the etcd members. Takes precedence over host.' }),
      host: hosts()
        .optional()
        .meta({ description: 'Address of one etcd member. The others are discovered from it.' }),
      url: optionalText('http://host:port or https://host:port').meta({
        description:
          'URL of one etcd member. Takes precedence over hosts, host and protocol. A user:password@ before the host replaces username and password, and is not percent-decoded.',
      }),
      port: integer(1, 65_535)
        .default(2379)
        .meta({ description: 'Port for addresses that have none. Default: 2379.' }),
      protocol: oneOf('http', 'https')
        .optional()
        .meta({ description: 'Protocol for hosts and host. Default: http.' }),
      username: optionalText().meta({ description: 'User name for etcd authentication.' }),
      password: secret().optional().meta({ description: 'Password for etcd authentication.' }),
      cacert: file(
        'CA certificates (PEM) for verifying etcd. Default: the CAs that Node.js trusts.',
      ),
      cert: file('Client certificate (PEM).'),
      key: file('Unencrypted private key for cert (PEM). Default: read from cert.'),
      srv: dnsName().meta({
        description:
          'Fully qualified domain whose SRV records name the etcd members. The first of _etcd-client-ssl, _etcd-client, _etcd-ssl, _etcd, _etcd-server-ssl and _etcd-server that has records is used; with protocol https, cacert or cert, only the ssl names. The lookup is repeated when no member responds. If it finds nothing at startup, url, hosts or host is used.',
      }),
      srv_suffix: dnsName().meta({
        description:
          'Suffix of the SRV service names: with blue, _etcd-client becomes _etcd-client-blue.',
      }),
      proxy: refused(NO_PROXIES),
      use_proxies: refused(NO_PROXIES),
    },
    { error: 'a map' },
  )
  .meta({ description: 'Connection to etcd. Set one of hosts, host, url or srv.' });
