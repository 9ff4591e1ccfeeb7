/** TLS with PostgreSQL: our own sessions, clones, streaming and pg_rewind, with certificates of both sides. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Configuration } from '../../../src/postgres/conf/configuration.ts';
import { Tools } from '../../../src/postgres/exec/tools.ts';
import {
  type Credentials,
  type LocalPostgresOptions,
  parseListen,
  placesOf,
} from '../../../src/postgres/options.ts';
import { PostgresError } from '../../../src/postgres/postgres.ts';
import { readUsers } from '../../../src/postgres/sql/encryption.ts';
import { ownSession } from '../../../src/postgres/sql/local-session.ts';
import { Authority, type Certificate } from '../../support/lab/certificates.ts';
import { guarantee } from '../../support/lab/failures.ts';
import {
  caughtUp,
  clock,
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  settings,
  streaming,
} from '../lab.ts';

const KEY_PASSWORD = 'key secret';
const lab = new PostgresLab();
const authority = new Authority(join(lab.folder, 'ours'));
const strangers = new Authority(join(lab.folder, 'theirs'));
const server = authority.issue('server');
/** PostgreSQL takes the user's name from it (`cert`). */
const replicator = authority.issue('replicator', { password: KEY_PASSWORD });
const admin = authority.issue('admin');

const shows = ({ certfile, keyfile }: Certificate) => ({ sslcert: certfile, sslkey: keyfile });
const USERS = {
  superuser: {
    username: 'postgres',
    password: 'super secret',
    sslmode: 'verify-full',
    sslrootcert: authority.file,
    ...shows(admin),
  },
  replication: {
    username: 'replicator',
    sslmode: 'verify-ca',
    sslrootcert: authority.file,
    sslpassword: KEY_PASSWORD,
    ...shows(replicator),
  },
  // The default configuration, in which libpq prefers TLS.
  rewind: { username: 'rewinder', password: 'rewind secret' },
} satisfies Partial<LocalPostgresOptions>;

const SECURE = settings({
  parameters: {
    unix_socket_directories: '',
    ssl: 'on',
    ssl_cert_file: server.certfile,
    ssl_key_file: server.keyfile,
    ssl_ca_file: authority.file,
  },
  pgHba: [
    'hostssl all postgres,rewinder 127.0.0.1/32 scram-sha-256',
    'hostssl replication replicator 127.0.0.1/32 cert',
  ],
});

let a: Node;
let b: Node;

beforeAll(async () => {
  a = await lab.node('a', USERS);
  await a.postgres.configure(SECURE);
  await a.postgres.bootstrap(noProgress, never);
  b = await lab.node('b', USERS);
  await b.postgres.configure(SECURE);
  await b.postgres.clone(a.upstream, noProgress, never);
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
});
afterAll(async () => await lab.close());

/** Runs a query on a session configured like the daemon's. */
async function own(node: Node, sql: string, superuser: Credentials = node.options.superuser) {
  const options = { ...node.options, superuser };
  const places = placesOf(options);
  const listen = parseListen(options.listen);
  const tools = new Tools(options.binDir, options.binNames);
  const configuration = new Configuration(options, places, listen, tools);
  const parts = { options, places, listen, clock, configuration, postmaster: { port: null } };
  using session = ownSession(parts, '');
  return await session.query(sql, 5_000);
}

const OWN_TLS = `SELECT ssl::text, client_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()`;

describe('sessions of the daemon', () => {
  test('are encrypted, and show their certificate', async () => {
    expect(await own(a, OWN_TLS)).toEqual([{ ssl: 'true', client_dn: '/CN=admin' }]);
  });

  test.each([
    [{}, 'true'],
    [{ sslmode: 'allow' }, 'true'],
    [{ sslmode: 'prefer' }, 'true'],
    [{ sslmode: 'require', channel_binding: 'require' }, 'true'],
  ])('with %j connect in the way that the server allows', async (words, ssl) => {
    const user = { username: 'postgres', password: 'super secret', ...words };
    expect(await own(a, OWN_TLS, user)).toMatchObject([{ ssl }]);
  });
});

describe('standbys', () => {
  test('stream over TLS with their own certificate, without exposing its password', async () => {
    const rows = await own(
      a,
      `SELECT usename, client_dn, ssl::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid)
        WHERE backend_type = 'walsender'`,
    );
    expect(rows).toEqual([{ usename: 'replicator', client_dn: '/CN=replicator', ssl: 'true' }]);
    for (const file of [join(b.dataDir, 'postgresql.conf'), `${b.options.pgpassPath}.service`]) {
      expect((statSync(file).mode & 0o777).toString(8), file).toBe('600');
    }
    expect(b.said.join('\n')).not.toContain(KEY_PASSWORD);
  });

  test('that diverged are rewound over TLS', async () => {
    await caughtUp(b, a);
    await guarantee('no recovery', () => b.postgres.promote(2, 10_000, granted));
    await own(a, 'CREATE TABLE only_here ()');
    await own(b, 'CREATE TABLE there ()');
    await b.postgres.checkpoint(10_000);
    await a.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
    await guarantee('no recovery', async () => {
      await a.postgres.rewind(b.upstream, noProgress);
      await a.postgres.start('standby', b.upstream, 20_000, noProgress, never);
      await streaming(a);
      await caughtUp(a, b);
    });
    await guarantee('lost commit', async () => {
      const tables = await own(
        a,
        `SELECT relname FROM pg_class WHERE relname IN ('only_here', 'there')`,
      );
      expect(tables).toEqual([{ relname: 'there' }]);
    });
  });
});

describe('invalid TLS setups', () => {
  /** The result of querying the primary as this user. */
  async function asking(words: Partial<Credentials>): Promise<string> {
    const node = await lab.node('stranger', {
      ...USERS,
      replication: { ...USERS.replication, ...words },
    });
    const asked = node.postgres.askUpstream(b.upstream, 3_000);
    return await asked.then(
      () => '',
      (error: Error) => error.message,
    );
  }

  test('the server’s certificate: of an unknown authority, of another name', async () => {
    expect(await asking({ sslrootcert: strangers.file })).toContain(
      `127.0.0.1:${b.port}: its certificate is not signed by an authority of sslrootcert (${strangers.file}): `,
    );
    expect(await asking({})).toBe('');
    const names = { names: ['db.example.org'] };
    const other = authority.issue('elsewhere', names);
    await b.postgres.configure({
      ...SECURE,
      parameters: {
        ...SECURE.parameters,
        ssl_cert_file: other.certfile,
        ssl_key_file: other.keyfile,
      },
    });
    await expect
      .poll(() => asking({ sslmode: 'verify-full' }))
      .toMatch(/IP: 127\.0\.0\.1 is not in/);
    expect(await asking({}), 'verify-ca asks for no name').toBe('');
    // The server's own daemon still reaches it, so a wrong certificate causes no outage.
    await b.postgres.configure(SECURE);
    expect(await asking({ sslmode: 'verify-full' })).toBe('');
  });

  test('our own certificate: of an unknown authority, of another user', async () => {
    const foreign = shows(strangers.issue('replicator'));
    expect(await asking({ ...foreign, sslpassword: '' })).toMatch(
      /it does not accept sslcert \(.*theirs\/replicator\.pem\) as a client certificate: alert unknown ca/,
    );
    expect(await asking(shows(admin))).toMatch(/certificate authentication failed/);
  });

  test('an unusable file is reported before a connection needs it', () => {
    const fault = (words: Partial<Credentials>): string => {
      try {
        readUsers({ ...USERS, replication: { ...USERS.replication, ...words } });
      } catch (error) {
        expect(error).toBeInstanceOf(PostgresError);
        return (error as Error).message;
      }
      return '';
    };
    const section = 'postgresql.authentication.replication';
    expect(fault({})).toBe('');
    expect(fault({ sslrootcert: '/gone.pem' })).toBe(
      `${section}.sslrootcert: /gone.pem cannot be read: ENOENT: no such file or directory, open '/gone.pem'`,
    );
    expect(fault({ sslrootcert: '/gone.pem', sslmode: 'prefer' })).toBe('');
    expect(fault({ sslpassword: 'tell-nobody' })).toBe(
      `${section}.sslpassword: is not the password of the key in ${replicator.keyfile}`,
    );
    expect(fault({ sslkey: server.certfile })).toContain(`${section}.sslkey: `);
  });
});
